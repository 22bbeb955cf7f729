# Members that serve clients of etcd: store.etcd_listen starts the program, a crash of
# it harms nobody, and keys and leases outlive their leader.

use strict;
use warnings;

use JSON::PP;
use MIME::Base64;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;

my $cluster = StoreCluster->new;
my %port = map { $_->name => PostgreSQL::Test::Cluster::get_free_port() } $cluster->nodes;

# The answer to a call through the JSON gateway of a node; {} if there was none.
sub ask
{
	my ($node, $path, %body) = @_;
	my $answer = '';

	IPC::Run::run(
		[
			'curl', '-s', '-m', $TIMEOUT, '-d', encode_json(\%body),
			'http://127.0.0.1:' . $port{ $node->name } . "/v3/$path"
		],
		'>', \$answer);
	return eval { decode_json($answer) } // {};
}

sub put
{
	my ($node, $key, $value, @more) = @_;

	return StoreCluster::poll("$key to be written", sub {
		return ask($node, 'kv/put', key => encode_base64($key, ''),
			value => encode_base64($value, ''), @more)->{header}; });
}

sub value
{
	my ($node, $key) = @_;
	my $kvs = ask($node, 'kv/range', key => encode_base64($key, ''))->{kvs};

	return $kvs ? decode_base64($kvs->[0]{value}) : undef;
}

sub program
{
	my ($node) = @_;
	my $pids = '';

	IPC::Run::run([ 'pgrep', '-f', 'store-etcd.*port=' . $node->port . ' ' ], '>', \$pids);
	return (split /\n/, $pids)[0];
}

for my $node ($cluster->nodes)
{
	$node->append_conf('postgresql.conf',
		"store.etcd_anonymous_role = 'postgres'\n"
		  . 'store.etcd_listen = ' . "'127.0.0.1:" . $port{ $node->name } . "'\n");
	$node->reload;
}
my $leader = $cluster->wait_for_leader;
my ($one, $two) = $cluster->others($leader);

StoreCluster::poll($_->name . ' to answer', sub { ask($_, 'kv/range', key => 'YQ==')->{header} })
  for $cluster->nodes;
put($one, 'a', 'first');
is(value($_, 'a'), 'first', $_->name . ' has what was written on another member')
  for $cluster->nodes;
is($two->safe_psql('postgres', q{SELECT convert_from(value, 'UTF8') FROM store.keys}),
	'first', 'and so has SQL');

# What goes on between members has the names that etcd's dashboards ask for.
for my $name (qw(sent_bytes_total received_bytes_total round_trip_time_seconds_count))
{
	my $page = 'http://127.0.0.1:' . $port{ $leader->name } . '/metrics';

	ok(StoreCluster::poll($name, sub {
		IPC::Run::run([ 'curl', '-s', '-m', $TIMEOUT, $page ], '>', \my $metrics);
		return $metrics =~ /^etcd_network_peer_$name\{(To|From)="\w+"\} [1-9]/m;
	}), "a leader tells of its peers: $name");
}

# A session that is there before stays: the server has not restarted.
my $session = $one->background_psql('postgres');
my $pid = $session->query_safe('SELECT pg_backend_pid()');
my $program = program($one);
kill 'KILL', $program;
put($one, 'a', 'second');
isnt(program($one), $program, 'a program that crashed is started again');
is($session->query_safe('SELECT pg_backend_pid()'), $pid, 'and no session has ended');
$session->quit;
StoreCluster::has_problem($one, 'etcd_restarted', 'which the health of the node tells',
	health => 'WARNING', message => qr/signal 9/);
ok(StoreCluster::poll('the new program to report', sub {
	return $one->safe_psql('postgres',
		'SELECT programs = 1 AND requests > 0 FROM store.stat_etcd') eq 't'; }),
	'and its statistics are those of the new one');

# Two keys with leases of 5 s and an hour.
my %lease;
for my $ttl (3600, 5)
{
	StoreCluster::poll('a put before its lease expires', sub {
		$lease{$ttl} = ask($one, 'lease/grant', TTL => $ttl)->{ID} or return;
		return ask($one, 'kv/put', key => encode_base64("lease-$ttl", ''),
			value => encode_base64('x', ''), lease => $lease{$ttl})->{header};
	});
}
$cluster->kill9($leader);
is(StoreCluster::poll('the short lease to end',
		sub { ask($two, 'kv/put', key => 'Yg==')->{header} && !defined value($two, 'lease-5') }),
	1, 'a lease that nobody renews ends under the next leader, and its key goes');
is(value($two, 'lease-3600'), 'x', 'the key of another one stays');
is(value($one, 'a'), 'second', 'and so does what was written before');
cmp_ok(ask($one, 'lease/keepalive', ID => $lease{3600})->{result}{TTL}, '==', 3600,
	'a follower or leader renews it');
$cluster->restart_killed($leader);
$cluster->wait_all_writable;
is($one->safe_psql('postgres', 'SELECT bool_and(agrees) FROM store.verify()'),
	't', 'all members have the same');

$one->append_conf('postgresql.conf', "store.etcd_listen = ''\n");
$one->reload;
ok(StoreCluster::poll('the program to end', sub { !program($one) }),
	'without an address the program ends');
done_testing();
