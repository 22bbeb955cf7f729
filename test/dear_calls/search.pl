# Looks for calls that are dear to others: a client without admin rights shall not
# delay another client's write by more than a second, nor take more than 64 MB in
# any worker, with any single call.
#
# Calls are made by a grammar (Calls.pm) and changed at random; of each family those
# that cost most are kept and changed further.  What a call costs is
#
#	the processor time of the store's workers, which tells most and varies least,
#	the longest time that another client's write took meanwhile,
#	the most private memory that a worker had.
#
# In the end the dearest of each family is run again, by itself, with new workers;
# only what it costs then is judged, and written to the result file with its SQL.
#
# With DEAR_STEPS=1 it shows what each call costs that it makes.
#
# "make dear-calls" sets DEAR_SECONDS, DEAR_NODES and DEAR_COMMIT.  The
# seed decides what is tried, as far as equal calls cost about the same.

use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin;

use Calls qw(seeds random_case mutate size statements family);
use IPC::Run;
use List::Util qw(max min sum0 uniq);
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;
use Time::HiRes qw(time);

my $MAX_DELAY_S = 1;
my $MAX_MEMORY_MB = 64;

my $seconds = $ENV{DEAR_SECONDS} || 60;
my $seed = seed();
my $n_nodes = $ENV{DEAR_NODES} || 1;

# A statement that takes longer than this is a find, whatever else it costs.
my $TIMEOUT_S = 20;

# What goes on behind a call is watched for so long at most.
my $CALM_S = 5;

# Larger texts are refused before they reach the log.
my $MAX_SIZE = 6_000_000;

# Kept of each family.
my $N_BEST = 4;

# A worker that keeps more private memory than this is replaced before the next case.
my $MAX_IDLE_MB = 32;

my $cluster = StoreCluster->new(nodes => $n_nodes, conf => <<"EOC");
store.request_timeout = '${TIMEOUT_S}s'
store.history_size = '256MB'
EOC
my @nodes = $cluster->nodes;
my $leader = $cluster->wait_for_leader;
$_->safe_psql('postgres', q{
	CREATE ROLE writer LOGIN;
	ALTER ROLE writer SET statement_timeout = '20s';
	ALTER ROLE writer SET store.read_consistency = local;
	SELECT store.grant_write('writer', '', 'Pod');
	SELECT store.grant_write('writer', api_group)
	FROM unnest('{example.com,schema.store,apiextensions.k8s.io,coordination.k8s.io}'::text[])
		AS api_group;
	SELECT store.grant_keys('writer', 'write')}) for @nodes;

