# The example clients leave a member that is cut off, stalled or removed, and print every event
# exactly once.  store.watch() raises RS503 there, unless reads are local.
#
# With WATCH_SECONDS ("make watch-check"), faults are drawn by SEED for that long, and each
# client must be current within 10 s of a fault.

use strict;
use warnings;

use Carp;
use JSON::PP;
use List::Util qw(all any max shuffle);
use POSIX      qw(WNOHANG);
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;
use Time::HiRes qw(time);
use WireClient;

my $seconds = $ENV{WATCH_SECONDS};
seed();

my $cluster = StoreCluster->new(conf => "store.history_retention = '1d'\n");
my @nodes = $cluster->nodes;

sub sql { my ($node, $statement) = @_; return $node->safe_psql('postgres', $statement) }

sql($_, <<'SQL') for @nodes;
CREATE ROLE watcher LOGIN;
ALTER ROLE watcher SET store.request_timeout = '5s';
SELECT store.grant_read('watcher', '', 'ConfigMap', 'shop');
SQL

# ----------------------------------------------------------------------------
# Clients
# ----------------------------------------------------------------------------

my $start = sql($nodes[0], 'SELECT store.barrier()');
my $channel = sql($nodes[0], q{SELECT store.channel('', 'ConfigMap', 'shop')});
my $hosts = sprintf 'host=%s port=%s dbname=postgres user=watcher',
  join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes);
my %programs = (
	watch_c => [ 'build/watch_example', $hosts, qw(ConfigMap shop) ],
	watch_py => [ 'examples/watch.py', $hosts, qw(ConfigMap shop) ],
	listen_c => [
		'build/listen_example', $channel, $start,
		map { $_->connstr('postgres') . ' user=watcher' } @nodes
	],
	listen_py => [ 'examples/listen.py', $channel, $start, $hosts ]);
my @clients = (sort(keys %programs), 'watch_sql');
my %pids;

END { kill 'TERM', values %pids }

sub output_of { my ($client) = @_; return "$PostgreSQL::Test::Utils::log_path/510_$client" }

sub start_client
{
	my ($client, @command) = @_;

	append_to_file(output_of($client), '');
	$pids{$client} = fork // croak "could not fork: $!";
	return if $pids{$client};
	open(STDOUT, '>>', output_of($client))          or POSIX::_exit(1);
	open(STDERR, '>>', output_of($client) . '.err') or POSIX::_exit(1);
	exec @command                                   or POSIX::_exit(1);
}

# Return the events that a client has printed, each as "TYPE VERSION NAME".
sub events_of
{
	my ($client) = @_;
	my @lines = slurp_file(output_of($client)) =~ /^(.+)\n/mg;

	return map { join ' ', /"(?:type|resourceVersion)":"(\w+)"/g, /"name":"(\w+)"/ } @lines
	  if $client =~ /^listen/;
	return grep { !/^BOOKMARK/ } map { s/^(\d+)\|(\w+)\|/$2 $1 /r } @lines;
}

