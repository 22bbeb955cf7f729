# Snapshots reveal nothing that their client cannot read, and restoring a snapshot, importing
# or undeleting destroys nothing.

use strict;
use warnings;

use Guards qw(server outcome sql await disconnect configure start finish pb etcd_ok);
use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $DENIED = "\x07etcdserver: permission denied";
my $RECREATE = 'DROP EXTENSION store CASCADE; CREATE EXTENSION store';
my $NAMES = q{SELECT string_agg(name, ' ' ORDER BY name) FROM store.resources};

my $node = server('node');

# Return the responses to a Snapshot request.
sub snapshot
{
	my ($credentials, $role) = @_;

	return pack 'H*', sql($node, qq{SELECT encode(string_agg(part, ''), 'hex')
		FROM store_internal.etcd_snapshot('$credentials') AS part}, $role);
}

sub save
{
	my ($name, $bytes) = @_;
	my $path = $node->basedir . "/$name";

	append_to_file($path,
		$bytes // pack 'H*',
		sql($node, q{SELECT encode(string_agg(part, ''), 'hex') FROM store.snapshot() AS part}));
	return $path;
}

# Check that a statement is refused, and that resources, keys and users are unchanged.
sub refused
{
	my ($name, $error, $sql, $role) = @_;
	my $contents = q{TABLE store.resources ORDER BY uid; TABLE store.keys ORDER BY key;
		SELECT * FROM store.cluster_data WHERE section ^@ 'auth' ORDER BY section, name};
	my $before = sql($node, $contents);

	like(outcome($node, $sql, $role), $error, $name);
	return is(sql($node, $contents), $before, "$name: nothing has changed");
}

sql($node, 'CREATE EXTENSION store');
KeyObjects::install($node);
sql($node, q{CREATE ROLE backup LOGIN; CREATE ROLE no_keys LOGIN; CREATE ROLE no_secrets LOGIN;
	CREATE ROLE steward; CREATE ROLE writer;
	SELECT store.grant_read(r) FROM unnest('{backup,no_keys,no_secrets}'::regrole[]) AS r;
	SELECT store.grant_read(r, kind => 'Secret'), store.grant_keys(r, 'read', '/app/')
		FROM unnest('{backup,no_keys}'::regrole[]) AS r;
	SELECT store.grant_keys(r, 'read') FROM unnest('{backup,no_secrets}'::regrole[]) AS r;
	SELECT store.grant_admin('steward'), store.grant_write('writer');
	SELECT put('key', 'value'::text), store.put(object('Secret', 'a', 's', '{"v": "canary"}'))});

like(snapshot('backup'), qr/canary/x, 'a role that can read everything gets a snapshot');
is(snapshot('no_keys'), $DENIED, 'a snapshot needs access to all keys');
is(snapshot('no_secrets'), $DENIED, 'a snapshot needs access to Secrets');
refused('store.snapshot() needs access to Secrets',
	qr/\A42501/x, 'SELECT store.snapshot()', 'no_secrets');
is(snapshot('postgres', 'no_keys'), $DENIED, 'a snapshot needs valid credentials');

sql($node, q{SELECT store.set_quota('/tenant/', 1)});
like(snapshot('backup'), qr{/tenant/}x, 'a snapshot with quotas needs no administrator');
etcd_ok($node, 'Auth/RoleAdd', 1 => 'passing');
is(snapshot('backup'), $DENIED, 'one with etcd roles does');
etcd_ok($node, 'Auth/RoleDelete', 1 => 'passing');
like(snapshot('backup'), qr{/tenant/}x, 'until the last is deleted');

for my $user (qw(root plain))
{
	etcd_ok($node, 'Auth/UserAdd', 1 => $user, 2 => 'password');
}
etcd_ok($node, 'Auth/UserGrantRole', 1 => 'root', 2 => 'root');
is(snapshot('backup'), $DENIED, 'a snapshot with verifiers needs an administrator');
is(snapshot('cert:root'), $DENIED, 'the root user gets no snapshot with Secrets');
sql($node, q{SELECT store.delete('Secret', 's', 'a')});
like(snapshot('cert:root'), qr/SCRAM/x, 'the root user gets a snapshot without Secrets');
is(snapshot('cert:plain'), $DENIED, 'other users get none');
etcd_ok($node, 'Endpoint/Login', 1 => 'root', 2 => 'password');
my $signing_key =
  sql($node, q{SELECT encode(value, 'hex') FROM store.cluster_data WHERE section ^@ 'token'});
