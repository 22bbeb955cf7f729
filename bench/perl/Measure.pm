# Resource use of a system under bench/load, and its presentation.

package Measure;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use IPC::Run;
use JSON::PP;
use List::Util qw(max sum);
use PostgreSQL::Test::Utils;
use Systems qw(call family processes);
use Test::More;
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(report observe measure median table summarize plot read_proc requires
  device_bytes);

my @COLUMNS = (
	[ rate => 'per second', '%11.2f' ],
	[ p50 => 'p50 ms', '%11.2f' ],
	[ p99 => 'p99 ms', '%11.2f' ],
	[ cpu => 'CPU us/op', '%11.0f' ],
	[ written => 'disk B/op', '%11.0f' ],
	[ total => 'total MB', '%11.0f' ],
	[ memory => 'process MB', '%11.0f' ],
	[ elections => 'elections', '%11.0f' ]);

sub report
{
	my ($format, @values) = @_;

	append_to_file("$ENV{BENCH_RESULT}.txt", sprintf "$format\n", @values);
	return;
}

sub read_proc
{
	my ($name, @pids) = @_;

	return map { eval { slurp_file("/proc/$_/$name") } // () } family(@pids);
}

# Flush the page cache, and return the bytes that any process has written to the device of the
# data directories; NaN if their file system has no single device.
sub device_bytes
{
	IPC::Run::run([qw(sync -f .)]) or croak 'sync failed';
	IPC::Run::run([ qw(stat -c), '%Hd\s+%Ld', '.' ], '>', \my $device) or croak 'stat failed';
	my ($counters) = slurp_file('/proc/diskstats') =~ /^ \s* $device \s (.*)/mx;

	return $counters ? 512 * (split q{ }, $counters)[7] : 'NaN';
}

# Return the CPU microseconds and the device bytes so far, and the Raft term.
sub usage
{
	my ($system) = @_;
	my @ticks = map { (split q{ }, s/.*[)]//rx)[ 11 .. 14 ] } read_proc('stat', processes($system));

	return (10_000 * sum(@ticks), device_bytes(),
		$system->{name} =~ /kine|plain/x ? 0 : call($system->{urls}[0], 'maintenance/status')->{raftTerm});
}

# Run a command.  Return its output, its seconds, and the largest private memory of a process
# among the given ones, in MB, sampled twice a second.
sub observe
{
	my ($pids, @command) = @_;
	my ($start, $memory, $ticks) = (time, 0, 0);
	my $run = IPC::Run::start(\@command, '>', \my $output, '2>', \my $errors);
	my @pids = @$pids ? @$pids : $run->{KIDS}[0]{PID};

	while ($run->pumpable)
	{
		$run->pump_nb;
		sleep 0.025;
		next if $ticks++ % 20;
		$memory = max($memory, map { /^RssAnon: \s+ (\d+)/mx } read_proc('status', @pids));
	}
	$run->finish or croak "@command: $errors";
	return ($output, time - $start, $memory / 1024);
}

sub decode_pgbench
{
	my ($output) = @_;
	my ($operations, $rate) = $output =~ /processed: \s (\d+) .* ^tps \s = \s ([\d.]+)/msx
	  or croak "unexpected output of pgbench: $output";

	return { operations => $operations, seconds => $operations / $rate, p50 => 'NaN', p99 => 'NaN' };
}

# Run bench/load or pgbench, and return its figures and those of @COLUMNS.
sub measure
{
	my ($system, @command) = @_;
	my @before = usage($system);
	my ($output, undef, $memory) = observe([ processes($system) ], @command);
	my @after = usage($system);
	my $run = $command[0] eq 'pgbench' ? decode_pgbench($output) : decode_json($output);
	my @maps = read_proc('smaps_rollup', processes($system));

	@$run{qw(memory cpu written elections)} = ($memory, map { $after[$_] - $before[$_] } 0 .. 2);
	$run->{$_} /= $run->{operations} for qw(cpu written);
	$run->{rate} = $run->{operations} / $run->{seconds};
	$run->{private} = sum(map { /^Pss_Anon: \s+ (\d+)/mx } @maps) / 1024;
	$run->{total} = $run->{private} + sum(map { /^Pss_Shmem: \s+ (\d+)/mx } @maps) / 1024;
	$run->{name} = $system->{name};
	return $run;
}

sub median
{
	my (@values) = @_;

	@values = sort { $a <=> $b } @values;
	return ($values[ $#values / 2 ] + $values[ @values / 2 ]) / 2;
}

# Report runs, below a heading if there is a title.
sub table
{
	my ($title, @runs) = @_;

	report("\n%s\n%-10s" . '%11s' x @COLUMNS, $title, '', map { $_->[1] } @COLUMNS) if $title;
	for my $run (@runs)
	{
		my @figures = map { sprintf $_->[2], $run->{ $_->[0] } } @COLUMNS;

		report('  %-8s%s', $run->{name}, join('', @figures) =~ s/NaN/  -/grx);
	}
	return;
}

# Return the medians of a system's runs, with the sum of their elections.
sub summarize
{
	my (@runs) = @_;
	my %summary;

	for my $column (map { $_->[0] } @COLUMNS)
	{
		$summary{$column} = median(map { $_->{$column} } @runs);
	}
	return { %summary, name => $runs[0]{name}, elections => sum(map { $_->{elections} } @runs) };
}

# Report a figure of a workload beside its bound, and fail if it is missed.
sub requires
{
	my ($workload, $what, $value, $operator, $bound) = @_;
	my $holds = cmp_ok($value, $operator, $bound, "$workload->{title}: $what");

	report('  %-42s%-22s%8.2f %-2s%7.2f  %s', $workload->{title}, $what, $value, $operator, $bound,
		$holds ? 'holds' : 'MISSED');
	return;
}

# Draw a bar chart for each of the first six columns.  A workload has a title and its summaries.
sub plot
{
	my (@workloads) = @_;
	my @names = map { $_->{name} } @{ $workloads[0]{summaries} };
	my $script = <<'GNUPLOT';
set terminal svg size 1100,860 font 'sans,12' background 'white'
set multiplot layout 3,2
set style data histograms
set style fill solid
set key top center horizontal
set offsets -0.4, -0.4, graph 0.15, 0
set yrange [0:]
set grid ytics
set xtics scale 0
GNUPLOT

	for my $column (@COLUMNS[ 0 .. 5 ])
	{
		my ($field, $title) = @$column;

		next if $workloads[0]{summaries}[0]{$field} eq 'NaN';
		$script .= "set title '$title'\n\$data << END\nworkload @names\n";
		for my $workload (@workloads)
		{
			$script .= sprintf qq{"%s" %s\n}, $workload->{title} =~ s/,\s/\\n/rx, join q{ },
			  map { $_->{$field} } @{ $workload->{summaries} };
		}
		$script .= "END\nplot for [i=0:$#names] \$data using i+2:xtic(1) title columnheader\n";
	}
	IPC::Run::run(['gnuplot'], '<', \"${script}unset multiplot\n", '>', "$ENV{BENCH_RESULT}.svg")
	  or croak 'gnuplot failed';
	return;
}

1;
