# Everything at once: clients in every way on all nodes; below them processes
# that are killed and stopped, a network that cuts, delays, loses and reorders,
# disks that are slow, full or broken, clocks that jump, members that go and
# come.  Afterwards a judge holds what each client was told against the history,
# the store compares its members, and pg_amcheck looks at every table and index of
# every node.  All the while, tenants are deleted and tables are analyzed and vacuumed.
# The work is done by test/torture; this starts its servers, and reads its report.
#
# TORTURE_SECONDS (120), SEED, TORTURE_RATE (150 operations a second),
# TORTURE_FAULTS (all): see "make torture".

use strict;
use warnings;

use Borrowed;
use EtcdCluster;
use IPC::Run;
use Network;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;

my $seconds = $ENV{TORTURE_SECONDS} || 120;
my $seed = seed();
my $rate = $ENV{TORTURE_RATE} || 150;
my @faults = $ENV{TORTURE_FAULTS} ? ('-f', $ENV{TORTURE_FAULTS}) : ();
my $history = "$PostgreSQL::Test::Utils::tmp_check/torture.history";

my $etcd_clients = 'build/torture_etcd';
system_or_bail(Borrowed::program('go'), '-C', 'test/torture/etcd', 'build', '-o',
	"../../../$etcd_clients");

my $network = Network->new($seed);

# What is compacted is said by the nemesis, and not by clocks that jump.
sub configuration
{
	my ($node) = @_;

	return $network->settings($node) . <<"EOC";
# The proxy reads the members' startup packets.
store.peer_options = 'user=peer passfile=${\ $node->basedir}/passfile sslmode=disable'
restart_after_crash = on
store.request_timeout = '5s'
store.log_segment_size = '256kB'
store.history_retention = -1
store.history_size = '8GB'
store.check_interval = '1s'
EOC
}

$ENV{TORTURE_HOLE_MS} //= 100;
my $cluster = EtcdCluster->new(shim => 1, conf => \&configuration);
my @nodes = map { $_->data_dir . '=' . $_->connstr('postgres') . ' user=postgres' } $cluster->nodes;
my $bindir = $cluster->{nodes}[0]->config_data('--bindir');
my $output = '';
local $ENV{TORTURE_ASSERTIONS} =
  $cluster->{nodes}[0]->safe_psql('postgres', 'SHOW debug_assertions');

# Two pairs of certificate and key, for the nemesis to exchange.
$cluster->certify('spare');
for my $node ($cluster->nodes)
{
	for my $name (qw(server spare))
	{
		my $file = $node->data_dir . "/$name.pem";

		append_to_file($file, slurp_file($cluster->file("$name.$_"))) for qw(crt key);
		chmod 0600, $file;
	}
	$cluster->configure($node, map { "ssl_${_}_file = 'server.pem'" } qw(cert key));
}

$cluster->wait_for_leader;
my $etcd_log = "$PostgreSQL::Test::Utils::log_path/torture_etcd.log";
my $etcd = IPC::Run::start(
	[ $etcd_clients, $seed, $cluster->file('ca.crt'), map { $cluster->url($_) } $cluster->nodes ],
	'<', \(my $held_open = ''), '>', $etcd_log, '2>&1');
StoreCluster::poll('the etcd clients', sub { slurp_file($etcd_log) =~ /^started/m });

my $bank_log = "$PostgreSQL::Test::Utils::log_path/torture_bank.log";
my $bank = IPC::Run::start(
	[ qw(/usr/bin/python3 -B test/torture/bank.py), $seed, $seconds, map { s/^[^=]*=//r } @nodes ],
	'<', \(my $bank_input = ''), '>', $bank_log, '2>&1');
StoreCluster::poll('the bank', sub { slurp_file($bank_log) =~ /^started/m });

my $run = IPC::Run::start(
	[
		'build/torture', 'run', '-s', $seed, '-t', $seconds, '-r', $rate,
		'-b', $bindir, '-c', $network->{control}, '-o', $history, @faults, @nodes
	],
	'<', \undef, '>&', sub { $output .= $_[0]; note($_[0]); });
my $passed = $run->finish;

# The nodes were started by somebody else: tell the module.
$_->_update_pid(1) for $cluster->nodes;

ok($passed, "the judge finds nothing (seed $seed, history $history)")
  or diag(join "\n", grep { /VIOLATION/ } split /\n/, $output);
like($output, qr/^violations: 0$/m, 'no violations');
$etcd->finish;
my $etcd_report = slurp_file($etcd_log);
note($etcd_report);
like($etcd_report, qr/^etcd violations: 0$/m, 'nor for etcd clients');
like($etcd_report, qr/^etcd $_: [1-9]/m, "there were etcd $_")
  for 'transactions', 'events', 'lease checks', 'locks', 'logins', 'large deletions',
  'history checks';
like($output, qr/^maintenance .* [1-9]\d* $_/m, "there were $_") for qw(analyses vacuums);
$bank->finish;
my $bank_report = slurp_file($bank_log);
note($bank_report);
like($bank_report, qr/^bank violations: 0$/m, 'the bank keeps its total');
like($bank_report, qr/^bank client $_: .*'committed': [1-9]/m, "member $_ committed transfers")
  for 0 .. $#nodes;
for my $words ('does not fit into shared memory', 'is out of service')
{
	note("$words: " . map { slurp_file($_) =~ /$words/g }
		grep { -e } map { $_->logfile, $_->data_dir . '/check.log' } $cluster->nodes);
}
like($output, qr/^network: connections [1-9]\d*, strangers 0,/m,
	'the proxy knew whose connections it had');
for my $what ([ qr/^judged: (\d+) operations/m, 'operations' ],
	[ qr/^judged: .*, (\d+) events/m, 'events' ])
{
	my ($count) = $output =~ $what->[0];
	ok($count, "there were $what->[1]: " . ($count // 0));
}
for my $node ($cluster->nodes)
{
	my ($out, $err) = ('', '');
	my $fine = IPC::Run::run(
		[
			'pg_amcheck', '--install-missing', '--heapallindexed', '--rootdescend',
			'-U', 'postgres', '-h', $node->host, '-p', $node->port, 'postgres'
		],
		'<', \undef, '>', \$out, '2>', \$err);

	ok($fine && "$out$err" eq '', 'pg_amcheck finds nothing on ' . $node->name)
	  or diag("$out$err");
}
ok( StoreCluster::poll('all members to be compared', sub {
			(($cluster->nodes)[0]->psql('postgres', q{
				SELECT count(*) = (SELECT count(*) FROM store.members)
					AND count(DISTINCT digest) = 1
				FROM store.verify() WHERE agrees}))[1] eq 't'
		}), 'store.verify() finds all members the same');
is($_->safe_psql('postgres', 'SELECT cases FROM store.integrity'),
	0, $_->name . ' took no fault for damage')
  for $cluster->nodes;
$cluster->has_no_crashes('no process crashed but those that were to');
$_->stop('immediate') for $cluster->nodes;

done_testing();