# Messages of etcd's API, written by the parts that Calls.pm names.  A length has three bytes
# whatever it is.
$leader->safe_psql('postgres', q{
	CREATE FUNCTION varint(n bigint) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
		SELECT set_byte(set_byte(set_byte('\x808000', 0, (n % 128 + 128)::int),
			1, (n / 128 % 128 + 128)::int), 2, (n / 16384)::int)
	$$;
	CREATE FUNCTION number(field int, n bigint) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
		SELECT varint(field * 8) || varint(n)
	$$;
	CREATE FUNCTION field(field int, value bytea) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
		SELECT varint(field * 8 + 2) || varint(length(value)) || value
	$$;
	CREATE FUNCTION field(field int, value text) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
		SELECT field(field, convert_to(value, 'UTF8'))
	$$;
	-- bytes that do not compress well, others for each i
	CREATE FUNCTION noise(i bigint, n int) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
		SELECT CASE WHEN n <= 32 THEN convert_to(left(md5(i::text), n), 'UTF8') ELSE
			(SELECT substr(string_agg(sha512(int8send(i * 100000 + part)), ''), 1, n)
			FROM generate_series(0, n / 64) part) END
	$$;
	CREATE FUNCTION call_keys(method text, VARIADIC requests bytea[]) RETURNS void
	LANGUAGE plpgsql AS $$
	DECLARE
		answer bytea;
	BEGIN
		FOR answer IN SELECT store_internal.etcd_calls(
			array_fill(method, ARRAY[cardinality(requests)]), requests,
			array_fill(NULL::text, ARRAY[cardinality(requests)]))
		LOOP
			IF get_byte(answer, 0) NOT IN (0, 254) THEN
				RAISE '%', convert_from(substr(answer, 2), 'UTF8');
			END IF;
		END LOOP;
	END
	$$;
	-- Leave nothing of the writer's but a lease.
	CREATE FUNCTION clean() RETURNS void LANGUAGE plpgsql AS $$
	BEGIN
		-- what is known of a kind comes first: by it the changes below could be refused
		PERFORM store.delete(kind, name, api_version => concat_ws('/', api_group, version))
		FROM store.resources WHERE api_group IN ('apiextensions.k8s.io', 'schema.store');
		PERFORM store.patch(kind, name, '{"metadata": {"finalizers": null}}', namespace,
			concat_ws('/', nullif(api_group, ''), version))
		FROM store.resources
		WHERE kind <> 'ConfigMap' AND object #> '{metadata,finalizers}' IS NOT NULL;
		PERFORM store.delete(kind, name, namespace, concat_ws('/', nullif(api_group, ''), version))
		FROM store.resources WHERE kind <> 'ConfigMap' AND pg_column_size(object) > 10000;
		PERFORM store.txn('[]', jsonb_agg(jsonb_build_object('delete', jsonb_build_object(
			'apiVersion', concat_ws('/', nullif(api_group, ''), version), 'kind', kind,
			'name', name, 'namespace', namespace))))
		FROM (SELECT *, row_number() OVER () / 500 AS part FROM store.resources
			WHERE kind <> 'ConfigMap') AS numbered
		GROUP BY part;
		PERFORM call_keys('KV/DeleteRange',
			field(1, keys[1]) || field(2, keys[cardinality(keys)] || '\\x00'))
		FROM (SELECT array_agg(key ORDER BY key) AS keys
			FROM (SELECT key, sum(length(value) + 1000) OVER (ORDER BY key) / 30000000 AS part
				FROM store.keys) AS numbered
			GROUP BY floor(part)) AS parts;
		PERFORM call_keys('Lease/LeaseRevoke', VARIADIC array_agg(number(1, id)))
		FROM store.leases HAVING count(*) > 0;
		PERFORM call_keys('Lease/LeaseGrant', number(1, 600) || number(2, 7));
	END
	$$});

# ---------------------------------------------------------------------------
# Another client, and one that listens
# ---------------------------------------------------------------------------

my $folder = $PostgreSQL::Test::Utils::tmp_check;

# A psql that never comes to an end of these lines.
sub start_client
{
	my ($name, @lines) = @_;

	append_to_file("$folder/$name.sql", join("\n", @lines, ''));
	return IPC::Run::start(
		[ 'psql', '-XAtq', '-d', $leader->connstr('postgres'), '-f', "$folder/$name.sql" ],
		'<', '/dev/null', '>', "$folder/$name.out", '2>', "$folder/$name.errors");
}

my $NAP_S = 0.01;
my $WRITE = q{SELECT extract(epoch FROM clock_timestamp()) FROM store.put(jsonb_build_object(}
  . q{'apiVersion', 'v1', 'kind', 'ConfigMap',}
  . q{ 'metadata', '{"name": "other", "namespace": "other"}'::jsonb,}
  . q{ 'data', jsonb_build_object('now', clock_timestamp())))};
my @clients = (
	# an error ends \watch; then the next one goes on
	start_client('writer', ("$WRITE \\watch $NAP_S") x 1000),
	start_client('listener',
		(map { qq{LISTEN "store$_";} } map { ($_, "$_/key") } '', '.Pod', '.Pod.default'),
		'\o /dev/null', 'SELECT 1 \watch 0.1'));
open(my $written, '<', "$folder/writer.out") or die "writer.out: $!";

# When its writes ended, of those that were not read yet.
sub read_writes
{
	seek($written, 0, 1);
	return map { /^(\d+\.\d+)$/ } <$written>;
}

# ---------------------------------------------------------------------------
# What a call costs
# ---------------------------------------------------------------------------

