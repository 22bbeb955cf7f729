# storectl member evicts no member, and wipes no server, by mistake.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(storectl succeeds);
use StorectlGuards qw(refuses);
use Test::More;

my $cluster = StoreCluster->new(nodes => 2, steady => 1, conf => 'fsync = off');
my ($leader, $follower) = $cluster->nodes;
my $unused = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
local $ENV{PGPASSFILE} = $leader->basedir . '/passfile';

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub member
{
	my ($node, @arguments) = @_;

	return [ '--dsn', $node->connstr('postgres') . ' user=peer', 'member', @arguments ];
}

sub members { return sql($leader, 'SELECT name, node_id FROM store.members ORDER BY 1') }

my @grant = ('--dsn', $leader->connstr('postgres') . ' user=peer', qw(grant early monitor));
sql($leader, q{CREATE ROLE early LOGIN PASSWORD 'secret'});
like((storectl(@grant, '--create'))[2],
	qr/has a password on other members, but not on node2/, 'a password on one member only');
like(join('|', storectl(@grant, '--password-stdin', \"secret\n")),
	qr/^0\|granted on node1, node2\n\|[^\n]*already existed[^\n]*\n$/, 'the advice repairs it');

sql($leader, q{CREATE ROLE oncall LOGIN; SELECT store.grant_admin('oncall')});
my @oncall = ('--dsn', $leader->connstr('postgres') . ' user=oncall');
refuses(\&members, member($leader, qw(remove node2)), 5, qr/will leave/, 'an unconfirmed remove');
refuses(\&members, member($leader, qw(replace node2)), 5, qr/discarded/, 'an unconfirmed replace');
refuses(\&members, member($leader, qw(remove node2 -y), @oncall),
	1, qr/requires a superuser/, 'a role that could not finish the change');
refuses(\&members, member($leader, qw(add -y), "node2=$unused"),
	1, qr/exists at another address/, 'a name in use');
refuses(\&members, member($leader, qw(replace -y), "node2=$unused"),
	3, qr/connection to server/, 'a replacement that is not running');

my $certs = PostgreSQL::Test::Utils::tempdir;
succeeds([ 'certs', '-d', $certs, 'node1=127.0.0.1:' . $leader->port ], 'certs');
refuses(\&members, member($leader, qw(replace -y --certs), "$certs/admin", "node2=$unused",
		'--dsn', $leader->connstr('postgres') . ' user=peer sslmode=disable'),
	2, qr/used twice/, 'a replacement that could get no certificates');

sql($follower, q{CREATE ROLE local; SELECT store.grant_monitor('local')});
refuses(sub { sql($follower, 'SELECT statement FROM store.export_access()') },
	member($leader, qw(sync --from node1)), 5, qr/will be replaced/, 'an unconfirmed sync');

# A server with a store of its own
my $spare = StoreCluster->server('spare', conf => "fsync = off\nstore.node_name = 'spare'");
my $address = '127.0.0.1:' . $spare->port;
my $add = member($leader, qw(add --timeout), $PostgreSQL::Test::Utils::timeout_default,
	"spare=$address");
sql($spare, 'CREATE EXTENSION store; CREATE ROLE oncall');
sql($spare, 'SELECT store.barrier()');
my $both = sub { members() . sql($spare, 'SELECT object FROM store.resources') };

refuses($both, member($leader, qw(replace -y), "node2=$address"),
	1, qr/node_name "spare", not "node2"/, 'the address of another server');
refuses($both, member($spare, qw(replace spare -y)), 3, qr/no member other/, 'the only member');
refuses(sub { sql($spare, q{SELECT r FROM pg_roles r WHERE rolname = 'oncall'}) },
	$add, 5, qr/existing roles .*: oncall/, 'a role of the same name');
sql($spare, 'ALTER ROLE oncall SUPERUSER');
refuses(sub { sql($spare, q{SELECT r FROM pg_authid r WHERE rolname = 'oncall'}) },
	[ @$add, '-y' ], 1, qr/superusers only on the target: oncall/, 'a superuser of the same name');
sql($spare, 'ALTER ROLE oncall NOSUPERUSER');
sql($spare, 'SELECT store.put(' . StoreCluster::configmap('mine', 1) . ')');
refuses($both, [ @$add, '-y' ], 1, qr/cannot join/, 'a server with data');

sql($spare, 'DROP EXTENSION store');
succeeds([ @$add, '-y' ], 'add');
like(members(), qr/^spare/m, 'a new server joins instead of founding a cluster');
succeeds(member($leader, qw(remove spare -y)), 'remove');
ok($spare->poll_query_until('postgres', q{SELECT problem ~ 'was removed' FROM store.status}),
	'the member learns of its removal');
refuses($both, [ @$add, '-y' ], 1, qr/data of a former member/, 'a former member');

sql($spare, <<'SQL');
SET allow_system_table_mods = on;
SET session_replication_role = replica;
UPDATE store.raft_state SET stage = 'detached', detach_cause = 'log_forked',
	detach_message = 'its Raft log has forked from that of the leader "node1"';
SQL
$spare->restart;
$spare->poll_query_until('postgres', q{SELECT problem ~ 'forked' FROM store.status});
refuses($both, member($leader, 'replace', "spare=$address"),
	5, qr/acknowledged writes that only it has will be lost/, 'one side of a fork');

done_testing();
