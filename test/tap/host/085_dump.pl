# A dump of the database brings back who may do what, on a server where the roles
# have other numbers.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => "autovacuum = off\n");    # see 095_roles.pl
my @roles = ('auditor', 'viewer', 'deployer', 'member, "quoted"');

sub sql
{
	return $node->safe_psql('postgres', join '; ', @_);
}

sub create_roles
{
	sql(map { 'CREATE ROLE ' . ident($_) } @_);
	return;
}

sub ident
{
	return '"' . ($_[0] =~ s/"/""/gr) . '"';
}

sub put
{
	my ($kind, $metadata) = @_;

	return qq{SELECT op FROM store.put('{"apiVersion": "v1", "kind": "$kind",
		"metadata": $metadata}')};
}

# What each role reads, may write, hears and copies.
sub rights
{
	my @statements = (
		q{SELECT string_agg(concat_ws('/', kind, namespace, name), ' '
			ORDER BY kind, namespace, name) FROM store.resources},
		q{SELECT string_agg(DISTINCT kind, ' ') FROM store.events},
		put('Secret', '{"name": "a", "namespace": "shop"}'),
		put('Node', '{"name": "n"}'),
		'LISTEN store',
		'SELECT count(*) FROM store.raft_resources');
	my %rights;

	for my $role (@roles)
	{
		for my $statement (@statements)
		{
			my ($ret, $out, $err) = $node->psql('postgres',
				'\set VERBOSITY sqlstate' . "\nSET ROLE " . ident($role) . ";\n$statement");

			push @{ $rights{$role} }, $ret ? $err =~ s/.*ERROR:  //sr : $out;
		}
	}
	return \%rights;
}

$node->safe_psql('postgres', 'CREATE EXTENSION store');
create_roles(@roles);
sql(put('Secret', '{"name": "a", "namespace": "shop"}'),
	put('Secret', '{"name": "a", "namespace": "prod"}'),
	put('ConfigMap', '{"name": "a", "namespace": "shop"}'),
	put('Node', '{"name": "n"}'));
sql(q{SELECT store.grant_read('auditor')},
	q{SELECT store.grant_read('auditor', kind => 'Secret')},
	q{SELECT store.grant_read('viewer', namespace => 'shop')},
	q{SELECT store.grant_read('deployer', namespace => 'shop')},
	q{SELECT store.grant_write('deployer', '', 'Node', '')},
	q{SELECT store.grant_peer('"member, ""quoted"""')},
	q{CREATE POLICY "no secrets" ON store.resources AS RESTRICTIVE FOR SELECT TO viewer, deployer
		USING (kind <> 'Secret')},
	q{CREATE POLICY late ON store.events FOR SELECT TO PUBLIC USING (kind = 'Nothing')},
	# and what somebody gave away without thinking
	q{GRANT SELECT ON ALL TABLES IN SCHEMA store TO viewer});
my $before = rights();
note(explain($before));
is($before->{viewer}[0], 'ConfigMap/shop/a', 'there is something to bring back');

my $file = "$PostgreSQL::Test::Utils::tmp_check/dump";
for my $format ([ 'custom', 'pg_restore', '-d' ], [ 'plain', 'psql', '-qXf' ])
{
	my ($name, @restore) = @$format;

	$node->command_ok([ 'pg_dump', '-F', $name, '-f', $file, 'postgres' ], "$name: dumped");
	my @objects = split /\n/, sql('SELECT store.export()');

	sql('DROP EXTENSION store CASCADE', 'DROP SCHEMA store');
	sql(map { ('DROP OWNED BY ' . ident($_), 'DROP ROLE ' . ident($_)) } @roles);
	create_roles('stranger', reverse @roles);
	$node->command_ok([ @restore, $name eq 'plain' ? ($file, 'postgres') : ('postgres', $file) ],
		"$name: restored");
	sql(map { 'SELECT store.import(' . StoreCluster::quote($_) . ')' } @objects);
	is_deeply(rights(), $before, "$name: each role has its rights, and no others");
	sql('DROP ROLE stranger');
}

sql(q{SELECT store.revoke_read('viewer', namespace => 'shop')});
is(rights()->{viewer}[0], '', 'what was restored can be revoked');
is_deeply(rights()->{deployer}, $before->{deployer}, 'from one of the roles that have it');

# Like a worker that starts, a session locks store.keys and then store.resources.
my $worker = $node->background_psql('postgres');
my $restore = $node->background_psql('postgres', on_error_stop => 0);
$worker->query_safe('BEGIN; SELECT FROM store.keys');
$restore->query_until(qr/started/, <<'SQL');
\echo started
INSERT INTO store.dumped_policies
SELECT 'store', name, 'restored', 'PERMISSIVE', '{viewer}', 'SELECT', 'false', NULL
FROM unnest('{resources, keys}'::name[]) AS name;
SQL
$node->poll_query_until('postgres',
	q{SELECT count(*) > 0 FROM pg_locks WHERE relation = 'store.keys'::regclass AND NOT granted})
  or die 'the restore does not wait';
$worker->query_safe('SELECT FROM store.resources; COMMIT');
is($restore->query(q{SELECT count(*) FROM pg_policies WHERE policyname = 'restored'}),
	2, 'a restore does not deadlock');
$_->quit for $worker, $restore;

done_testing();
