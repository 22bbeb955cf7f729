# Notifications cannot be forged, do not precede the rows of their transaction, and store.listen()
# resumes them without gaps or repetitions.

use strict;
use warnings;

use Guards qw(sql configure await disconnect);
use JSON::PP;
use KeyObjects;
use List::Util qw(any);
use StoreCluster;
use Test::More;
use WireClient;

my $node = StoreCluster->server('node',
	allows_streaming => 1, conf => "store.max_apply_delay = '1h'\n");
my $CHANNEL = 'store.ConfigMap.shop';
sql($node, <<'SQL');
CREATE EXTENSION store;
CREATE ROLE stranger LOGIN;
CREATE ROLE tenant LOGIN;
SELECT store.grant_read('tenant', NULL, 'ConfigMap', 'shop');
CREATE TABLE orders (name text);
SQL
KeyObjects::install($node);

sub put
{
	my (@names) = @_;
	my $puts = join ', ',
	  map { "jsonb_build_object('put', object('ConfigMap', 'shop', '$_'))" } @names;

	return sql($node, "SELECT resource_version FROM store.txn('[]', jsonb_build_array($puts))");
}

sub session { my ($role) = @_; return WireClient->new($node, user => $role) }
sub listen_after { my ($name, $after) = @_; return "CALL store.listen('$name', '$after')" }
sub names { my (@payloads) = @_; return join ' ', map { decode_json($_)->{key}{name} } @payloads }

sub events
{
	my ($answer) = @_;

	return map { $_->[1] } grep { $_->[0] ne 'store/bookmarks' } @{ $answer->{heard} };
}

# Return the payloads of the events up to that of a new object.
sub drain
{
	my ($session, $name) = @_;
	my @heard;

	put($name);
	StoreCluster::poll("the event of $name",
		sub { push @heard, events($session->query('SELECT')); return any { /"$name"/x } @heard });
	return @heard;
}

# ----------------------------------------------------------------------------
# Forgery
# ----------------------------------------------------------------------------

my ($admin, $tenant, $stranger) = map { session($_) } qw(postgres tenant stranger);
$_->query(qq{LISTEN "$CHANNEL"; LISTEN own}) for $admin, $tenant;
is($stranger->query(qq{NOTIFY "$CHANNEL", 'x'})->{sqlstate}, '42501', 'NOTIFY is refused');
$stranger->query(<<"SQL");
SELECT pg_notify(channel, json_build_object('key', json_build_object('name', channel))::text)
FROM unnest(ARRAY['$CHANNEL', '[sql].ConfigMap.shop', 'own']) AS channel
SQL
is(names(drain($admin, 'a')), 'own a', 'pg_notify() reaches no listener of the store');
is(names(drain($tenant, 'b')), 'own a b', 'nor one that gets only SQL resources');

# ----------------------------------------------------------------------------
# A transaction that waits for a synchronous standby after the store has committed
# ----------------------------------------------------------------------------

sub stall_commit
{
	my ($name) = @_;
	my $writer = session('postgres');

	$writer->ask("SET synchronous_commit = on; INSERT INTO orders VALUES ('$name');"
		  . " INSERT INTO store.writable_resources (object)"
		  . " SELECT object('ConfigMap', 'shop', '$name')");
	await($node, 'the commit to stall',
		q{SELECT 'SyncRep' IN (SELECT wait_event FROM pg_stat_activity)});
	return $writer;
}

sql($node, 'SET synchronous_commit = local');
configure($node, 'synchronous_standby_names', 'absent');
$tenant->query('SELECT');
my $since = sql($node, 'SELECT store.barrier()');
my $writer = stall_commit('order');
my $watcher = session('tenant');
$watcher->ask("SELECT name FROM store.watch($since, 'ConfigMap', 'shop')");
await($node, 'the watch to wait or end', "SELECT query ~ 'watch' AND (state = 'idle' OR"
	  . " wait_event = 'Extension') FROM pg_stat_activity WHERE pid = " . $watcher->pid);
is(sql($node, 'SELECT state FROM pg_stat_activity WHERE pid = ' . $watcher->pid),
	'active', 'a watch waits for the ordinary rows');
cmp_ok(sql($node, 'SELECT notified_index FROM store.status'), '<=', $since, 'so do notifications');
sql($node, 'SELECT pg_cancel_backend(' . $writer->pid . ')');
is($watcher->answer->{rows}[0][0], 'order', 'the event comes after the commit');
is(sql($node, 'TABLE orders'), 'order', 'when the row is visible');
is(names(drain($tenant, 'c')), 'order c', 'and so does the notification');