my $file = save('snapshot');
is(index(slurp_file($file), pack 'H*', $signing_key), -1, 'a snapshot has no signing key');

# Imports
my $UID = '11111111-1111-4111-8111-111111111111';

sub exported
{
	my ($name, $value) = @_;

	return qq{object('Thing', 'a', '$name', '{"v": "$value"}',
		'{"uid": "$UID", "resourceVersion": "1"}')};
}

sub imports_uid
{
	my ($name, $role) = @_;

	return outcome($node, qq{SELECT object #>> '{metadata,uid}' = '$UID'
		FROM store.import(@{[ exported($name, 1) ]})}, $role);
}

is(imports_uid('by-writer', 'writer'), 'f', 'a writer cannot choose a uid');
sql($node, q{CREATE POLICY validated ON store.resources AS RESTRICTIVE FOR DELETE TO steward
	USING (api_group <> 'schema.store')});
is(imports_uid('limited', 'steward'), 'f', 'restoring needs the privilege to remove validation');
sql($node, 'DROP POLICY validated ON store.resources');
is(imports_uid('original', 'steward'), 't', 'an administrator restores a uid');
is(imports_uid('copy', 'steward'), 'f', 'a copy does not take the uid of its original');

refused('undelete does not replace an object', qr/\A23505/x,
	'SELECT store_internal.undelete(' . exported('original', 2) . ')', 'steward');
sql($node, 'GRANT EXECUTE ON FUNCTION store_internal.undelete TO writer');
refused('undelete needs an administrator', qr/\A42501:\ permission\ denied\ to\ call/x,
	'SELECT store_internal.undelete(' . exported('undeleted', 1) . ')', 'writer');

# The collector decides on all dependents of an owner at once.
my $OWNED = qq{'{}', '{"ownerReferences":
	[{"apiVersion": "v1", "kind": "Thing", "name": "original", "uid": "$UID"}]}'};
sql($node, qq{SELECT store.delete('Thing', 'original', 'a');
	SELECT store.import(object('Part', 'a', 'imported', $OWNED));
	SELECT store.put(object('Part', 'a', 'written', $OWNED))});
await($node, 'garbage collection', q{SELECT store.get('Part', 'written', 'a') IS NULL});
is(sql($node, "SELECT FROM store.barrier(); $NAMES WHERE kind = 'Part'") =~ s/\s//grx,
	'imported', 'a dependent that is imported before its owner is kept');

# Restores
my $restore = "SELECT store.restore_snapshot('$file')";
my $HAS_DATA = qr/\A55000:.*node\ that\ has\ data/x;

refused('a node with data restores no snapshot', $HAS_DATA, $restore);
sql($node, $RECREATE);
etcd_ok($node, 'Auth/UserAdd', 1 => 'only', 2 => 'password');
refused('etcd users count as data', $HAS_DATA, $restore);

sql($node, "$RECREATE; ALTER ROLE writer BYPASSRLS; GRANT pg_read_all_data TO writer;
	GRANT EXECUTE ON FUNCTION store.restore_snapshot TO writer");
refused('only a superuser restores a snapshot', qr/\A42501/x, $restore, 'writer');
my $corrupt = save('corrupt', slurp_file($file) =~ s/value/vague/rx);
refused('a corrupt snapshot is not restored', qr/\AXX001/x,
	"SELECT store.restore_snapshot('$corrupt')");
sql($node, $restore);
is(sql($node, q{SELECT encode(value, 'escape') FROM store.keys}), 'value', 'an intact one is');

# The session finds the node empty, because a lock keeps a committed write from being applied.
sql($node, $RECREATE);
configure($node, 'store.max_apply_delay', '1h');
my $applied = sql($node, 'SELECT store.barrier()');
my $gate = $node->background_psql('postgres');

$gate->query_safe('BEGIN; LOCK TABLE store.resources IN SHARE MODE');
my $write = start($node, 'SELECT store.put(' . StoreCluster::configmap('late', 1) . ')');
await($node, 'the commit', "SELECT commit_index > $applied FROM store.status");
my $late = start($node, $restore);
await($node, 'the request to restore', q{SELECT count(*) = 1 FROM pg_stat_activity
	WHERE query ^@ 'SELECT store.restore_snapshot' AND wait_event_type = 'Extension'});
$gate->quit;
finish($write);
like(finish($late), qr/no\ longer\ empty/x, 'a write after the first check stops a restore');
is(sql($node, $NAMES), 'late', 'and is kept');

disconnect($node);
done_testing();
