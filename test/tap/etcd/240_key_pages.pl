# Paginated etcd ranges at past revisions, compared with a model; raised request
# limits; and leases in the state digest.

use strict;
use warnings;

use EtcdCluster qw(b64);
use List::Util qw(min);
use MIME::Base64;
use Seed qw(seed);
use Test::More;

seed();

my $cluster = EtcdCluster->new(steady => 1, conf => "store.history_size = 3MB\n");
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->others($leader);

# The follower rotates its history segments early; the leader compacts nothing.
$cluster->configure($leader, 'store.history_size = 1GB');

sub put_op
{
	my ($key, $value) = @_;

	return { request_put => { key => b64($key), value => b64($value) } };
}

# Limits are enforced by the member that receives a request, and never when it is applied.
my %state = map { sprintf('k%04d', 2 * $_) => 'first' } 0 .. 1199;
my $fill = { success => [ map { put_op($_, $state{$_}) } sort keys %state ] };

like(
	$cluster->request($follower, 'kv/txn', $fill)->{message},
	qr/too many operations/,
	'the default limit refuses 1,200 operations');
$cluster->configure($follower, 'store.etcd_max_txn_ops = 1200');
StoreCluster::poll('the raised limit',
	sub { return $cluster->request($follower, 'kv/txn', $fill)->{succeeded} });
is( $cluster->request($other, 'kv/range', { key => b64('k'), range_end => b64('l'), limit => 1 })
	  ->{count},
	1200,
	'a member with the default limit has applied them, and counts them all');

my %states;
for my $round (1 .. 40)
{
	my $start = int rand 2400;
	my ($from, $to) = map { sprintf 'k%04d', $_ } $start, $start + 1 + int rand 60;
	my %puts = map { $_ => "round $round" } grep { $_ lt $from || $_ ge $to }
	  map { sprintf 'k%04d', rand 2400 } 1 .. 60;
	my @ops = map { put_op($_, $puts{$_}) } sort keys %puts;

	# An open-ended delete is the one way to change a key twice at one revision.
	($from, $to) = ('k2000', "\0") if $round == 20;
	unshift @ops, { request_delete_range => { key => b64($from), range_end => b64($to) } };
	push @ops, put_op('filler', join '', map { chr rand 256 } 1 .. 30_000);
	delete @state{ grep { $_ ge $from && ($to eq "\0" || $_ lt $to) } keys %state };
	%state = (%state, %puts);

	my $response = $cluster->request($follower, 'kv/txn', { success => \@ops });
	$states{ $response->{header}{revision} } = {%state} if $round % 13 == 1;
}
cmp_ok(
	$follower->safe_psql('postgres', 'SELECT count(DISTINCT tableoid) FROM store.key_events'),
	'>', 1, 'the history spans several segments');

for my $revision (sort { $a <=> $b } keys %states)
{
	my $model = $states{$revision};
	my (@listed, @counts, @remaining);
	my $page = { more => 1 };
	my $key = 'k';

	while ($page->{more})
	{
		$page = $cluster->request(
			$follower,
			'kv/range',
			{
				key => b64($key),
				range_end => b64('l'),
				revision => $revision,
				limit => 1 + int rand 700
			});
		push @counts, $page->{count};
		push @remaining, keys(%$model) - @listed;
		push @listed,
		  map { [ decode_base64($_->{key}), decode_base64($_->{value}) ] } @{ $page->{kvs} };
		$key = "$listed[-1][0]\0";
	}
	is_deeply(
		\@listed,
		[ map { [ $_, $model->{$_} ] } sort keys %$model ],
		"the pages at revision $revision hold the keys of that time");
	is_deeply(\@counts, \@remaining, 'and each counts the keys from its start');
}

# Keys that were deleted since come from the history, so a page can read fewer rows than it has.
my $oldest = min keys %states;
my ($n_keys, $rows_read) = split /\n/x, $other->safe_psql('postgres', <<"SQL");
BEGIN;
CREATE TEMP VIEW rows_read AS SELECT idx_tup_fetch + seq_tup_read AS n
	FROM pg_stat_xact_all_tables WHERE relid = 'store.keys'::regclass;
CREATE FUNCTION pg_temp.page(key bytea) RETURNS bytea RETURN store_internal.etcd_call('KV/Range',
	'\\x0a05' || key || set_byte('\\x12016c180a2000', 6, $oldest));
SELECT pg_temp.page('k0000') \\gset
SELECT n AS before FROM rows_read \\gset
SELECT regexp_count(encode(pg_temp.page('k0020'), 'escape'), 'k[0-9]{4}');
SELECT n - :before FROM rows_read;
SQL
is($n_keys, 10, 'a later page has its keys');
ok($rows_read > 0 && $rows_read < 100, "and reads few rows: $rows_read");

my $large = { key => b64('large'), value => b64('x' x 10_000_000) };
like($cluster->request($follower, 'kv/put', $large)->{message},
	qr/large/, 'the default limit refuses 10 MB');
$cluster->configure($follower, 'store.etcd_max_request_bytes = 10MB');
StoreCluster::poll('the raised limit',
	sub { return $cluster->request($follower, 'kv/put', $large)->{header} });
$other->safe_psql('postgres', 'SELECT store.barrier()');
is($other->safe_psql('postgres', q{SELECT length(value) FROM store.keys WHERE key = 'large'}),
	10_000_000, 'a value of 10 MB reaches all members');

my $disagree = 'SELECT member FROM store.verify() WHERE NOT agrees';
$cluster->request($follower, 'lease/grant', { TTL => 3600 });
is($leader->safe_psql('postgres', $disagree), '', 'all members agree');
$other->safe_psql('postgres', 'SET allow_system_table_mods = on; DELETE FROM store.leases');
is($leader->safe_psql('postgres', $disagree), $other->name, 'store.verify() finds a lost lease');

done_testing();