configure($node, 'store.max_apply_delay', '100ms');
$writer = stall_commit('stuck');
is(names(drain($tenant, 'd')), 'stuck d', 'a stalled commit delays events only for a while');
configure($node, 'synchronous_standby_names', '');

# ----------------------------------------------------------------------------
# store.listen()
# ----------------------------------------------------------------------------

my $long = 'n' x 40;
my @channels = ($CHANNEL, "$CHANNEL/key",
	map { sql($node, "SELECT store.channel($_)") } "'', 'ConfigMap', 'shop'",
	"namespace => '$long'");
for my $channel (@channels)
{
	my $live = session('postgres');
	my $after = $live->query("CALL store.listen('$channel')")->{heard}[0][1];

	sql($node, "SELECT store.put(object('ConfigMap', '$_', 'x'))"
		  . " FROM store.delete('ConfigMap', 'x', '$_')")
	  for $long, "$long-other", 'shop';
	put(qw(e f g));
	my @heard = @{ $live->query('SELECT')->{heard} };
	my $end = sql($node, 'SELECT store.barrier()');
	StoreCluster::poll('a bookmark', sub {
		push @heard, @{ $live->query('SELECT')->{heard} };
		return any { $_->[1] =~ /BOOKMARK\D+(\d+)/x && $1 >= $end } @heard;
	});
	my @live = map { s/"previous":"\d+"//rx } events({ heard => \@heard });
	my @replayed = events(session('postgres')->query(listen_after($channel, $after)));
	ok(@live > 0, "$channel has events");
	is_deeply([ map { s/"previous":"\d+"//rx } @replayed ], \@live,
		'which are replayed as they came');
	sql($node, q{DELETE FROM store.writable_resources WHERE name IN ('e', 'f', 'g')});
}

$since = put('h');
put(qw(i j k));
my @payloads = events(session('tenant')->query(listen_after($CHANNEL, $since)));
is(names(@payloads), 'i j k', 'it resumes after a revision');
is(names(events(session('tenant')->query(listen_after($CHANNEL, $payloads[$_])))),
	names(@payloads[ $_ + 1 .. 2 ]), "and after event $_ of a transaction") for 0 .. 2;

# The notify worker publishes these events only after the call has replayed them.
my $worker =
  sql($node, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store notify worker'});
END { kill 'CONT', $worker if $worker }

sub stop_worker
{
	return StoreCluster::poll('the notify worker to be idle', sub {
		kill 'STOP', $worker;
		my $waits = sql($node, "SELECT wait_event FROM pg_stat_activity WHERE pid = $worker");
		return 1 if $waits eq 'Extension';
		kill 'CONT', $worker;
		return 0;
	});
}

stop_worker();
$since = put('l');
put('m');
my $resumed = session('tenant');
@payloads = events($resumed->query(listen_after($CHANNEL, $since)));
kill 'CONT', $worker;
is(names(@payloads, drain($resumed, 'n')), 'm n', 'no event comes twice');

# A worker that is far behind skips what was compacted.
stop_worker();
my $compacted = put('o');
sql($node, q{ALTER SYSTEM SET store.history_size = '1MB'});
sql($node, 'SELECT pg_reload_conf()');
StoreCluster::poll('the event to be gone', sub {
	sql($node, q{SELECT store.put(object('ConfigMap', 'lab', 'filler', jsonb_build_object('data',
		jsonb_build_object('x', (SELECT string_agg(md5(random()::text), '')
			FROM generate_series(1, 9000))))))});
	return !sql($node, "SELECT 1 FROM store.events_all WHERE resource_version = $compacted");
});
kill 'CONT', $worker;
my $state =
  StoreCluster::poll('the gap to be noticed', sub { $resumed->query('SELECT')->{sqlstate} });
is($state, 'RS503', 'a gap ends the session');

my %refusals = (
	listen_after($CHANNEL, $since) => 'RS410',
	listen_after('store.Secret', 1) => '42501',
	listen_after('own', 1) => '22023',
	listen_after('store/bookmarks', 1) => '22023',
	listen_after($CHANNEL, '{"last": false, "resourceVersion": "9"}') => '22023',
	listen_after($CHANNEL, -1) => '22023',
	listen_after($CHANNEL, 'abc') => '22023',
	'BEGIN; ' . listen_after($CHANNEL, 1) => '25001');
is(session('tenant')->query($_)->{sqlstate}, $refusals{$_}, $_) for sort keys %refusals;

my $busy = session('tenant');
my $other = "CALL store.listen('$CHANNEL/key')";
$busy->query("CALL store.listen('$CHANNEL')");
is($busy->query($other)->{sqlstate}, '55000', 'a session follows one channel');
$busy->query('DISCARD ALL');
is($busy->query($other)->{tag}, 'CALL', 'until it stops listening');
disconnect($node);

done_testing();
