# The cases of bench/production.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::Bin/perl";

use Carp;
use Cost qw(cost growth);
use List::Util qw(max min);
use Measure qw(report observe measure median table summarize plot requires);
use PostgreSQL::Test::Utils;
use Repair qw(check_cost repair_cost);
use SqlPath qw(sql_path);
use Systems qw(slow_down start_systems start_program postmaster processes only_on time_crash
  time_join add_store_server call);
use Tenants qw(drill);
use Test::More;

my $rounds = $ENV{ROUNDS} // 5;
my $slice = $ENV{SLICE} // 3;
my ($cluster, $store, @systems);

# The delay of each direction of a link, and of a flush, in milliseconds.
my %DELAYS = (zones => [ 1, 2 ], regions => [ 10, 5 ]);

sub load_command
{
	my ($system, @arguments) = @_;

	return (
		'load', "-duration=${slice}s",
		-tls => $cluster->file(''),
		-endpoints => join(',', @{ $system->{urls} }), @arguments);
}

sub load
{
	my ($system, @arguments) = @_;

	return measure($system, load_command($system, @arguments));
}

# kine has no transactions of several keys.
sub fill
{
	my ($system, @arguments) = @_;
	my $run = load($system, @arguments, $system->{name} eq 'kine' ? 'create' : qw(-clients=3 fill));

	report('%-5s filled in %.1f s with values of %d bytes, %d elections: %s',
		@$run{qw(name seconds bytes elections)}, "@arguments");
	return;
}

