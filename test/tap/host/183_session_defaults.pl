# Timeouts and transaction defaults that are meant for users do not reach the sessions of the
# etcd endpoint, of peers, or of Raft snapshots.

use strict;
use warnings;

use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Test::More;

seed();

my $cluster = EtcdCluster->new(nodes => 1, steady => 1, conf => "store.log_segment_size = 1MB\n");
my ($leader) = $cluster->nodes;
my $follower = $cluster->add_server('node2', steady => 1);

$follower->safe_psql('postgres',
	"CREATE ROLE app LOGIN ROLE endpoint; SELECT store.grant_keys('app', 'write', '')");

# Truncate the log, so that the new member needs a Raft snapshot.
my $value = b64(pack 'N*', map { rand 2**32 } 1 .. 250_000);
StoreCluster::poll('log truncation', sub {
	$cluster->http($leader, '/v3/kv/put', body => qq({"key":"YQ==","value":"$value"}));
	return $cluster->status($leader, 'first_index') > 1;
});

# Server-wide timeouts this short would also hit the sessions of the test.
for my $role (qw(peer endpoint))
{
	$cluster->sql_everywhere(<<"SQL");
SELECT format('ALTER ROLE $role SET %s = 1', name) FROM pg_settings
WHERE name ~ '^(statement|lock|transaction|idle_.*session)_timeout\$' \\gexec
ALTER ROLE $role SET default_transaction_isolation = serializable;
SQL
}
local $ENV{PGOPTIONS} = '-c default_transaction_read_only=off';
$cluster->configure($_, 'default_transaction_read_only = on') for $cluster->nodes;

$cluster->join_node($follower, $leader);
$cluster->start_endpoint($follower);
$cluster->wait_ready($follower);
is($cluster->request($follower, 'kv/range', { key => b64('a'), count_only => \1 })->{count},
	1, 'a member joins through a Raft snapshot');

my $watch = $cluster->stream($follower, 'watch', { create_request => { key => b64('b') } });
$cluster->await($watch, qr/"created"/);
is($cluster->request($_, 'kv/put', { key => b64('b') })->{message}, undef, $_->name . ' writes')
  for $cluster->nodes;
ok($cluster->await($watch, qr/"version":"2"/), 'a watch delivers the events');
$watch->{run}->kill_kill;
unlike(slurp_file($_->logfile), qr/ERROR:|due to .*timeout/, $_->name . ' has logged no error')
  for $cluster->nodes;

is( $leader->safe_psql('postgres', 'SHOW log_parameter_max_length',
		connstr => $leader->connstr('postgres') . ' user=app application_name=store-etcd'),
	'-1', 'the application name does not exempt an ordinary role from logging');

my $port = PostgreSQL::Test::Cluster::get_free_port();
my $empty = StoreCluster->server('empty', conf => "store.etcd_listen = '127.0.0.1:$port'\n");
$empty->wait_for_log(qr/store-etcd: lost a connection/);
unlike(slurp_file($empty->logfile), qr/ERROR:/, 'waiting for CREATE EXTENSION logs no error');

done_testing();
