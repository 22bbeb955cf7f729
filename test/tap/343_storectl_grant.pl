# storectl grant can express every call of store.grant_*() and store.revoke_*().

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.node_name = 'node'");
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

# The options, and the call that they stand for.
my @GRANTS = (
	[ [qw(read --api-group apps --kind Deployment -n shop --origin /r)],
		read => q{api_group => 'apps', kind => 'Deployment', namespace => 'shop', origin => '/r'} ],
	[ [qw(read --any-origin)], read => 'origin => NULL' ],
	[ [ qw(write --kind Node --api-group), '', '-n', '' ],
		write => q{api_group => '', kind => 'Node', namespace => ''} ],
	[ [qw(read-keys --hex --key 00ff --range-end 0100)],
		keys => q{access => 'read', key => '\x00ff', range_end => '\x0100'} ],
	[ [qw(write-keys --key /m --from-key)],
		keys => q{access => 'write', key => '/m', range_end => '\x00'} ],
	[ ['monitor'], monitor => '' ],
	[ ['admin'], admin => '' ],
	[ ['peer'], peer => '' ],
	[ [qw(peer --member node)], peer => 'member => (SELECT node_id::int FROM store.status)' ],
	[ [qw(peer --member 7)], peer => 'member => 7' ]);
my $ACCESS = 'SELECT statement FROM store.export_access()';
my %covered;

sql('CREATE EXTENSION store; CREATE ROLE app');
for my $grant (@GRANTS)
{
	my ($options, $level, $arguments) = @$grant;

	for my $verb ('grant', $level eq 'peer' ? () : 'revoke')
	{
		my @command = ('grant', 'app', @$options, $verb eq 'revoke' ? '--revoke' : ());
		my $call = "store.${verb}_$level(" . join(', ', q{'app'}, $arguments || ()) . ')';
		my $expected = sql("BEGIN; DO \$\$ BEGIN PERFORM $call; END \$\$; $ACCESS; ROLLBACK");

		succeeds(\@command, "@command");
		is(sql($ACCESS), $expected, "equals $call");
		$covered{"${verb}_$level $_"} = 1 for 'role', $arguments =~ /(\w+) =>/g;
	}
}
is_deeply(
	[ sort keys %covered ],
	[ sort split /\n/, sql(q{SELECT proname || ' ' || unnest(proargnames) FROM pg_proc
		WHERE pronamespace = 'store'::regnamespace AND proname ~ '^(grant|revoke)_'}) ],
	'the table has every argument of every function');

my $before = sql($ACCESS);
fails([ qw(grant app), @{ $_->[0] } ], $_->[1], $_->[2], "@{ $_->[0] } is refused")
  for [ [qw(write --any-origin)], 2, qr/--any-origin does not apply/ ],
  [ [qw(read-keys --hex --key 0g)], 2, qr/not hexadecimal/ ],
  [ [qw(peer --member other)], 1, qr/not a member/ ],
  [ [qw(peer --revoke)], 2, qr/DROP OWNED/ ],
  [ [qw(admin --revoke)], 1, qr/no such grant/ ];
is(sql($ACCESS), $before, 'a refusal changes nothing');

done_testing();
