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

# Too short, and with a header that promises 200 bytes for the 1 that lz4 returns.
send_as(q{RETURN '\x00'::bytea});
$receiver->start;
ok($receiver->wait_for_log(qr/a \s value \s has \s the \s wrong \s size/x),
	'a short value is refused');
$receiver->stop;
my $offset = -s $receiver->logfile;
send_as(sprintf q{RETURN '\x%s1061'::bytea}, unpack 'H*', pack 'L', 1 << 30 | 200);
$receiver->start;
ok($receiver->wait_for_log(qr/a \s value \s has \s the \s wrong \s size/x, $offset),
	'and so is one that decompresses to another size');

send_as(q{LANGUAGE C IMMUTABLE STRICT AS 'store', 'store_raft_stored'});
$cluster->wait_all_writable;
is(sql($receiver, $VALUES), sql($leader, $VALUES), 'values and previous values arrive as stored');
like(sql($receiver, $VALUES), qr/\|lz4\|Pod$/mx, 'and objects are recognized in them');
$cluster->is_same_everywhere('all have the same');

done_testing();
