# store-etcd, as clients without a library of etcd see it: the JSON gateway by both
# versions of HTTP, watches, pages for probes, and that it outlives its server, rude
# clients, and them it.

use strict;
use warnings;

use IO::Socket::INET;
use IPC::Run;
use JSON::PP;
use MIME::Base64;
use PostgreSQL::Test::Utils;
use Socket qw(SOL_SOCKET SO_SNDTIMEO);
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
my $port = PostgreSQL::Test::Cluster::get_free_port();
my $url = "http://127.0.0.1:$port";
my $log = '';
my $program = IPC::Run::start(
	[   'store-etcd', '--listen', "127.0.0.1:$port", '--progress-interval', '0.2',
		'--conninfo', 'user=postgres dbname=postgres host=' . $node->host . ' port=' . $node->port
	],
	'2>', \$log);

sub encoded
{
	return encode_base64($_[0], '');
}

# What curl prints for a path and a body, as data; the arguments in front are curl's.
sub ask
{
	my ($path, $body, @options) = @_;
	my $answer = '';

	IPC::Run::run([ 'curl', '-s', '-m', 60, @options, '-d', encode_json($body), "$url/v3/$path" ],
		'>', \$answer);
	return eval { decode_json($answer) } // {};
}

sub page
{
	my $answer = '';

	IPC::Run::run([ 'curl', '-s', '-m', 60, "$url/$_[0]" ], '>', \$answer);
	return $answer;
}

sub put
{
	my ($key, $value) = @_;

	return ask('kv/put', { key => encoded($key), value => encoded($value) })
	  ->{header}{revision};
}

# A client that watches: what it was told is in ->{text}.
sub watch
{
	my (%request) = @_;
	my $watch = { text => '' };

	$watch->{client} = IPC::Run::start(
		[ 'curl', '-sN', '-d', encode_json({ create_request => \%request }), "$url/v3/watch" ],
		'>', \$watch->{text});
	return $watch;
}

# Wait until it was told something like this.
sub is_told
{
	my ($watch, $pattern, $name) = @_;

	ok(StoreCluster::poll($name, sub {
		$watch->{client}->pump_nb;
		return $watch->{text} =~ $pattern;
	}), $name) or diag($watch->{text});
	return;
}

ok(StoreCluster::poll('answers', sub { page('health') =~ /"health":"true"/ }), 'it is healthy');
like(ask('kv/range', { key => encoded('a') })->{message}, qr/user name is empty/,
	'a client without credentials may nothing');
$node->append_conf('postgresql.conf', "store.etcd_anonymous_role = 'postgres'\n");
$node->reload;
ok(StoreCluster::poll('is let in', sub { ask('kv/range', { key => encoded('a') })->{header} }),
	'unless there is a role for such');