# A server that has run for a while recycles WAL files instead of creating them.
sub create_wal_files
{
	my $switches = 'SELECT txid_current(); SELECT pg_switch_wal();' x ($ENV{WAL_FILES} // 64);

	for my $node (map { @{ $_->{nodes} } } @systems)
	{
		$node->safe_psql('postgres', ($node->name =~ /standby/x ? '' : $switches) . 'CHECKPOINT');
	}
	return;
}

# Measure the systems in alternating rounds, every other one in reverse order.  Report every run,
# and return the medians and ratios.
sub compare
{
	my ($title, @arguments) = @_;
	my (%runs, %medians, @ratios);

	table($title);
	for my $system (map { $_ % 2 ? @systems : reverse @systems } 1 .. $rounds)
	{
		push @{ $runs{ $system->{name} } }, my $run = load($system, @arguments);
		table(undef, $run);
	}
	for my $other (grep { $_ ne 'store' } sort keys %runs)
	{
		my @all = map { $runs{store}[$_]{rate} / $runs{$other}[$_]{rate} } 0 .. $rounds - 1;

		$medians{$other} = median(@all);
		push @ratios, sprintf '  store / %s: median %.2f, from %.2f to %.2f',
		  $other, $medians{$other}, min(@all), max(@all);
	}
	return {
		title => $title,
		ratios => \@ratios,
		medians => \%medians,
		summaries => [ map { summarize(@{ $runs{ $_->{name} } }) } @systems ]
	};
}

# The page sizes of kubectl, and of an API server's watch cache.
sub compare_lists
{
	my ($count) = @_;

	return map { compare("List during writes, pages of $_", "-count=$count", "-limit=$_", 'list') }
	  500, 10_000;
}

sub report_summary
{
	my (@workloads) = @_;

	report("\nSUMMARY: medians of %d rounds", $rounds);
	for my $workload (@workloads)
	{
		table($workload->{title}, @{ $workload->{summaries} });
		report('%s', $_) for @{ $workload->{ratios} };
	}
	report('');
	return;
}

sub kubernetes
{
	my $count = $ENV{OBJECTS} // 20_000;
	my @leases = ('-kind=leases', '-count=' . int($count / 4));

	fill($_, "-count=$count") for @systems;
	fill($_, @leases) for @systems;
	create_wal_files();
	my @lists = compare_lists($count);
	my @requests = (
		compare('Pod updates, 1 client', "-count=$count", qw(-clients=1 update)),
		compare('Pod updates, 8 clients', "-count=$count", qw(-clients=8 update)),
		compare('Pod updates, 64 clients', "-count=$count", 'update'),
		compare('Lease updates, 64 clients', @leases, 'update'),
		compare('Pod reads, 64 clients', "-count=$count", 'read'));

	report_summary(@requests, @lists);
	plot(@requests);
	return;
}

# No durable write takes less than a round trip and a flush.
sub report_latency
{
	my (@workloads) = @_;
	my ($link, $flush) = @{ $DELAYS{ $ENV{BENCH_CASE} } };
	my $limit = 2 * $link + $flush;

	report_summary(@workloads);
	report("Median latency as a multiple of the limit, %d ms\n%-44s" . '%9s' x @systems,
		$limit, '', map { $_->{name} } @systems);
	report('  %-42s' . '%9.2f' x @systems, $_->{title},
		map { $_->{p50} / $limit } @{ $_->{summaries} })
	  for @workloads;
	report("\nRequired");
	return;
}

sub compare_requests
{
	my $count = '-count=' . ($ENV{OBJECTS} // 2000);

	for my $kind (qw(pods leases))
	{
		fill($_, $count, "-kind=$kind") for @systems;
	}
	create_wal_files();
	return (
		(map { compare("Pod updates, clients: $_", $count, "-clients=$_", 'update') } 1, 8, 64),
		compare('Lease updates, 200 per second', $count, qw(-kind=leases -rate=200 update)),
		compare('Pod reads during writes, clients: 1', $count, qw(-clients=1 busy-read)));
}

sub loopback
{
	report_summary(compare_requests());
	return;
}

sub plain
{
	my @leases = qw(-kind=leases -count=20000);

	fill($_, @leases) for @systems;
	create_wal_files();
	@systems = map { only_on('leader', $_) } @systems;
	report_summary(map { compare("Puts, clients: $_", @leases, "-clients=$_", 'put') } 1, 8, 64);
	return;
}

sub zones
{
	my @workloads = compare_requests();
	my @ratios = (1.15, 1.25, 1.3);
	my $steady = $workloads[3];
	my ($etcd, $ours) = @{ $steady->{summaries} }[ 0, -1 ];

	report_latency(@workloads);
	plot(@workloads);
	return if $etcd->{name} ne 'etcd';
	requires($workloads[$_], 'throughput / etcd', $workloads[$_]{medians}{etcd}, '>=', $ratios[$_])
	  for 0 .. $#ratios;
	requires($steady, "$_ below etcd's", $ours->{$_}, '<', $etcd->{$_}) for qw(p50 p99);
	return;
}

sub regions
{
	my @leases = ('-kind=leases', '-count=' . ($ENV{OBJECTS} // 2000));
	my @whole = @systems;
	my @workloads;

	fill($_, @leases) for @systems;
	create_wal_files();
	for my $role (qw(leader follower))
	{
		@systems = map { only_on($role, $_) } @whole;
		push @workloads,
		  compare("Lease updates, $role, alone", @leases, qw(-clients=1 update)),
		  compare("Lease updates, $role, 200 per second", @leases, qw(-rate=200 update));
	}
	report_latency(@workloads);
	requires($_, 'p50 ms', $_->{summaries}[-1]{p50}, '<=', $_->{title} =~ /alone/x ? 32 : 40)
	  for @workloads;
	return;
}

sub transaction
{
	my $interval = 6 * ($ENV{MINUTES} // 10);
	my @leases = qw(-kind=leases -count=128);
	my @sessions =
	  map { $_->background_psql('postgres', timeout => $ENV{TEST_TIME_LIMIT}) } $cluster->nodes;
	my $query = $ENV{QUERY} // 'SELECT 1';
	my $run;

	fill($store, @leases);
	create_wal_files();
	my $before = summarize(map { load($store, @leases, 'update') } 1 .. $rounds);

	table("Lease updates, 64 clients, with an open transaction on each member: $query",
		{ %$before, name => 'before' });
	$_->query_safe("BEGIN ISOLATION LEVEL REPEATABLE READ; $query") for @sessions;
	for my $i (1 .. 10)
	{
		$run = load($store, @leases, "-duration=${interval}s", 'update');
		table(undef, { %$run, name => $i * $interval . ' s' });
	}
	report("\nlast interval / before: %.2f", $run->{rate} / $before->{rate});
	report('size of store.keys, and health: %s',
		$_->query_safe(q{SELECT pg_size_pretty(pg_total_relation_size('store.keys')), *
			FROM store.health()})) for @sessions;
	$_->quit for @sessions;
	return;
}

sub time_command
{
	my ($title, @arguments) = @_;
	my (undef, $seconds, $memory) = observe(@arguments);

	report('%-16s%6.1f s, peak %d MB', $title, $seconds, $memory);
	return $seconds;
}

sub snapshot
{
	my ($system, $count) = @_;
	my $file = $cluster->file("$system->{name}.snapshot");
	my $seconds;

	time_command("$system->{name} save", [ processes($system) ], 'etcdctl',
		"--endpoints=$system->{urls}[0]", $cluster->tls_arguments, qw(snapshot save), $file);
	if ($system == $store)
	{
		my $node = add_store_server('restored');

		$seconds = time_command('store restore', [ postmaster($node) ], 'psql',
			$node->connstr('postgres'), -c => "SELECT store.restore_snapshot('$file')");
		is($node->safe_psql('postgres', 'SELECT count(*) FROM store.objects'),
			$count, 'all Pods are restored');
		$node->stop('immediate');
		$node->clean_node;
	}
	else
	{
		$seconds = time_command('etcd restore', [], qw(etcdutl snapshot restore), $file,
			"--data-dir=$file.d");
	}
	system_or_bail(qw(rm -rf), $file, "$file.d");
	return { name => $system->{name}, restore => $seconds };
}

sub join_member
{
	my ($system, $count) = @_;
	my $writer = start_program(load_command($system, "-count=$count", qw(-duration=1h trickle)));

	report('%-16s%6.1f s', "$system->{name} join", time_join($system));
	ok($writer->{run}->pumpable, "no write fails while a member joins $system->{name}");
	$writer->{run}->kill_kill;
	return;
}

# At full size, these also make etcd compact its log, as in a cluster that has run a while.
sub update_some
{
	my ($system, $count) = @_;

	observe([], load_command($system, "-count=$count", '-operations=' . int($count / 20),
		qw(-any-revision update)));
	return;
}

# The rounds meet the store at different points between two checkpoints.
sub crashes
{
	my ($count) = @_;
	my %seconds;

	for my $system (map { $_ % 2 ? @systems : reverse @systems } 1 .. $rounds)
	{
		update_some($system, $count);
		push @{ $seconds{ $system->{name} } }, my $restart = time_crash($system);
		report('%-16s%6.1f s', "$system->{name} crash", $restart);
	}
	requires_near_etcd('After a crash, median', restart => 1.5,
		map { { name => $_->{name}, restart => median(@{ $seconds{ $_->{name} } }) } } @systems);
	return;
}

sub large
{
	my $count = $ENV{OBJECTS} // 200_000;
	my %wanted = map { $_ => 1 } split q{ }, $ENV{BENCH_STEPS};

	fill($_, "-count=$count") for @systems;
	if ($wanted{crash})
	{
		crashes($count);
	}
	else
	{
		update_some($_, $count) for @systems;
	}
	$rounds = $ENV{ROUNDS} // 3;
	report_summary(compare_lists($count)) if $wanted{list};
	requires_near_etcd('Snapshot', restore => 1.5, map { snapshot($_, $count) } @systems)
	  if $wanted{snapshot};
	join_member($_, $count) for $wanted{join} ? @systems : ();
	return;
}

# Grow the store to a number of Pods, and return its figures by title.
sub grow
{
	my ($from, $count, $pages) = @_;
	my ($node) = $cluster->nodes;

	fill($store, "-first=$from", "-count=$count");

	# Otherwise the fill's deferred work would run during the measurements.
	$node->safe_psql('postgres', 'VACUUM (ANALYZE) store.keys; CHECKPOINT');
	my @updates = map { load($store, "-count=$count", qw(-any-revision update)) } 1 .. $rounds;
	my $update = summarize(@updates);
	my $list = load($store, "-count=$count", "-pages=$pages", 'list');
	my ($keys, $database, $wal) = split /[|]/x, $node->safe_psql('postgres', <<'SQL');
SELECT pg_total_relation_size('store.keys'), pg_database_size('postgres'), sum(size)
FROM pg_ls_waldir()
SQL

	return {
		'update: per second' => $update->{rate},
		'update: p99 ms' => $update->{p99},
		'update: CPU us' => $update->{cpu},
		'update: disk bytes' => $update->{written},
		'page: first, with count, ms' => $list->{first},
		'page: later ones, mean ms' => $list->{later},
		'private MB: all processes' => $list->{private},
		'private MB: largest process' => max(map { $_->{memory} } @updates, $list),
		'disk MB: store.keys' => $keys / 2**20,
		'disk MB: database' => $database / 2**20,
		'disk MB: WAL' => $wal / 2**20
	};
}

sub scale
{
	my $count = $ENV{OBJECTS} // 2_000_000;
	my $tenth = int($count / 10);
	my ($small, $large) = map { grow(@$_, int($tenth / 500)) } [ 0, $tenth ], [ $tenth, $count ];

	report("\n%-28s%12d%12d%8s", 'Pods on one member', $tenth, $count, 'ratio');
	report('%-28s%12.1f%12.1f%8.2f', $_, $small->{$_}, $large->{$_},
		$large->{$_} / ($small->{$_} || 'NaN'))
	  for sort keys %$small;
	return;
}

sub leases
{
	my $through_follower = { %$store, urls => [ $store->{urls}[0] ] };
	my ($kept, $granted) = map { $ENV{OBJECTS} // $_ } 20_000, 100_000;
	my $run = load($through_follower, "-count=$kept", qw(-ttl=15 -duration=2m keepalive));

	report('%d leases of 15 s kept alive for %d s: %d lost, peak %d MB, %d elections',
		$kept, @$run{qw(seconds lost memory elections)});
	is($run->{lost}, 0, 'no lease is lost');
	report('%d leases granted to one role: %.1f s',
		$granted, load($through_follower, "-count=$granted", qw(-ttl=3600 grant))->{seconds});
	return;
}

# etcd's figure comes first.
sub requires_near_etcd
{
	my ($title, $what, $factor, @runs) = @_;

	requires({ title => $title }, "$what / etcd", $runs[-1]{$what} / $runs[0]{$what},
		'<=', $factor)
	  if $runs[0]{name} eq 'etcd';
	return;
}

sub delete_beside
{
	my ($system, $workload, $kind, $count) = @_;
	my @lease = $workload eq 'revoke' ? '-ttl=3600' : ();

	fill($system, "-kind=$kind", "-count=$count", @lease);
	my $run = load($system, "-kind=$kind", $workload);

	report("%-5s %s: %.1f s, peak %d MB, %d elections; "
		  . "a neighbor's slowest write %.2f s, event %.2f s, %d failed", $system->{name},
		  $workload,
		  @$run{qw(seconds memory elections write event failures)});
	return $run;
}

sub deletion
{
	my $count = $ENV{OBJECTS} // 1_000_000;
	my @pods = $ENV{BENCH_CASE} eq 'delete' ? [ delete => pods => int($count * 0.06) ] : ();

	for my $case (@pods, [ $ENV{BENCH_CASE}, blobs => $count ])
	{
		requires_near_etcd("@$case", write => 2, map { delete_beside($_, @$case) } @systems);
	}
	return;
}

sub resume
{
	my $start = { key => EtcdCluster::b64('/start') };
	my %revision = map { $_->{name} => call($_->{urls}[0], 'kv/put',
		$start)->{header}{revision} } @systems;
	my %seconds;

	fill($_, '-kind=leases', '-count=' . ($ENV{OBJECTS} // 200_000)) for @systems;
	for my $system ((@systems) x $rounds)
	{
		my $run = load($system, '-kind=blobs', "-from-revision=$revision{$system->{name}}",
			'resume');

		push @{ $seconds{ $system->{name} } }, $run->{event};
		report("%-5s a neighbor's first event after %.3f s, all 300 watchers after %.3f s",
			@$run{qw(name event seconds)});
	}
	requires_near_etcd('behind 300 stale watchers', event => 2,
		map { { name => $_->{name}, event => median(@{ $seconds{ $_->{name} } }) } } @systems);
	return;
}

sub damage
{
	my $count = $ENV{OBJECTS} // 200_000;
	my @update = ("-count=$count", qw(-any-revision update));

	$rounds = $ENV{ROUNDS} // 3;
	$slice = $ENV{SLICE} // 30;
	fill($store, "-count=$count");
	my ($time, $memory) = repair_cost($cluster, $store, $rounds);
	cmp_ok($time, '<=', 1.5, 'a repair takes at most 1.5 times as long as adding a member');
	cmp_ok($memory, '<=', 1.5, 'and at most 1.5 times the memory');

	$cluster->wait_ready($_) for @{ $store->{nodes} };
	my $rate = sub { return load($store, @update)->{rate} };
	cmp_ok(check_cost($store, $rounds, $rate), '<', 0.03, 'the check costs less than 3%');
	return;
}

# The function, the number of members, and the systems to compare with.
my %cases = (
	zones => [ \&zones, 3, qw(etcd kine) ],
	regions => [ \&regions, 3, qw(etcd kine) ],
	loopback => [ \&loopback, 3, qw(etcd kine) ],
	plain => [ \&plain, 3, 'etcd' ],
	sql => [ sub { create_wal_files(); sql_path($cluster, @systems) }, 3, 'plain' ],
	cost => [ sub { create_wal_files(); cost($cluster, @systems) }, 3, 'etcd' ],
	growth => [ sub { create_wal_files(); growth($cluster, $store) }, 3 ],
	kubernetes => [ \&kubernetes, 3, qw(etcd kine) ],
	transaction => [ \&transaction, 3 ],
	large => [ \&large, 3, 'etcd' ],
	damage => [ \&damage, 3 ],
	scale => [ \&scale, 1 ],
	leases => [ \&leases, 3 ],
	delete => [ \&deletion, 3, 'etcd' ],
	revoke => [ \&deletion, 3, 'etcd' ],
	resume => [ \&resume, 3, 'etcd' ],
	tenants => [ sub { create_wal_files(); drill($cluster, @systems) }, 3, 'etcd' ]);
my ($case, @setup) = @{ $cases{ $ENV{BENCH_CASE} } // croak "unknown case $ENV{BENCH_CASE}" };

slow_down(@{ $DELAYS{ $ENV{BENCH_CASE} } }) if $DELAYS{ $ENV{BENCH_CASE} };
($cluster, @systems) = start_systems(@setup);
$store = $systems[-1];
$case->();

my @nodes = @{ $store->{nodes} };
is($nodes[0]->safe_psql('postgres', 'SELECT count(*) FROM store.verify() WHERE agrees'),
	scalar @nodes, 'all members agree')
  if @nodes > 1;
isnt($nodes[0]->safe_psql('postgres', 'SELECT status FROM store.health()'),
	'CRITICAL', 'the store still serves');
done_testing();
