# The shortcuts of the write and watch paths: the change feed served from memory,
# lookups that skip old row versions, and peer streams over TLS.

use strict;
use warnings;

use EtcdCluster qw(b64);
use IPC::Run;
use Seed qw(seed);
use Test::More;

seed();

my $cluster = EtcdCluster->new(steady => 1);
my ($node) = $cluster->others($cluster->wait_for_leader);
my $session = $node->background_psql('postgres');

sub put_op
{
	my ($key, $size) = @_;

	return { request_put => { key => b64($key), value => b64(chr(rand 256) x $size) } };
}

sub write_keys
{
	my @ops = @_;

	return $cluster->request($node, 'kv/txn', { success => \@ops })->{header}{revision};
}

# Return the events after a revision, and whether the history tables were read for them.
# Only a call that may wait is the change feed.
sub changes
{
	my ($after, $timeout) = @_;
	my ($events, $scans) = split /\n/x, $session->query_safe(<<"SQL");
SELECT pg_stat_force_next_flush() \\gset
BEGIN;
SELECT concat('|', string_agg(concat_ws(' ', revision, deleted, md5(kv), md5(prev_kv)), '|'))
FROM store_internal.etcd_changes($after, NULL, NULL, @{[ $timeout ? -1 : 0 ]}, '${timeout}ms')
WHERE deleted IS NOT NULL;
SELECT sum(idx_scan) FROM pg_stat_xact_user_tables WHERE relname ~ '^key_events';
COMMIT;
SQL
	return ($events, $scans > 0);
}

# ---- The change feed

my @revisions = write_keys(put_op('k0', 1));
my ($different, $from_memory) = (0, 0);

for my $round (1 .. 80)
{
	my @ops = map { put_op("k$_", rand(rand() < 0.5 ? 50 : 40_000)) } grep { rand() < 0.4 } 1 .. 5;

	push @ops, { request_delete_range => { key => b64('k3'), range_end => b64("\0") } }
	  if rand() < 0.2;
	push @revisions, write_keys(put_op('k0', $round % 2), @ops);
	my $after = $revisions[ -2 - int rand($round < 3 ? 1 : 3) ];
	my ($events, $read_tables) = changes($after, 1);

	$different++ if $events ne (changes($after, 0))[0];
	$from_memory++ if !$read_tables;
}
is($different, 0, 'the feed has the same events as the history tables');
cmp_ok($from_memory, '>', 20, 'the feed is served from memory');

@revisions = map { write_keys(put_op('large', 300_000)) } 1 .. 6;
ok((changes($revisions[0], 1))[1], 'overwritten changes are read from the tables');
push @revisions, write_keys(put_op('large', 1_200_000)), write_keys(put_op('k0', 1));
like((changes($revisions[-3], 1))[0], qr/^[|]$revisions[-2]\b/x,
	'a batch that does not fit leaves no gap');

# ---- Old row versions

my $report = $node->background_psql('postgres');
my $entries_read = <<'SQL';
SELECT sum(pg_stat_get_xact_tuples_returned(indexrelid)) FROM pg_index
WHERE indrelid IN ('store.keys'::regclass, 'store.resources'::regclass)
SQL

$report->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$session->query_safe(<<'SQL');
SELECT count(store_internal.etcd_call('KV/Put',
		'\x0a03686f7412d00f' || convert_to(repeat('x', 2000), 'UTF8'), 'postgres')),
	count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
		'metadata', '{"name": "hot", "namespace": "a"}'::jsonb, 'data', rpad(i::text, 1000))))
FROM generate_series(1, 100) AS i
SQL
is($node->safe_psql('postgres', <<"SQL"), "t\n100\n0", 'old versions are not visited');
BEGIN;
SELECT length(store_internal.etcd_call('KV/Range', '\\x0a03686f74', 'postgres')) > 2000;
SELECT trim(store.get('ConfigMap', 'hot', 'a', 'v1') ->> 'data');
$entries_read
SQL
my ($n_rows, $n_entries) = split /\n/x, $node->safe_psql('postgres', <<"SQL");
BEGIN;
SELECT count(kv) FROM store_internal.etcd_changes($revisions[-1], 'hot', NULL, 0, '0s');
$entries_read
SQL
is($n_rows, 100, 'a watcher catches up');
cmp_ok($n_entries, '<', 5, 'without visiting old versions either');
$_->quit for $report, $session;
is($node->safe_psql('postgres', 'SELECT count(*) FROM store.verify() WHERE agrees'),
	3, 'the members agree');

# ---- Peer streams

my $streams = <<'SQL';
SELECT count(*) > 0 FROM pg_stat_activity JOIN pg_stat_ssl USING (pid)
WHERE ssl AND query = 'CALL store_internal.raft_stream()' AND state = 'active'
	AND backend_xmin IS NULL
SQL
ok($node->poll_query_until('postgres', $streams), 'encrypted peer links are streams');
is($node->psql('postgres', 'CREATE DATABASE other; DROP DATABASE other'),
	0, 'they do not block a signal barrier');

sub packet
{
	my ($type, $data) = @_;

	return $type . pack('N', 4 + length $data) . $data;
}

# Send bytes on a new stream, and return what the server says until it disconnects.
sub send_on_stream
{
	my ($bytes) = @_;
	my $input = packet('', pack('N', 3 << 16) . "user\0postgres\0\0")
	  . packet('Q', "CALL store_internal.raft_stream()\0") . $bytes . packet('X', '');

	IPC::Run::run([ qw(openssl s_client -quiet -starttls postgres), '127.0.0.1:' . $node->port ],
		'<', \$input, '>', \my $output, '2>', \my $errors);
	return $output =~ /W\0\0\0\x07\0\0\0(.*)/sx ? $1 : "no stream: $output$errors";
}

unlink $node->data_dir . '/pg_hba.conf';
$node->append_conf('pg_hba.conf', "local all all trust\nhostssl all all 127.0.0.1/32 trust");
$node->reload;
StoreCluster::poll('the reload', sub { send_on_stream('') eq '' });
is(send_on_stream(packet('d', '?')), packet('d', pack 'N', 0), 'a stream reports its progress');
like(send_on_stream('d' . pack 'N', $_), qr/too[ ]large/x, "length $_ is refused") for 0, 2**31;
my @noise = ('', map { pack 'C*', map { rand 256 } 0 .. 1 + rand 400 } 1 .. 20);
is(scalar(grep { send_on_stream(packet('d', $_)) !~ /SERROR\0.*C08P01/sx } @noise),
	0, 'noise is refused');

$node->safe_psql('postgres', 'DROP OWNED BY peer');
ok($node->wait_for_log(qr/FATAL: .* permission[ ]denied[ ]to[ ]act/x),
	'a stream ends with its privileges');

done_testing();
