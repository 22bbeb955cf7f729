# store.read_access() answers "all" and "none" only when the policies make them certain.

use strict;
use warnings;

use StoreCluster;
use Test::More;
use WireClient;

my $node = StoreCluster->server('node');
$node->safe_psql('postgres', 'CREATE EXTENSION store');
my $client = WireClient->new($node);

sub policy
{
	my ($definition) = @_;

	return join ';', map { "CREATE POLICY custom ON store.$_ $definition" } qw(resources events);
}

# A grant that gives the privileges of a reader, and no row that the cases ask about.
my $privileges = q{SELECT store.grant_read('r', 'other', 'Other', 'other')};
my $everything = q{SELECT store.grant_read('r')};

# Each case: the setup of role r, then pairs of arguments and the expected answer.
my @cases = (
	[ $everything,
		q{origin => 'sql'} => 'all', q{} => 'some', q{origin => '/registry'} => 'none',
		q{'Pod', '', 'apps', 'sql'} => 'all', q{'Secret'} => 'none' ],
	[ q{SELECT store.grant_write('r', 'apps', 'Deployment', 'shop')},
		q{'Deployment', 'shop', 'apps', 'sql'} => 'all',
		q{'Deployment', 'shop', NULL, 'sql'} => 'some', q{namespace => 'shop'} => 'some',
		q{'Pod'} => 'none', q{namespace => ''} => 'none', q{api_group => ''} => 'none' ],
	[ q{SELECT store.grant_read('r', namespace => '', origin => '/registry')},
		q{'Node', '', NULL, '/registry'} => 'all', q{'Node', ''} => 'some',
		q{'Node', 'shop'} => 'none', q{origin => '/other'} => 'none',
		q{origin => 'sql'} => 'none' ],
	[ q{SELECT store.grant_read('r', kind => 'Secret')},
		q{'Secret', origin => 'sql'} => 'all', q{} => 'none' ],
	[ q{SELECT store.grant_admin('r')}, q{} => 'all', q{'Secret'} => 'none' ],
	[ q{SELECT store.grant_keys('r', 'read', '/registry/')},
		q{'Secret', origin => '/registry'} => 'all', q{origin => '/registry/a'} => 'all',
		q{origin => '/registry2'} => 'none', q{origin => '/a'} => 'none',
		q{origin => ''} => 'some', q{'Pod'} => 'some', q{origin => 'sql'} => 'none' ],
	[ q{SELECT store.grant_keys('r', 'read', '/registry/pods/')},
		q{origin => '/registry'} => 'some' ],
	[ "$privileges;" . policy(q{TO r USING (namespace LIKE 'team-%')}),
		q{'Pod', 'team-a', NULL, 'sql'} => 'all', q{'Pod', 'shop'} => 'none', q{'Pod'} => 'some' ],
	[ "$privileges;" . policy(q{TO r USING (kind = 'Pod' AND object ? 'public')}),
		q{'Pod', origin => 'sql'} => 'some', q{'Node'} => 'none' ],
	[ "$privileges;" . policy(q{TO r USING (current_setting('port') <> '')}),
		q{'Pod', origin => 'sql'} => 'some' ],
	[ "$privileges;" . policy(q{TO r USING (EXISTS (SELECT))}),
		q{'Pod', origin => 'sql'} => 'some' ],
	[ "$privileges;" . policy(q{TO r WITH CHECK (true)}), q{'Pod'} => 'none' ],
	[ "$everything;" . policy(q{AS RESTRICTIVE TO r USING (namespace = 'shop')}),
		q{'Pod', 'shop', NULL, 'sql'} => 'all', q{'Pod', 'bank'} => 'none',
		q{origin => 'sql'} => 'some' ],
	[ "$everything; REVOKE SELECT ON store.events FROM r", q{origin => 'sql'} => 'some' ],
	[ "$everything; REVOKE SELECT ON store.resources, store.events FROM r", q{} => 'none' ],
	[ "$everything; REVOKE SELECT ON store.resources, store.events FROM r;"
		  . 'GRANT SELECT (name) ON store.resources, store.events TO r',
		q{origin => 'sql'} => 'some' ],
	[ "$privileges; GRANT pg_read_all_data TO r", q{'Pod'} => 'none' ],
	[ "$privileges; ALTER ROLE r BYPASSRLS", q{'Secret'} => 'all' ]);

for my $case (@cases)
{
	my ($setup, %expected) = @$case;
	my @scopes = sort keys %expected;
	my $answer = $client->query("BEGIN; CREATE ROLE r; $setup; SET ROLE r; SELECT "
		  . join(', ', map { "store.read_access($_)" } @scopes));
	my %actual;

	@actual{@scopes} = @{ $answer->{rows}[-1] // [] };
	is_deeply(\%actual, \%expected, $setup) or diag $answer->{text};
	$client->query('ROLLBACK');
}

done_testing();
