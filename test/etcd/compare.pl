# Random requests to an etcd and to the store's endpoint, whose answers must be equal:
# "make etcd-compare".  The work is done by test/etcd/compare; this starts the servers.
#
# ETCD: the program etcd, one on the PATH by default.  COMPARE_REQUESTS (100000), SEED.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;

my $seed = seed();
my $etcd = $ENV{ETCD} || 'etcd';
my $data = PostgreSQL::Test::Utils::tempdir();
my ($etcd_port, $peer_port, $store_port) =
  map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 3;
my $peer = "http://127.0.0.1:$peer_port";

my $cluster = StoreCluster->new(
	nodes => 1,
	conf => "fsync = off\nstore.etcd_listen = '127.0.0.1:$store_port'\n"
	  . "store.etcd_anonymous_role = 'postgres'\n");
my $server;

# It ends with this process, however that ends.
END
{
	local $?;
	$server->kill_kill if $server && $server->pumpable;
}

$server = IPC::Run::start(
	[
		$etcd, '--data-dir', "$data/etcd", '--unsafe-no-fsync', '--log-level', 'error',
		'--bcrypt-cost', 4, '--auth-token-ttl', 3600,
		'--listen-client-urls', "http://127.0.0.1:$etcd_port",
		'--advertise-client-urls', "http://127.0.0.1:$etcd_port",
		'--listen-peer-urls', $peer, '--initial-advertise-peer-urls', $peer,
		'--initial-cluster', "default=$peer"
	],
	'<', \undef, '>&', "$PostgreSQL::Test::Utils::log_path/etcd.log");

for my $port ($etcd_port, $store_port)
{
	StoreCluster::poll("port $port", sub {
		IPC::Run::run([ 'curl', '-s', '-m', 5, "http://127.0.0.1:$port/health" ], '>', \my $health);
		return $health =~ /"health":"true"/;
	});
}
ok( IPC::Run::run(
		[
			'build/etcd_compare', '--etcd', "127.0.0.1:$etcd_port",
			'--store', "127.0.0.1:$store_port",
			'--requests', $ENV{COMPARE_REQUESTS} || 100_000,
			'--seed', $seed
		],
		'<', \undef, '>&', sub { note($_[0]); }),
	'the store answers like an etcd');
$cluster->is_verified('its keys and history are consistent afterwards');

done_testing();