# psql stops at an error.  Start it again on the next member, as its user would.
sub tend_psql
{
	CORE::state $turn = 0;
	return if $pids{watch_sql} && !waitpid($pids{watch_sql}, WNOHANG);

	my @versions = $turn ? slurp_file(output_of('watch_sql')) =~ /^(\d+)\|/mg : ();
	start_client(
		'watch_sql', qw(psql -X -q -U watcher -v namespace=shop -f examples/watch.sql),
		'-v' => 'since=' . ($versions[-1] // $start),
		'-d' => $nodes[ $turn++ % @nodes ]->connstr('postgres'));
	return;
}

# Write up to 5 objects in a transaction, not all of them watched.  One in 20 is too large for
# a notification.  Return the revision if the write is known to have succeeded.
sub write_some
{
	my ($writer) = @_;
	CORE::state $serial = 0;
	my @operations;

	for my $name ((shuffle 'a' .. 'h')[ 0 .. rand 5 ])
	{
		my %key = (name => $name, namespace => @operations && rand() < 0.3 ? 'lab' : 'shop');
		my %type = (apiVersion => 'v1', kind => 'ConfigMap');
		my %data = (serial => 'n' . ++$serial, filler => rand() < 0.05 ? 'x' x 9000 : '');

		push @operations, @operations && rand() < 0.2
		  ? { delete => { %type, %key } }
		  : { put => { %type, metadata => \%key, data => \%data } };
	}
	my $answer = $writer->query(
		"SELECT resource_version FROM store.txn('[]', '" . encode_json(\@operations) . "')");
	croak $answer->{text} if ($answer->{sqlstate} // 'RS500') !~ /^RS50[03]$/;
	return $answer->{sqlstate} ? undef : $answer->{rows}[0][0];
}

sub all_have
{
	my ($revision) = @_;

	tend_psql();
	return all { any { /^\w+ $revision / } events_of($_) } @clients;
}

my $SESSIONS =
  q{FROM pg_stat_activity WHERE usename = 'watcher' AND query ~ 'store.(watch|listen)'};

# End the clients' sessions on other members, until all are on this one.
sub gather_on
{
	my ($node, $writer) = @_;

	return StoreCluster::poll(
		'the clients to gather',
		sub {
			tend_psql();
			write_some($writer) if $writer;
			sql($_, "SELECT pg_terminate_backend(pid) $SESSIONS") for $cluster->others($node);
			return sql($node, "SELECT count(*) $SESSIONS") == @clients;
		});
}

# ----------------------------------------------------------------------------
# Faults: each returns the code that ends it
# ----------------------------------------------------------------------------

# Replace text in a file by which members authenticate, and close their connections.
sub spoil
{
	my ($file, $from, $to, $sender, @receivers) = @_;
	my $intact = slurp_file($file);
	my $write = sub {
		truncate $file, 0 or croak "could not truncate $file: $!";
		append_to_file($file, shift);
		$_->reload for @receivers;
	};

	$write->($intact =~ s/$from/$to/r);
	for my $node (@receivers)
	{
		$node->poll_query_until('postgres', <<"SQL") or croak 'the members stay connected';
SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_activity
WHERE application_name LIKE 'store connection from $sender'
SQL
	}
	return sub { $write->($intact) };
}

sub cut_inbound
{
	my ($node) = @_;

	return spoil($node->data_dir . '/pg_hba.conf', 'scram-sha-256', 'reject', '%', $node);
}

# A follower still hears its leader then, so only a round trip shows the fault.
sub cut_outbound
{
	my ($node) = @_;

	return spoil($node->basedir . '/passfile',
		':peer:', ':peer:wrong', $node->name, $cluster->others($node));
}

my %faults = (
	'inbound partition' => \&cut_inbound,
	'outbound partition' => \&cut_outbound,
	'partition' => sub {
		my @ends = (cut_inbound(@_), cut_outbound(@_));
		return sub { $_->() for @ends };
	},
	'stalled apply worker' => sub {
		my $pid =
		  sql(shift, q{SELECT pid FROM pg_stat_activity WHERE backend_type ~ 'store apply'});
		kill 'STOP', $pid;
		return sub { kill 'CONT', $pid };
	},
	'removal' => sub {
		my ($node) = @_;
		my ($other) = $cluster->others($node);
		sql($other, "SELECT store.remove_member('" . $node->name . "')");
		return sub { sql($node, "SELECT store.rejoin('" . $cluster->address($other) . "')") };
	},
	'crash' => sub {
		my ($node) = @_;
		$cluster->kill9($node);
		return sub { $cluster->restart_killed($node) };
	});

sub check_refusals
{
	my ($node, $fault) = @_;
	my $session = WireClient->new($node, user => 'watcher');
	my $applied = $session->query('SELECT store.wait_for(0)')->{rows}[0][0];
	my @calls = map { "SELECT type FROM store.watch($_, kind => 'Pod')" } 0, $applied,
	  "$applied, timeout => '10 ms'";
	my @waits = map { "SELECT FROM store.watch($_, timeout => '1 h')" } $applied, $applied + 1e6;

	$session->query(q{SET store.request_timeout = '100ms'});
	is_deeply(
		[ map { $session->query($_)->{sqlstate} } @calls, @waits ],
		[ ('RS503') x (@calls + @waits) ],
		"$fault: store.watch() raises RS503");
	is($session->query("SELECT FROM store.watch($start, timeout => '1 s')")->{sqlstate},
		'RS503', "$fault: even if there are events to return")
	  if $fault eq 'removal';
	$session->query('SET store.read_consistency = local');
	is_deeply(
		[ map { $session->query($_)->{rows}[0][0] } @calls ],
		[ ('BOOKMARK') x @calls ],
		"$fault: unless reads are local");
	is(scalar(() = $session->query('LISTEN "store/bookmarks"')->{text} =~ /was removed/g),
		$fault eq 'removal' ? 1 : 0, "$fault: LISTEN warns only of a removal");
	$session->hang_up;
	return;
}

# Return the seconds from the fault until all clients have a later write.
sub survive
{
	my ($fault, $victim) = @_;
	my $writer = WireClient->new(($cluster->others($victim))[0]);
	my $revision;

	gather_on($victim, $writer);
	write_some($writer);
	my $began = time;
	my $end_fault = $faults{$fault}->($victim);
	my $is_current = StoreCluster::poll(
		"the clients to get past the $fault",
		sub {
			my $written = write_some($writer);
			$revision //= $written;
			return $revision && all_have($revision);
		});
	my $elapsed = time - $began;

	ok($is_current, sprintf '%s of %s: all clients are current after %.1f s',
		$fault, $victim->name, $elapsed);
	if ($is_current && $fault ne 'crash')
	{
		# A member that still receives changes keeps its clients until no more come.
		ok($victim->poll_query_until('postgres', "SELECT count(*) = 0 $SESSIONS"),
			"$fault: all clients leave");
		check_refusals($victim, $fault);
	}
	$end_fault->();
	croak 'a client is stuck' if !$is_current;
	$cluster->wait_all_writable;
	$writer->hang_up;
	return $elapsed;
}

start_client($_, @{ $programs{$_} }) for keys %programs;
gather_on($nodes[0]);
if ($seconds)
{
	my $end = time + $seconds;
	my @elapsed;

	while (time < $end)
	{
		push @elapsed, survive($_, $nodes[ rand @nodes ]) for shuffle sort keys %faults;
	}
	cmp_ok(max(@elapsed), '<=', 10,
		sprintf 'the slowest of %d failovers took %.1f s', scalar @elapsed, max(@elapsed));
}
else
{
	survive('partition', $cluster->wait_for_leader);
	survive($_, ($cluster->others($cluster->wait_for_leader))[0])
	  for 'outbound partition', 'stalled apply worker', 'removal';
	survive('crash', $_) for @nodes;
}

my $writer = WireClient->new($nodes[0]);
my $final = StoreCluster::poll('a last write', sub { write_some($writer) });
my @expected = split /\n/, sql($nodes[0], <<'SQL');
SELECT concat_ws(' ', type, resource_version, name) FROM store.events WHERE namespace = 'shop'
ORDER BY resource_version, ordinal
SQL

StoreCluster::poll('the last write to arrive',
	sub { all_have($final) && all { (events_of($_))[-1] eq $expected[-1] } @clients });
is_deeply([ events_of($_) ], \@expected, "$_ printed all ${\ scalar @expected} events once")
  for @clients;
$cluster->has_no_crashes('no process crashed');

done_testing();
