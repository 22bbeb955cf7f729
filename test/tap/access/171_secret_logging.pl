# Statement logging reveals no value, password or token of an etcd client on any member.

use strict;
use warnings;

use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1, conf => <<'CONF');
log_min_duration_statement = 0
log_statement = all
log_parameter_max_length_on_error = -1
session_preload_libraries = auto_explain
auto_explain.log_min_duration = 0
auto_explain.log_nested_statements = on
auto_explain.log_verbose = on
CONF
my ($follower) = $cluster->others($cluster->wait_for_leader);
my %secrets = (value => 'canary-value', password => 'canary-password');

$cluster->sql_everywhere("SET log_statement = none; SET log_min_duration_statement = -1;"
	  . "ALTER ROLE app PASSWORD '$secrets{password}'");
$secrets{token} = $cluster->request($follower, 'auth/authenticate',
	{ name => 'app', password => $secrets{password} }, as => '')->{token};
ok($secrets{token}, 'a client logs in') or die;

my @login = (as => '', token => $secrets{token});
my $lease = $cluster->request($follower, 'lease/grant', { TTL => 3600 }, @login)->{ID};
$cluster->request($follower, 'kv/put', { key => b64('a'), value => b64($secrets{value}) }, @login);
is($cluster->request($follower, 'lease/keepalive', { ID => $lease }, @login)->{result}{TTL},
	3600, 'a request is forwarded to the leader');
is($cluster->request($_, 'kv/range', { key => b64('a') }, @login)->{kvs}[0]{value},
	b64($secrets{value}), $_->name . ' has the value')
  for $cluster->nodes;

for my $node ($cluster->nodes)
{
	$node->stop;
	my $log = slurp_file($node->logfile);

	ok($log =~ /duration: .*etcd_calls/, $node->name . ' logs statements');
	for my $what (sort keys %secrets)
	{
		my $hex = unpack 'H*', $secrets{$what};
		my ($line) = grep { /\Q$secrets{$what}\E|$hex/ } split /\n/, $log;

		is($line, undef, $node->name . " logs no $what");
	}
}

done_testing();
