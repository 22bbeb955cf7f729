# Starts three members and a kube-apiserver for compare.py or validation.py; see compare.mk.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;

my ($script, $writes) = @ARGV;
my $seed = seed();
my $directory = PostgreSQL::Test::Utils::tempdir;
my $cluster = StoreCluster->new;
my ($follower) = $cluster->others($cluster->wait_for_leader);

# kube-apiserver gets a store of its own, because SQL cannot write the kinds that it serves.
my ($etcd_port, $api_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
my $backend = StoreCluster->server('backend', conf => "store.etcd_listen = '127.0.0.1:$etcd_port'\n"
	  . "store.etcd_anonymous_role = 'postgres'\nmax_connections = 60\n");
$backend->safe_psql('postgres', 'CREATE EXTENSION IF NOT EXISTS store');

run_log([ 'openssl', 'genrsa', '-out', "$directory/key", 2048 ]);
append_to_file("$directory/tokens", "not-a-secret,admin,1,system:masters\n");
my $apiserver = IPC::Run::start([
		'kube-apiserver', "--etcd-servers=http://127.0.0.1:$etcd_port",
		'--bind-address=127.0.0.1', "--secure-port=$api_port", '--advertise-address=127.0.0.1',
		'--endpoint-reconciler-type=none', '--watch-cache=false', "--cert-dir=$directory",
		"--token-auth-file=$directory/tokens", "--service-account-key-file=$directory/key",
		"--service-account-signing-key-file=$directory/key", '--service-account-issuer=test' ],
	'<', \undef, '>', "$PostgreSQL::Test::Utils::log_path/apiserver.log", '2>&1');

my $agreed = IPC::Run::run([ '/usr/bin/python3', '-B', "test/kubernetes/$script",
		$follower->connstr('postgres'), $api_port, $writes, $seed ], '>', \my $report, '2>&1');
$apiserver->kill_kill(grace => 1);
note($report);
ok($agreed, 'every difference from kube-apiserver is a documented one');
$cluster->is_same_everywhere('the members agree');
done_testing();