like(page('version'), qr/^\{"etcdserver":"3\.\d+\.\d+"/, 'it says which etcd it is like');

# ---------------------------------------------------------------------------
# Requests
# ---------------------------------------------------------------------------

is_deeply(
	ask('kv/txn', {
		success => [
			{ request_range => { key => encoded('/a/1'), revision => 1 } },
			{ request_delete_range => { key => encoded('/a/1') } } ]
	})->{succeeded}, JSON::PP::true, 'there is a revision 1 before the first change');

my $bytes = join '', map { chr } 0 .. 255;
my $first = put('/a/1', $bytes);
for my $version ('--http1.1', '--http2-prior-knowledge')
{
	my $answer = ask('kv/range', { key => encoded('/a/1') }, $version);

	is(decode_base64($answer->{kvs}[0]{value} // ''), $bytes, "$version: a value comes back");
	is($answer->{kvs}[0]{mod_revision}, $first, "$version: with its revision, as a string");
}
is_deeply(
	ask('kv/txn', {
		compare => [ { key => encoded('/a/1'), target => 'VERSION', version => 1 } ],
		success => [ { request_put => { key => encoded('/a/2'), value => encoded('x') } } ]
	})->{succeeded}, JSON::PP::true, 'a transaction');
is(ask('kv/put', {})->{message}, 'etcdserver: key is not provided', 'errors have etcd\'s words');
is(ask('kv/nothing', {})->{code}, 5, 'there is nothing at other paths');

my $large = 'x' x 1_000_000;
my $file = PostgreSQL::Test::Utils::tempdir() . '/large';
PostgreSQL::Test::Utils::append_to_file($file,
	encode_json({ key => encoded('/large'), value => encoded($large) }));
IPC::Run::run([ 'curl', '-s', '-d', "\@$file", "$url/v3/kv/put" ], '>', \my $ignored);
is(decode_base64(ask('kv/range', { key => encoded('/large') })->{kvs}[0]{value} // ''), $large,
	'a large value comes back');
PostgreSQL::Test::Utils::append_to_file("$file.grpc", "\0" . pack('N', 8) . "\x0a\x06/large");
for my $method ('Range', 'RangeStream')
{
	IPC::Run::run(
		[   'curl', '-s', '--http2-prior-knowledge', '-H', 'content-type: application/grpc',
			'--data-binary', "\@$file.grpc", "$url/etcdserverpb.KV/$method" ],
		'>', \my $message);
	is(unpack('xN', $message), length($message) - 5, "$method: the message is as long as it says");
	cmp_ok(index($message, $large), '>', 0, 'and whole');
}

# A session that is lost while it answers leaves no client with a part that looks whole.
$node->safe_psql('postgres', q{SELECT count(store_internal.etcd_call('KV/Put',
	'\x0a07'::bytea || '/long/'::bytea || set_byte('a', 0, i) || '\x12c0843d'::bytea
	|| repeat('x', 1000000)::bytea))
	FROM generate_series(1, 50) AS i});
PostgreSQL::Test::Utils::append_to_file("$file.long",
	"\0" . pack('N', 16) . "\x0a\x06/long/\x12\x06/long0");
my $delay = 0;
StoreCluster::poll('an answer that is cut', sub {
	# how long the first part takes depends on the machine; this goes on until it is ended
	$delay = $delay % 50 + 5;
	my $ender = IPC::Run::start([ 'psql', '-Xq', '-d', $node->connstr('postgres'), '-c',
		qq{DO \$\$ BEGIN LOOP
			PERFORM pg_stat_clear_snapshot();
			PERFORM pg_terminate_backend(pid) FROM pg_stat_activity
			WHERE query LIKE 'SELECT store_internal%' AND state = 'active'
				AND clock_timestamp() - query_start > interval '$delay ms';
		END LOOP; END \$\$} ], '2>', \my $canceled);

	$node->poll_query_until('postgres',
		"SELECT count(*) = 1 FROM pg_stat_activity WHERE query LIKE 'DO%' AND state = 'active'");
	my $is_good = IPC::Run::run(
		[   'curl', '-s', '--http2-prior-knowledge', '-H', 'content-type: application/grpc',
			'--data-binary', "\@$file.long", "$url/etcdserverpb.KV/Range" ],
		'>', \my $message);

	$node->safe_psql('postgres',
		"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE query LIKE 'DO%'");
	$ender->finish;
	is(length($message), 5 + unpack('xN', $message), 'a message that ends well is whole')
	  if $is_good && length($message);
	return !$is_good;
});

# With one session, calls that come at a time go to the server together.
my $narrow_port = PostgreSQL::Test::Cluster::get_free_port();
my $narrow = IPC::Run::start(
	[   'store-etcd', '--listen', "127.0.0.1:$narrow_port", '--sessions', 1,
		'--conninfo', 'user=postgres dbname=postgres host=' . $node->host . ' port=' . $node->port
	],
	'2>', \my $narrow_log);
my @urls = ("http://127.0.0.1:$narrow_port/v3/kv/put") x 100;

ok(StoreCluster::poll('answers', sub {
	IPC::Run::run([ 'curl', '-s', "http://127.0.0.1:$narrow_port/health" ], '>', \my $health);
	return $health =~ /true/;
}), 'there is one with a single session') or diag($narrow_log);
IPC::Run::run(
	[ 'curl', '-sZ', '--parallel-max', 50, '-d', encode_json({ key => encoded('/n') }), @urls ],
	'>', \my $answers);
my %revisions = map { $_ => 1 } $answers =~ /"revision":"(\d+)"/g;
is(scalar keys %revisions, 100, 'each of many puts has a revision of its own');
is(ask('kv/range', { key => encoded('/n') })->{kvs}[0]{version}, 100, 'and none is lost');
$narrow->kill_kill;

# ---------------------------------------------------------------------------
# Watches
# ---------------------------------------------------------------------------

my $past = watch(
	key => encoded('/a/'), range_end => encoded('/a0'), start_revision => $first,
	prev_kv => JSON::PP::true);
my $present = watch(key => encoded('/a/3'), progress_notify => JSON::PP::true);
my $key = encoded('/a/3');

is_told($past, qr/"created":true.*"mod_revision":"$first"/s, 'a watcher is told the past');
is_told($present, qr/"created":true/, 'another one has begun');
put('/b', 'not for them');
my $second = put('/a/3', 'one');
put('/a/3', 'two');
is_told($past, qr/"prev_kv":\{"key":"$key"/, 'then the present, with what was there before');
is_told($present, qr/"kv":\{"key":"$key","create_revision":"$second"/, 'so is the other');
unlike($present->{text}, qr/"mod_revision":"$first"/, 'and nothing from before');
is_told($present, qr/"revision":"\d+","raft_term":"\d+"\}\}\}\n\z/, 'it is told of progress');

$node->restart;
ok(StoreCluster::poll('answers', sub { put('/a/3', 'three') }), 'it finds its server again');
is_told($present, qr/"version":"3"/, 'watchers go on');
$_->{client}->kill_kill for $past, $present;

ask('kv/compaction', { revision => $second });
my $late = watch(key => encoded('/a/1'), start_revision => $first);
is_told($late, qr/"canceled":true,"compact_revision":"$second"/, 'what was compacted is gone');
$late->{client}->kill_kill;

# ---------------------------------------------------------------------------
# What "make etcd-compare" found answered in another way than by an etcd
# ---------------------------------------------------------------------------

# The keys of an answer, with a field of each.
sub shown
{
	my ($answer, $field) = @_;

	return join ' ', map { decode_base64($_->{key}) . '=' . ($_->{$field} // '-') }
	  @{ $answer->{kvs} // [] };
}

my %all = (key => encoded('/q/'), range_end => encoded('/q0'));

ask('lease/grant', { ID => 5, TTL => 1000 });
ask('kv/put', { key => encoded($_), lease => 5 }) for '/q/2', '/q/1', '/q/1', '/q/3';
is(shown(ask('kv/range', {%all}), 'lease'), '/q/1=5 /q/2=5 /q/3=5', 'keys have their lease');
is(shown(ask('kv/range', { %all, keys_only => JSON::PP::true }), 'lease'),
	'/q/1=5 /q/2=5 /q/3=5', 'also if they are asked for alone');
is(shown(ask('kv/range', { %all, limit => 1, sort_target => 'VERSION' }), 'version'),
	'/q/2=1', 'without an order the limit, and one more, comes before the sort');
is(shown(ask('kv/range', { %all, limit => 1, sort_target => 'MOD', sort_order => 'DESCEND' }),
		'version'), '/q/3=1', 'with an order it comes after it');
is(ask('kv/txn', {
		compare => [ { key => encoded('/q/1'), target => 'VERSION', mod_revision => 77 } ],
		failure => [ { request_range => { key => encoded('/q/1'), revision => -2 } } ]
	})->{message}, 'etcdserver: mvcc: required revision has been compacted',
	'a compare looks at the number of its target only, and the past does not begin below 0');

my $newest = put('/q/newest', 'x');
my %refused = (
	compare => [ { key => encoded('/q/newest'), target => 'VERSION', version => 7 } ],
	success => [ { request_put => { key => encoded('/q/newest') } } ]);
ask('kv/txn', \%refused) for 1 .. 3;
is(put('/q/newest', 'y'), $newest + 1, 'a transaction that writes nothing takes no revision');
ask('kv/deleterange', { key => encoded('/q/newest') });

my $deletions = watch(%all, prev_kv => JSON::PP::true);
is_told($deletions, qr/"created":true/, 'a watcher has begun');
ask('lease/revoke', { ID => 5 });
is_told($deletions, qr/\}\]\}\}\n\z/, 'keys go with their lease');
is_deeply([ map { decode_base64($_) } $deletions->{text} =~ /"kv":\{"key":"([^"]+)"/g ],
	[ '/q/1', '/q/2', '/q/3' ], 'in their order');
$deletions->{client}->kill_kill;

# All keys from one on, and one of them anew: in either order.
put('/z/1', 'old');
my $anew = watch(key => encoded('/z/1'), prev_kv => JSON::PP::true);
is_told($anew, qr/"created":true/, 'another one has begun');
my @ops = (
	{ request_delete_range => { key => encoded('/z'), range_end => encoded("\0") } },
	{ request_put => { key => encoded('/z/1'), value => encoded('new') } });
my $old = encoded('old');
ask('kv/txn', { success => [@ops] });
is(shown(ask('kv/range', { key => encoded('/z/1') }), 'version'), '/z/1=1',
	'a transaction deletes all keys, and puts one');
is_told($anew, qr/"DELETE".*"prev_kv":\{[^}]*"$old"\}\},\{"kv":\{[^}]*"version":"1"[^}]*\}\}\]/,
	'a watcher is told of both');
