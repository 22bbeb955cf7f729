# The cases of bench/production.  A side is three members of store or of etcd.

use strict;
use warnings;

use Carp;
use EtcdCluster;
use IPC::Run;
use JSON::PP;
use List::Util qw(max sum);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep time);

my $rounds = $ENV{ROUNDS} // 5;
my $slice = $ENV{SLICE} // 3;

# The test library changes the first three from their defaults.
my $settings = <<"CONF" . ($ENV{BENCH_SETTINGS} // '');
wal_level = replica
store.election_timeout = 1s
store.request_timeout = 5s
CONF
my $directory = PostgreSQL::Test::Utils::tempdir();
my $cluster = EtcdCluster->new(conf => $settings);
my ($follower) = $cluster->others($cluster->wait_for_leader);
my $store = {
	name => 'store',
	urls => [ map { $cluster->url($_) } $follower, $cluster->others($follower) ],
	pids => [ map { postmaster($_) } $cluster->nodes ]
};
my @etcds;

END
{
	local $? = 0;
	$_->kill_kill(grace => 1) for @etcds;
}

sub report
{
	my ($format, @values) = @_;

	append_to_file($ENV{BENCH_RESULT}, sprintf "$format\n", @values);
	return;
}

sub postmaster
{
	my ($node) = @_;

	return slurp_file($node->data_dir . '/postmaster.pid') =~ /^(\d+)/x;
}

sub start_etcd
{
	my @urls = map { 'https://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } 0 .. 5;
	my @tls = (
		'cert-file=' . $cluster->file('server.crt'),
		'key-file=' . $cluster->file('server.key'),
		'trusted-ca-file=' . $cluster->file('ca.crt'),
		'client-cert-auth');

	for my $i (0 .. 2)
	{
		my @flags = (
			"name=etcd$i", "data-dir=$directory/etcd$i",
			'log-level=error', 'quota-backend-bytes=8589934592',
			'initial-cluster=' . join(',', map { "etcd$_=$urls[$_ + 3]" } 0 .. 2),
			(map { "$_-client-urls=$urls[$i]" } qw(listen advertise)),
			(map { "$_-peer-urls=$urls[$i + 3]" } qw(listen initial-advertise)),
			@tls, map { "peer-$_" } @tls);

		push @etcds, IPC::Run::start([ 'etcd', map { "--$_" } @flags ]);
	}
	return { name => 'etcd', urls => [ @urls[ 0 .. 2 ] ], pids => [ map { pid_of($_) } @etcds ] };
}

sub pid_of
{
	my ($harness) = @_;

	return $harness->{KIDS}[0]{PID};
}

# Read a file of /proc for processes and their descendants, any of which may exit meanwhile.
sub read_proc
{
	my ($name, @pids) = @_;
	my @contents;

	while (my $pid = shift @pids)
	{
		push @pids, split q{ }, eval { slurp_file("/proc/$pid/task/$pid/children") } // '';
		push @contents, eval { slurp_file("/proc/$pid/$name") } // ();
	}
	return @contents;
}

# Return the CPU microseconds and the bytes written to disk so far, and the Raft term.
sub usage
{
	my ($side) = @_;
	my @pids = @{ $side->{pids} };

	return (
		10_000 * sum(map { (split q{ }, s/.*[)]//rx)[ 11 .. 14 ] } read_proc('stat', @pids)),
		sum(map { /^write_bytes: \s (\d+)/mx } read_proc('io', @pids)),
		$cluster->request(undef, 'maintenance/status', {}, url => $side->{urls}[0])->{raftTerm});
}

# Run a command.  Return its output, its seconds, and the largest private memory of a process
# among the given ones, in MB, sampled twice a second.
sub observe
{
	my ($pids, @command) = @_;
	my ($start, $memory, $ticks) = (time, 0, 0);
	my $run = IPC::Run::start(\@command, '>', \my $output, '2>', \my $errors);

	while ($run->pumpable)
	{
		$run->pump_nb;
		sleep 0.05;
		next if $ticks++ % 10;
		$memory = max($memory,
			map { /^RssAnon: \s+ (\d+)/mx } read_proc('status', @$pids ? @$pids : pid_of($run)));
	}
	$run->finish or croak "@command: $errors";
	return ($output, time - $start, $memory / 1024);
}

sub load
{
	my ($side, @arguments) = @_;
	my @before = usage($side);
	my ($output, undef, $memory) = observe(
		$side->{pids}, 'load', "-duration=${slice}s",
		-tls => $cluster->file(''),
		-endpoints => join(',', @{ $side->{urls} }), @arguments);
	my @after = usage($side);
	my $figures = decode_json($output);

	@$figures{qw(memory cpu written elections)} =
	  ($memory, map { $after[$_] - ($before[$_] // $after[$_]) } 0 .. 2);
	return $figures;
}

# Measure both sides in alternating rounds, and report every run and the median ratio.
sub compare
{
	my ($etcd, $title, @arguments) = @_;
	my @ratios;

	report("%s\n%-8s" . '%11s' x 7,
		$title, '', 'per second', 'p50 ms', 'p99 ms', 'CPU us/op', 'disk B/op', 'peak MB',
		'elections');
	for (1 .. $rounds)
	{
		my @rates;

		for my $side ($etcd, $store)
		{
			my $run = load($side, @arguments);

			push @rates, $run->{operations} / $run->{seconds};
			report(
				'  %-6s' . '%11.2f' x 3 . '%11d' x 4,
				$side->{name}, $rates[-1], @$run{qw(p50 p99)},
				(map { $_ / $run->{operations} } @$run{qw(cpu written)}),
				@$run{qw(memory elections)});
		}
		push @ratios, $rates[1] / $rates[0];
	}
	@ratios = sort { $a <=> $b } @ratios;
	report("  store / etcd: median %.2f, from %.2f to %.2f\n", @ratios[ $#ratios / 2, 0, -1 ]);
	return;
}

sub start_with_pods
{
	my ($count) = @_;
	my $etcd = start_etcd();
	my ($filled) = map { load($_, "-count=$count", qw(-clients=2 fill)) } $etcd, $store;

	report("%d Pods of %d bytes\n", $count, $filled->{bytes});
	compare($etcd, 'Paginated list during writes', "-count=$count", 'list');
	return $etcd;
}

sub kubernetes
{
	my $count = $ENV{OBJECTS} // 20_000;
	my $etcd = start_with_pods($count);
	my @leases = qw(-kind=leases -count=5000);

	# A server that has run for a while recycles WAL files instead of creating them.
	$cluster->sql_everywhere('SELECT txid_current(); SELECT pg_switch_wal();' x 100 . 'CHECKPOINT');
	load($_, @leases, 'fill') for $etcd, $store;
	compare($etcd, "Pod updates, $_ clients", "-count=$count", "-clients=$_", 'update')
	  for 1, 8, 64;
	compare($etcd, 'Lease updates, 64 clients', @leases, 'update');
	compare($etcd, 'Linearizable Pod reads, 64 clients', "-count=$count", 'read');
	return;
}

sub time_command
{
	my ($title, @arguments) = @_;

	report('%-16s%6.1f s, peak %d MB', $title, (observe(@arguments))[ 1, 2 ]);
	return;
}

sub snapshot
{
	my $count = $ENV{OBJECTS} // 200_000;
	my $etcd = start_with_pods($count);
	my $node = $cluster->add_server('restored', conf => $settings);

	time_command("$_->{name} save", $_->{pids}, 'etcdctl', "--endpoints=$_->{urls}[0]",
		$cluster->tls_arguments, qw(snapshot save), "$directory/$_->{name}.snapshot")
	  for $etcd, $store;
	time_command('etcd restore', [], qw(etcdutl snapshot restore),
		"$directory/etcd.snapshot", "--data-dir=$directory/restored");
	time_command('store restore', [ postmaster($node) ], 'psql', $node->connstr('postgres'),
		-c => "SELECT store.restore_snapshot('$directory/store.snapshot')");
	is($node->safe_psql('postgres', 'SELECT count(*) FROM store.objects'),
		$count, 'all Pods are restored');
	return;
}

sub leases
{
	my $through_follower = { %$store, urls => [ $cluster->url($follower) ] };
	my ($kept, $granted) = map { $ENV{OBJECTS} // $_ } 20_000, 100_000;
	my $run = load($through_follower, "-count=$kept", qw(-ttl=15 -duration=2m keepalive));

	report('%d leases of 15 s kept alive for %d s: %d lost, peak %d MB, %d elections',
		$kept, @$run{qw(seconds lost memory elections)});
	is($run->{lost}, 0, 'no lease is lost');
	report('%d leases granted to one role: %.1f s',
		$granted, load($through_follower, "-count=$granted", qw(-ttl=3600 grant))->{seconds});
	return;
}

sub deletion
{
	my $count = $ENV{OBJECTS} // 1_000_000;

	for my $workload (qw(delete revoke))
	{
		my $filled = load($store, "-count=$count", qw(-kind=blobs -clients=4 -ttl=3600 fill));
		my $run = load($store, '-kind=blobs', $workload);

		report('%s of %d keys of %d bytes: %.1f s, peak %d MB, %d elections',
			$workload, $count, $filled->{bytes}, @$run{qw(seconds memory elections)});
		$cluster->sql_everywhere(q{SET store.request_timeout = '10min'; SELECT store.barrier()});
	}
	return;
}

my %cases = (
	kubernetes => \&kubernetes,
	snapshot => \&snapshot,
	leases => \&leases,
	delete => \&deletion);

($cases{ $ENV{BENCH_CASE} } // croak "unknown case $ENV{BENCH_CASE}")->();
is($follower->safe_psql('postgres', 'SELECT count(*) FROM store.verify() WHERE agrees'),
	3, 'all members agree');
done_testing();
