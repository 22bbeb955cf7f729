# A Raft snapshot carries the values of keys as they are stored, and the receiver checks them.

use strict;
use warnings;

use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1, conf => "store.log_segment_size = 64kB\n");
my $leader = $cluster->wait_for_leader;
my ($receiver, $other) = $cluster->others($leader);
my $VALUES = <<'SQL';
SELECT key, md5(value), pg_column_size(value), pg_column_compression(value), kind
FROM (SELECT key, value, kind FROM store.keys
	UNION ALL SELECT key, previous_value, kind FROM store.key_events) AS v ORDER BY 1, 2
SQL

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub send_as
{
	my ($body) = @_;
	my $function = 'store_internal.raft_stored(value bytea) RETURNS bytea';

	sql($_, "CREATE OR REPLACE FUNCTION $function $body") for $leader, $other;
	return;
}

KeyObjects::install($leader);
$receiver->stop;

# Empty and short values; compressed ones in and beside their row; and an incompressible one.
sql($leader, <<'SQL') for 1, 2;
SELECT put('/' || n, repeat('ab', n)) FROM unnest('{0, 1, 100, 5000, 700000}'::int[]) AS n;
SELECT put('/random', string_agg(md5(random()::text), '')) FROM generate_series(1, 1000);
SELECT put('/r/pods/shop/a', object('Pod', 'shop', 'a',
	jsonb_build_object('x', repeat('x', 9000))));
SQL
$cluster->outrun;

# A receiver without lz4 could not read every packed value, so it must not ask for them.  It
# catches up although the senders' function stays broken.
my $methods = q{SELECT enumvals FROM pg_settings WHERE name = 'default_toast_compression'};
my $method = sql($leader, $methods) =~ /lz4/x ? 'lz4' : 'pglz';
send_as(q{RETURN '\x00'::bytea});
$receiver->start;
if ($method eq 'lz4')
{
	my $refusal = qr/a \s value \s has \s the \s wrong \s size/x;

	ok($receiver->wait_for_log($refusal), 'a short value is refused');
	$receiver->stop;

	# The header promises 200 bytes for the 1 that lz4 returns.
	my $offset = -s $receiver->logfile;
	send_as(sprintf q{RETURN '\x%s1061'::bytea}, unpack 'H*', pack 'L', 1 << 30 | 200);
	$receiver->start;
	ok($receiver->wait_for_log($refusal, $offset),
		'and so is one that decompresses to another size');
	send_as(q{LANGUAGE C IMMUTABLE STRICT AS 'store', 'store_raft_stored'});
}

$cluster->wait_all_writable;
is(sql($receiver, $VALUES), sql($leader, $VALUES), 'values and previous values arrive as stored');
like(sql($receiver, $VALUES), qr/\|$method\|Pod$/mx, 'and objects are recognized in them');
$cluster->is_same_everywhere('all have the same');

done_testing();