put('/z/1', 'old');
$anew->{text} = '';
ask('kv/txn', { success => [ reverse @ops ] });
is(shown(ask('kv/range', { key => encoded('/z/1') }), 'version'), '', 'or the other way round');
is_told($anew, qr/"version":"3".*"DELETE".*"prev_kv":\{[^}]*"version":"2","value":"$old"\}/,
	'then both say what was before the transaction');
$anew->{client}->kill_kill;

# ---------------------------------------------------------------------------
# Rude clients
# ---------------------------------------------------------------------------

my $greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" . pack('H*', '000000040000000000');
for my $noise (
	"\0" x 1000,
	"GET / HTTP/1.1\r\n" . "a: b\r\n" x 10_000,
	"POST /v3/kv/put HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n{",
	"POST /v3/kv/put HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nfffffffff\r\n",
	$greeting . pack('H*', 'ffffff0000000000010000'),
	$greeting . pack('H*', '0000080600000000000000000000000000') x 20_000)
{
	my $client = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) or die $!;

	# the program may stop to read, for this client takes no answers
	local $SIG{PIPE} = 'IGNORE';
	setsockopt($client, SOL_SOCKET, SO_SNDTIMEO, pack('l!l!', 5, 0)) or die $!;
	syswrite $client, $noise;
	close $client;
}
like(page('health'), qr/"health":"true"/, 'it is healthy after rude clients');
like(page('metrics'), qr/^grpc_server_handled_total\{grpc_code="OK",grpc_method="Put".* [1-9]/m,
	'it counts calls');

$program->signal('TERM');
ok($program->finish, 'it ends in order') or diag($log);
$cluster->has_no_crashes('the server never crashed');

done_testing();
