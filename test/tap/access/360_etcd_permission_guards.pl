# etcd requests without permission are denied, return no data and change nothing.

use strict;
use warnings;

use Guards qw(server sql disconnect configure pb etcd etcd_ok);
use Test::More;

my $DENIED = "\x07etcdserver: permission denied";
my ($READ, $WRITE, $READ_WRITE) = (0, 1, 2);
my @PREFIX = ('/a/', '/a0');
my @ALL = ("\0", "\0");

my $node = server('node');

sub add_user
{
	my ($name, $access, $key, $end) = @_;

	etcd_ok($node, 'Auth/UserAdd', 1 => $name, 3 => pb(1 => \1));
	etcd_ok($node, 'Auth/RoleAdd', 1 => $name);
	etcd_ok($node, 'Auth/RoleGrantPermission', 1 => $name,
		2 => pb(1 => \$access, 2 => $key, 3 => $end));
	etcd_ok($node, 'Auth/UserGrantRole', 1 => $name, 2 => $name);
	return;
}

sub contents
{
	return sql($node, q{TABLE store.keys ORDER BY key; TABLE store.leases ORDER BY id;
		TABLE store.cluster_data ORDER BY section, name});
}

# The whole response is compared, so it cannot carry any data.
sub fails
{
	my ($name, $error, @call) = @_;
	my $before = contents();

	return is_deeply([ etcd($node, @call), contents() ], [ $error, $before ], $name);
}

sub denied
{
	my ($name, @call) = @_;

	return fails($name, $DENIED, @call);
}

sql($node, q{CREATE EXTENSION store;
	CREATE ROLE app LOGIN; CREATE ROLE all_keys LOGIN; CREATE ROLE steward LOGIN;
	CREATE ROLE reader LOGIN;
	SELECT store.grant_keys('app', 'write', '/a/'), store.grant_keys('all_keys', 'write'),
		store.grant_keys('reader', 'write', '/b/'),
		store.grant_admin('steward'), store.grant_keys('steward', 'write', '/a/')});
add_user('viewer', $READ, @PREFIX);
add_user('writer', $WRITE, @PREFIX);
add_user('tenant', $READ_WRITE, @PREFIX);
add_user('wide', $READ_WRITE, @ALL);
etcd_ok($node, 'Lease/LeaseGrant', 1 => \3600, 2 => \7);
etcd_ok($node, 'KV/Put', 1 => '/a/k', 2 => 'own');
etcd_ok($node, 'KV/Put', 1 => '/b/k', 2 => 'foreign', 3 => \7);

my $own = pb(1 => '/a/k');
my $foreign = pb(1 => '/b/k');

like(etcd($node, 'cert:viewer', 'KV/Range', $own), qr/\A\0.*own/sx, 'a read-only user reads');
is(ord etcd($node, 'cert:writer', 'KV/Put', pb(1 => '/a/w')), 0, 'a write-only user writes');
denied('a write-only user cannot read', 'cert:writer', 'KV/Range', $own);
denied('a write-only user cannot watch', 'cert:writer', 'Watch/Watch', $own);
denied('a read-only user cannot put', 'cert:viewer', 'KV/Put', $own);
denied('a read-only user cannot delete', 'cert:viewer', 'KV/DeleteRange', $own);
denied("$_ stays within the permitted range", 'cert:tenant', $_, pb(1 => '/a/', 2 => '/c'))
  for qw(KV/Range KV/DeleteRange Watch/Watch);
denied('a put with prev_kv needs read access', 'cert:writer', 'KV/Put', $own . pb(4 => \1));
denied('a delete with prev_kv needs read access',
	'cert:writer', 'KV/DeleteRange', $own . pb(3 => \1));

# Without comparisons the success branch runs; this one selects the failure branch.
my $false = pb(1 => pb(2 => \3, 3 => '/a/k', 7 => 'other'));
my %operations = (
	range => pb(1 => $foreign),
	put => pb(2 => $foreign),
	delete => pb(3 => $foreign),
	'nested transaction' => pb(4 => pb(2 => pb(3 => $foreign))));

denied('a comparison needs read access', 'cert:writer', 'KV/Txn', $false);
denied("a $_ in the success branch needs permission",
	'cert:tenant', 'KV/Txn', pb(2 => $operations{$_}))
  for sort keys %operations;
denied('the failure branch needs permission',
	'cert:tenant', 'KV/Txn', $false . pb(3 => $operations{delete}));