sub workers
{
	my @workers;

	for my $node (@nodes)
	{
		my $rows = $node->safe_psql('postgres', q{
			SELECT split_part(backend_type, ' ', 2), pid FROM pg_stat_activity
			WHERE backend_type ~ '^store (raft|apply|notify) worker' ORDER BY 1});

		push @workers, map { { node => $node, name => $_->[0], pid => $_->[1] } }
		  map { [ split /\|/ ] } split /\n/, $rows;
	}
	return @workers;
}

my $n_workers = () = workers();

# Empty if the process is gone.
sub read_process
{
	my ($worker, $name) = @_;

	open(my $file, '<', "/proc/$worker->{pid}/$name") or return '';
	return join('', <$file>);
}

# Private memory now and at the most, in MB.  Shared pages stay mapped once they were
# touched, so what the peak has above them is private.
sub memory
{
	my %kb = ((map { $_ => 0 } qw(VmHWM RssAnon RssFile RssShmem)),
		read_process($_[0], 'status') =~ /^(VmHWM|Rss\w+):\s+(\d+) kB$/mg);

	return ($kb{RssAnon} / 1024, ($kb{VmHWM} - $kb{RssFile} - $kb{RssShmem}) / 1024);
}

# Time that the workers had a processor, in seconds.
sub processor_time
{
	return sum0(map { read_process($_, 'schedstat') =~ /^(\d+)/ } @_) / 1e9;
}

# Until all that follows from a call has happened: it was applied, who listens was told.
sub settle
{
	my $deadline = time() + $TIMEOUT_S;

	for my $node (@nodes)
	{
		until (($node->psql('postgres', q{
			SELECT store.barrier() > 0 AND backlog < 100 FROM store.stat_watch}))[1] eq 't')
		{
			return 0 if time() > $deadline;
		}
	}
	return 1;
}

# Until nothing goes any more: much can have expired, or be garbage after a deletion.
sub wait_for_calm
{
	my $deadline = time() + $CALM_S;
	my @seen = ('') x 2;

	StoreCluster::poll('calm', sub {
		push @seen, $leader->safe_psql('postgres', q{
			SELECT (SELECT count(*) FROM store.resources), (SELECT count(*) FROM store.leases)});
		shift @seen;
		return uniq(@seen) == 1 || time() > $deadline;
	});
	return;
}

# The longest time that a write of the other client took until now, since $last; and
# when the newest one ended.
sub longest_write
{
	my ($last) = @_;
	my $now = time();
	my $longest = 0;

	StoreCluster::poll('the other client', sub {
		for my $time (read_writes())
		{
			$longest = max($longest, $time - $last - $NAP_S);
			$last = $time;
		}
		return $last > $now;
	});
	return ($longest, $last);
}

# Let the role make a call; returns what it cost.
sub measure
{
	my ($sql) = @_;
	my @workers = workers();
	my (undef, $last) = longest_write(time());
	my $processor_time = processor_time(@workers);
	my %cost = (memory => 0);

	append_to_file("/proc/$_->{pid}/clear_refs", 5) for @workers;    # VmHWM begins anew
	my (undef, undef, $errors) =
	  $leader->psql('postgres', $sql, extra_params => [ '-U', 'writer' ]);
	if (!settle())
	{
		diag("the store does not come back after this call: $sql");
		BAIL_OUT('the store does not come back');
	}
	wait_for_calm();
	$cost{processor} = processor_time(@workers) - $processor_time;
	($cost{delay}) = longest_write($last);
	for my $worker (@workers)
	{
		my (undef, $peak) = memory($worker);

		@cost{qw(memory worker)} = ($peak, $worker->{name}) if $peak > $cost{memory};
	}
	($cost{error}) = $errors =~ /ERROR:  (.*)/;
	return \%cost;
}

sub cost
{
	my ($cost) = @_;

	return $cost->{processor} + $cost->{delay} + $cost->{memory} / $MAX_MEMORY_MB;
}

# Let those begin anew that keep more memory than this.
sub replace_workers
{
	my ($mb) = @_;

	for my $worker (grep { (memory($_))[0] > $mb } workers())
	{
		$worker->{node}->safe_psql('postgres',
			"SELECT pg_terminate_backend($worker->{pid}, 10000)");
	}
	StoreCluster::poll('new workers', sub { workers() == $n_workers });
	$cluster->wait_all_writable;
	return;
}

