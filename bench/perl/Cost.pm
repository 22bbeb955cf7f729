# The cases "cost" and "growth" of bench/production: what an operator pays for.

package Cost;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use JSON::PP;
use List::Util qw(max sum);
use Measure qw(report observe read_proc requires device_bytes);
use PostgreSQL::Test::Utils;
use Systems qw(call family postmaster processes start_store);
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(cost growth);

my $IDLE_SECONDS = 20;

# PostgreSQL's background writer hibernates only after it has visited all buffers, in two minutes.
my $SETTLING_SECONDS = 150;
my $SLICE_SECONDS = 10;
my $MAX_SLICES = 100;

my ($cluster, $rate);

sub load
{
	my ($system, @arguments) = @_;
	my ($output) = observe([], 'load', -tls => $cluster->file(''),
		-endpoints => join(',', @{ $system->{urls} }), @arguments);

	return decode_json($output);
}

sub everywhere
{
	my ($system, $sql) = @_;

	return map { $_->safe_psql('postgres', $sql) } @{ $system->{nodes} };
}

# Return how often each process of a member has gone to sleep.
sub sleeps
{
	my ($node) = @_;

	return {
		map { $_ => (eval { slurp_file("/proc/$_/status") } // '') =~ /^voluntary\w+: \s+ (\d+)/mx }
		  family(postmaster($node))
	};
}

# Return the wakeups per second of each member, PostgreSQL's own processes included.
sub wakeups
{
	my (@nodes) = @_;
	my @rates;

	my @before = map { sleeps($_) } @nodes;
	sleep $IDLE_SECONDS;
	for my $i (0 .. $#nodes)
	{
		my $after = sleeps($nodes[$i]);

		push @rates, sum(map { $after->{$_} - ($before[$i]{$_} // 0) } keys %$after) / $IDLE_SECONDS;
	}
	return @rates;
}

sub report_wakeups
{
	my ($alone, $store, $idle_since) = @_;

	sleep max(0, $idle_since + $SETTLING_SECONDS - time);
	my ($own, @members) = wakeups($alone, @{ $store->{nodes} });

	requires({ title => 'Idle member, alone' }, 'wakeups per second', $own, '<=', 5);
	requires({ title => 'Idle ' . ($_ == $#members ? 'leader' : 'follower') },
		'wakeups per second', $members[$_], '<=', 50) for 0 .. $#members;
	return;
}

# Return the megabytes of a field of smaps_rollup, for all processes.
sub memory
{
	my ($system, $field) = @_;

	return sum(map { /^$field: \s+ (\d+)/mx } read_proc('smaps_rollup', processes($system))) / 1024;
}

sub checkpoints
{
	my ($system) = @_;

	return join ' ', everywhere($system, 'SELECT redo_lsn FROM pg_control_checkpoint()');
}

sub wal_position
{
	my ($system) = @_;

	return sum(0, everywhere($system, q{SELECT pg_current_wal_insert_lsn() - '0/0'}));
}

sub compact
{
	my ($system, $revision) = @_;

	call($system->{urls}[0], 'kv/compaction', { revision => $revision, physical => \1 });
	return;
}

sub revision
{
	my ($system) = @_;

	return call($system->{urls}[0], 'maintenance/status')->{header}{revision};
}

# Fill, list on every member as API servers do, and update until no page is as it was filled.
sub warm_up
{
	my ($system, $count) = @_;

	load($system, "-count=$count", qw(-clients=3 fill));
	report('%-8s %d Pods: %.0f MB after the fill', $system->{name}, $count, memory($system, 'Pss'));
	load({ urls => [$_] }, "-count=$count", qw(-limit=10000 list)) for @{ $system->{urls} };
	compact($system, revision($system));
	load($system, "-count=$count", "-operations=$count", qw(-any-revision update));
	return;
}

# Update at a steady rate until $is_over is true, and compact as an API server does.  A store
# begins and ends with a checkpoint, so that no write is deferred beyond the measurement.
sub update
{
	my ($system, $count, $is_over) = @_;
	my $revision = revision($system);
	my %run = (operations => 0, slices => 0);

	everywhere($system, 'CHECKPOINT');
	my ($bytes, $wal, $checkpoints) = (device_bytes(), wal_position($system), checkpoints($system));
	while (!$is_over->(\%run, $checkpoints) && $run{slices}++ < $MAX_SLICES)
	{
		$run{operations} += load($system, "-count=$count", "-rate=$rate",
			"-duration=${SLICE_SECONDS}s", qw(-any-revision update))->{operations};
		$run{wal} = wal_position($system) - $wal;
	}
	compact($system, $revision);
	everywhere($system, 'CHECKPOINT');
	@run{qw(disk pss private)} = ((device_bytes() - $bytes) / $run{operations} / 1000,
		memory($system, 'Pss'), memory($system, 'Pss_Anon'));
	report('%-8s %d Pods, %d updates at %d/s: %.1f kB of disk writes each%s; '
		  . '%.0f MB, of which %.0f are private', $system->{name}, $count, $run{operations}, $rate,
		$run{disk}, $run{wal} ? sprintf(' (WAL: %.1f)', $run{wal} / $run{operations} / 1000) : '',
		@run{qw(pss private)});
	return \%run;
}

# Update for one checkpoint cycle: until one more slice would start a checkpoint.
sub update_store
{
	my ($store, $count) = @_;
	my $distance = sum(everywhere($store,
		q{SELECT setting::bigint << 20 FROM pg_settings WHERE name = 'store.checkpoint_distance'}));

	return update($store, $count, sub {
		my ($run, $checkpoints) = @_;

		return $run->{slices} > 0 && (checkpoints($store) ne $checkpoints
			|| $run->{wal} * (1 + 1 / $run->{slices}) > $distance);
	});
}

sub delete_all
{
	my ($system, $count) = @_;
	my $seconds = load($system, 'drop')->{seconds};

	report('%-8s %d Pods deleted in %.2f s', $system->{name}, $count, $seconds);
	return $seconds;
}

sub cost
{
	($cluster, my @systems) = @_;
	my ($etcd, $store) = @systems[ 0, -1 ];
	my $count = $ENV{OBJECTS} // 50_000;

	$rate = $ENV{RATE} // 200;
	croak 'this case needs etcd' if $etcd->{name} ne 'etcd';
	my ($alone) = @{ start_store('alone', nodes => 1)->{nodes} };

	warm_up($store, $count);
	my $ours = update_store($store, $count);
	my $idle_since = time;
	warm_up($etcd, $count);
	my $theirs = update($etcd, $count, sub { $_[0]{slices} == $ours->{slices} });

	report_wakeups($alone, $store, $idle_since);
	$theirs->{seconds} = delete_all($etcd, $count);
	$ours->{seconds} = delete_all($store, $count);
	requires({ title => $_->[0] }, 'store / etcd', $ours->{ $_->[1] } / $theirs->{ $_->[1] },
		'<=', $_->[2])
	  for [ 'Disk writes', disk => 1.2 ], [ 'Memory', pss => 1.2 ], [ 'Deletion', seconds => 5 ];
	return;
}

sub growth
{
	($cluster, my $store) = @_;
	my $count = $ENV{OBJECTS} // 200_000;

	$rate = $ENV{RATE} // 500;
	for my $n ($count / 10, $count)
	{
		warm_up($store, $n);
		update_store($store, $n);
	}
	return;
}

1;