denied('a key cannot join the lease of foreign keys', 'cert:tenant', 'KV/Put', $own . pb(3 => \7));
denied("$_ needs write access to the keys", 'cert:tenant', "Lease/$_", pb(1 => \7))
  for qw(LeaseRevoke LeaseKeepAlive);
denied('listing the keys of a lease needs read access',
	'cert:tenant', 'Lease/LeaseTimeToLive', pb(1 => \7, 2 => \1));
denied("$_ needs read access to all keys", 'cert:tenant', $_, '')
  for qw(Lease/LeaseLeases Maintenance/Hash Maintenance/HashKV);

my $revision = sql($node, 'SELECT max(mod_revision) FROM store.keys');
my $corrupt = pb(2 => \1, 3 => \2);

denied('only root compacts', 'cert:wide', 'KV/Compact', pb(1 => \$revision));
denied('a role compacts only with access to all keys', 'app', 'KV/Compact', pb(1 => \$revision));
like(etcd_ok($node, 'KV/Range', 1 => '/a/k', 4 => \($revision - 1)), qr/own/x, 'history is intact');
denied('only root raises an alarm', 'cert:wide', 'Maintenance/Alarm', pb(1 => \1) . $corrupt);
etcd_ok($node, 'Maintenance/Alarm', 1 => \1, 2 => \1, 3 => \2);
denied('only root disarms an alarm', 'cert:wide', 'Maintenance/Alarm', pb(1 => \2) . $corrupt);
fails('a CORRUPT alarm stops writes', "\x0fetcdserver: corrupt cluster",
	'cert:tenant', 'KV/DeleteRange', $own);
etcd_ok($node, 'Maintenance/Alarm', 1 => \2, 2 => \1, 3 => \2);

my %clients = (
	'cert:wide' => 'a user other than root',
	all_keys => 'a role that is no administrator',
	steward => 'an administrator without all keys');

for my $client (sort keys %clients)
{
	denied("$clients{$client} cannot call $_", $client, "Auth/$_", pb(1 => 'tenant', 2 => 'root'))
	  for qw(UserGrantRole UserRevokeRole UserAdd UserDelete UserChangePassword UserGet UserList
	  RoleAdd RoleDelete RoleGrantPermission RoleRevokePermission RoleGet RoleList
	  AuthEnable AuthDisable);
}
denied("$clients{$_} cannot move the leader", $_, 'Maintenance/MoveLeader', pb(1 => \1))
  for 'cert:wide', 'all_keys';

denied('SQL cannot act as an etcd user', 'cert:wide', 'KV/Range', $foreign, 'app');
denied('SQL cannot act as another role', 'all_keys', 'KV/Range', $foreign, 'app');
like(etcd($node, 'cert:reader', 'KV/Range', $foreign), qr/foreign/x, 'a certificate names a role');
add_user('reader', $READ, @PREFIX);
denied('an etcd user does not get the access of a role with its name',
	'cert:reader', 'KV/Range', $foreign);

fails('adding a user does not replace one', "\x09etcdserver: user name already exists",
	'postgres', 'Auth/UserAdd', pb(1 => 'tenant', 2 => 'password'));
etcd_ok($node, 'Auth/RoleDelete', 1 => 'viewer');
etcd_ok($node, 'Auth/RoleAdd', 1 => 'viewer');
etcd_ok($node, 'Auth/RoleGrantPermission', 1 => 'viewer', 2 => pb(2 => '/b/k'));
denied('a new role does not go to the holders of a deleted one',
	'cert:viewer', 'KV/Range', $foreign);

# Authentication cannot lock out root.
my $invalid = "\x03etcdserver: invalid auth management";

etcd_ok($node, 'Auth/UserAdd', 1 => 'root', 3 => pb(1 => \1));
fails('enabling authentication needs the root role',
	"\x09etcdserver: root user does not have root role", 'postgres', 'Auth/AuthEnable', '');
etcd_ok($node, 'Auth/RoleAdd', 1 => 'root');
etcd_ok($node, 'Auth/UserGrantRole', 1 => 'root', 2 => 'root');
configure($node, 'store.etcd_anonymous_role', 'app');
like(etcd($node, '', 'KV/Range', $own), qr/own/x, 'an anonymous client reads');
etcd_ok($node, 'Auth/AuthEnable');
fails('enabling authentication ends anonymous access', "\x03etcdserver: user name is empty",
	'', 'KV/Range', $own);
fails("$_ spares root", $invalid, 'cert:root', "Auth/$_", pb(1 => 'root', 2 => 'root'))
  for qw(UserDelete UserRevokeRole RoleDelete);

disconnect($node);
done_testing();