sub cost_words
{
	my ($cost) = @_;

	return sprintf('processor %.3f s, delay %.3f s, %.0f MB in the %s worker%s',
		@$cost{qw(processor delay memory worker)}, $cost->{error} ? " ($cost->{error})" : '');
}

# Run a case with nothing left of others.  Returns its dearest call, with what led to it.
sub run_case
{
	my ($case) = @_;
	my @statements = statements($case);
	my (@costs, $dearest);

	my (undef, undef, $errors) = $leader->psql('postgres', 'SELECT clean()');
	note("something is left: $errors") if $errors =~ /ERROR/;
	for my $sql (@statements)
	{
		push @costs, measure($sql);
		note('    ' . cost_words($costs[-1]) . ": $sql") if $ENV{DEAR_STEPS};
	}
	($dearest) = sort { cost($costs[$b]) <=> cost($costs[$a]) } 0 .. $#costs;
	return {
		%{ $costs[$dearest] },
		case => [ @$case[ 0 .. $dearest ] ],
		family => family($case->[$dearest]),
		sql => [ @statements[ 0 .. $dearest ] ]
	};
}

sub show
{
	my ($find) = @_;

	return "$find->{family}: " . cost_words($find);
}

# ---------------------------------------------------------------------------
# The search
# ---------------------------------------------------------------------------

my %best;    # of each family, the dearest first
my $start = time();
my $n_cases = 0;
my @first = seeds();

# a sixth of the time is for running the dearest ones again
while (time() - $start < $seconds * 5 / 6)
{
	my @kept = map { @{ $best{$_} } } sort keys %best;
	my $case = shift(@first)
	  // (rand() < 0.2 ? random_case() : mutate($kept[ rand @kept ]{case}));

	next if size($case) > $MAX_SIZE;
	my $found = run_case($case);
	my $family = $best{ $found->{family} } //= [];

	$n_cases++;
	note("$n_cases: " . show($found)) if !@$family || cost($found) > cost($family->[0]);
	@$family = sort { cost($b) <=> cost($a) } @$family, $found;
	splice @$family, $N_BEST if @$family > $N_BEST;
	replace_workers($MAX_IDLE_MB);
}

# ---------------------------------------------------------------------------
# The dearest of each family, by themselves
# ---------------------------------------------------------------------------

my @report;

for my $found (sort { cost($b) <=> cost($a) } map { $_->[0] } values %best)
{
	my @again = map { replace_workers(0); run_case($found->{case}) } 1 .. 2;
	my %least = %{ $again[0] };

	for my $what (qw(processor delay memory))
	{
		$least{$what} = min(map { $_->{$what} } @again);
	}
	push @report, show(\%least), map { "    $_;" } @{ $least{sql} };
	cmp_ok($least{delay}, '<=', $MAX_DELAY_S, "$found->{family}: delay of another client's write");
	cmp_ok($least{memory}, '<=', $MAX_MEMORY_MB, "$found->{family}: MB in a worker");
}
is($leader->safe_psql('postgres', 'SELECT problem IS NULL FROM store.status'),
	't', 'nothing is wrong');

my $processors = slurp_file('/proc/cpuinfo');
my ($model) = $processors =~ /^model name\s*: (.*)/m;
my ($system) = slurp_file('/etc/os-release') =~ /^PRETTY_NAME="(.*)"/m;
my ($load) = split ' ', slurp_file('/proc/loadavg');
my $commit = $ENV{DEAR_COMMIT} || 'unknown';
my $result = "$PostgreSQL::Test::Utils::log_path/dear-calls.txt";

unlink $result;
append_to_file($result, join("\n",
	sprintf('make dear-calls MINUTES=%g SEED=%d NODES=%d', $seconds / 60, $seed, $n_nodes),
	"sources $commit; " . ($model // 'unknown processor') . ', '
	  . (() = $processors =~ /^processor/mg) . " cores, $system, PostgreSQL "
	  . $leader->safe_psql('postgres', 'SHOW server_version') . ", load $load",
	"$n_cases cases; the dearest call of each family, and what led to it, run again by itself:",
	'', @report, ''));
note("see $result");
$_->kill_kill for @clients;
$_->stop for @nodes;
done_testing();
