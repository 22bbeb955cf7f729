# Clients of etcd that mean harm, with no credentials: noise, floods, endless heads, thousands
# of connections.  Each is refused, counted, and others are served all the while.
# SEED replays the noise.

use strict;
use warnings;

# This process needs a descriptor for each connection, too.
BEGIN
{
	$ENV{HOSTILE_BEGUN}++
	  or exec 'sh', '-c', 'ulimit -n $(ulimit -Hn); exec "$0" "$@"', $^X, (map { "-I$_" } @INC), $0;
}

use IO::Socket::INET;
use JSON::PP;
use MIME::Base64;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;
use Time::HiRes qw(time);

use constant { DATA => 0, HEADERS => 1, RST_STREAM => 3, SETTINGS => 4, PING => 6 };
use constant CONTINUATION => 9;
use constant { END_STREAM => 1, END_HEADERS => 4 };

my $N_IDLE = 10_000;
my $N_DESCRIPTORS = 400;    # of the program that has few

seed();
local $SIG{PIPE} = 'IGNORE';

my $cluster = StoreCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
my $conninfo = 'user=postgres dbname=postgres host=' . $node->host . ' port=' . $node->port;
$node->safe_psql('postgres', q{CREATE ROLE app LOGIN PASSWORD 'secret';
	CREATE ROLE other LOGIN PASSWORD 'secret';
	SELECT store.grant_keys('app', 'write', '/app/');
	SELECT store.grant_keys('other', 'write', '/app/a')});

my @programs;

sub start_program
{
	my ($n_descriptors, @options) = @_;
	my %program = (port => PostgreSQL::Test::Cluster::get_free_port(), log => '');

	$program{run} = IPC::Run::start(
		[   'sh', '-c', "ulimit -n $n_descriptors; exec store-etcd \"\$@\"", 'sh',
			'--listen', "127.0.0.1:$program{port}", '--conninfo', $conninfo,
			'--login-host', 'localhost', @options ],
		'2>', \$program{log});
	push @programs, \%program;
	StoreCluster::poll('a listener', sub { connection(\%program) });
	return \%program;
}

# They end with this process, however that ends.
END { $_->{run}->kill_kill for grep { $_->{run}->pumpable } @programs }

sub connection
{
	my ($program) = @_;

	return IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $program->{port});
}

# The answer through the JSON gateway to a client of its own, or of this connection.
sub ask
{
	my ($program, $path, $body, $socket) = @_;
	my $text = encode_json($body);
	my $token = $program->{token} ? "Authorization: $program->{token}\r\n" : '';

	$socket //= connection($program) or return {};
	print $socket "POST /v3/$path HTTP/1.1\r\n${token}Content-Length: " . length($text)
	  . "\r\n\r\n$text";
	return eval { decode_json(answer_of($socket, qr/\}\s*\z/) =~ s/.*?\r\n\r\n//sr) } // {};
}

# All that the other side says until that looks like this, or the connection ends.
sub answer_of
{
	my ($socket, $end) = @_;
	my $answer = '';
	my $give_up_at = time + $PostgreSQL::Test::Utils::timeout_default;

	while (time < $give_up_at && $answer !~ $end)
	{
		vec(my $ready = '', fileno($socket), 1) = 1;
		next if !select($ready, undef, undef, 1);
		last if !sysread($socket, $answer, 65536, length $answer);
	}
	return $answer;
}

sub can_put
{
	my ($program, $socket) = @_;

	return ask($program, 'kv/put', { key => encode_base64('/app/a', '') }, $socket)->{header};
}

# The counters of refusals, and what else there is without labels.
sub metrics
{
	my ($program) = @_;
	my $socket = connection($program) or return {};

	print $socket "GET /metrics HTTP/1.1\r\nConnection: close\r\n\r\n";
	my $text = answer_of($socket, qr/\z.^/);
	return { $text =~ /^(?:store_etcd_refused_total\{reason=")?(\w+)(?:"\})? ([\d.e+]+)$/mg };
}

# ---------------------------------------------------------------------------
# HTTP/2, by hand
# ---------------------------------------------------------------------------

sub frame
{
	my ($type, $flags, $stream, $payload) = @_;

	return substr(pack('N', length $payload), 1) . pack('CCN', $type, $flags, $stream) . $payload;
}

# A field that is not compressed, and not to be remembered either.
sub field
{
	my ($name, $value) = @_;

	return "\0" . chr(length $name) . $name
	  . (length $value < 127 ? chr(length $value) : "\x7f" . varint(length($value) - 127)) . $value;
}

sub varint
{
	my ($n) = @_;

	return $n < 128 ? chr($n) : chr($n % 128 + 128) . varint(int($n / 128));
}

my $greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" . frame(SETTINGS, 0, 0, '');
my $head = field(':method', 'POST') . field(':path', '/etcdserverpb.KV/Range')
  . field(':scheme', 'http') . field('content-type', 'application/grpc');

# Say all of that; return what was answered, up to the end of the connection.  By HTTP/2 a last
# ping tells when there is no more to come.
sub say_all
{
	my ($program, $bytes) = @_;
	my $socket = connection($program);

	$socket->blocking(0);
	$bytes .= frame(PING, 0, 0, 'the end!') if $bytes =~ /^PRI/;
	my $answer = '';
	my $give_up_at = time + $PostgreSQL::Test::Utils::timeout_default;
	my $sent = 0;
	while (time < $give_up_at && $answer !~ /the end!/)
	{
		my ($in, $out) = ('', '');

		vec($in, fileno $socket, 1) = 1;
		vec($out, fileno $socket, 1) = 1 if $sent < length $bytes;
		select($in, $out, undef, 1);
		my $n = syswrite($socket, $bytes, 65536, $sent) if $sent < length $bytes;
		$sent += $n // 0;
		my $read = sysread($socket, $answer, 65536, length $answer);
		last if defined $read && $read == 0 || !defined $read && !$!{EAGAIN};
	}
	return $answer;
}

# ---------------------------------------------------------------------------

my $program = start_program($N_IDLE + 1000);
$program->{token} =
  ask($program, 'auth/authenticate', { name => 'app', password => 'secret' })->{token};
ok(can_put($program), 'a client with credentials is served') or diag($program->{log});

my %before = %{ metrics($program) };
my $message = "\0" . pack('N', 3) . "\x0a\x01a";
my %attacks = (
	'no letters' => [ "\0" x 1000, 'noise' ],
	'an endless head' => [ "GET / HTTP/1.1\r\n" . "a: b\r\n" x 10_000, 'noise' ],
	'a length without end' =>
	  [ "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n{", 'noise' ],
	'a chunk without end' =>
	  [ "POST /v3/kv/put HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nfffffffff\r\n", 'noise' ],
	'a frame that is too long' => [ $greeting . "\xff\xff\xff\0\0\0\0\0\1", 'noise' ],
	'a flood of continuations' => [
		$greeting . frame(HEADERS, 0, 1, $head)
		  . frame(CONTINUATION, 0, 1, field('a', 'b')) x 50_000, 'noise' ],
	'a flood of settings' => [ $greeting . frame(SETTINGS, 0, 0, '') x 50_000, 'noise' ],
	# a field of 4,000 bytes is remembered once and then named by a byte, ten thousand times
	'fields that are small only on the wire' => [
		$greeting . frame(HEADERS, END_HEADERS | END_STREAM, 1,
			$head . "\x40\1x\x7f" . varint(4000 - 127) . 'y' x 4000 . "\xbe" x 10_000),
		'headers' ]);
for my $name (sort keys %attacks)
{
	my ($bytes, $counter) = @{ $attacks{$name} };
	say_all($program, $bytes);
	my $counted = metrics($program);

	cmp_ok($counted->{$counter}, '>', $before{$counter}, "$name: it is refused, and counted");
	%before = %$counted;
}
ok(can_put($program), 'a client with credentials is served');

# Calls that gRPC's own clients would not make.
my %calls = (
	"\1" . pack('N', 3) . "\x0a\x01a" => [ 12, 'a compressed message' ],
	"\0\xff\xff\xff\xff\x0a" => [ 8, 'a message of 4 GB' ],
	"\0" . pack('N', 10) . "\x0a" => [ 13, 'a message that is cut' ]);
for my $message (sort keys %calls)
{
	my ($status, $name) = @{ $calls{$message} };
	my $answer = say_all($program,
		$greeting . frame(HEADERS, END_HEADERS, 1, $head) . frame(DATA, END_STREAM, 1, $message));

	like($answer, qr/\x00\x00.\x01\x05\x00\x00\x00\x01/s, "$name: it is answered at once");
}

# Streams that begin and end at once, and random frames.
say_all($program, join '', $greeting, map {
	frame(HEADERS, END_HEADERS, 2 * $_ + 1, $head) . frame(RST_STREAM, 0, 2 * $_ + 1, pack('N', 8))
} 0 .. 30_000);
for (1 .. 300)
{
	my $bytes = join '', map {
		my $payload = join '', map { chr int rand 256 } 1 .. rand 40;
		my $frame =
		  frame(int(rand 11), int(rand 256), int(rand 8), rand() < 0.3 ? $head : $payload);

		substr($frame, int(rand length $frame), 1) = chr int rand 256 if rand() < 0.2;
		$frame;
	} 1 .. 30;
	my $socket = connection($program);

	syswrite($socket, $greeting . $bytes);
	close $socket;
}
ok(can_put($program), 'a client with credentials is served after noise');

# Guesses of passwords, and more connections than there are clients.
my @guesses = map { connection($program) } 1 .. 200;
my $guess = encode_json({ name => 'app', password => 'guess' });
syswrite($_, "POST /v3/auth/authenticate HTTP/1.1\r\nContent-Length: " . length($guess)
	  . "\r\n\r\n$guess") for @guesses;
ok(can_put($program), 'a client with credentials is served while passwords are guessed');
@guesses = ();

# A role that asks for long ranges, hundreds at a time.
ask($program, 'kv/txn', { success => [ map { { request_put => {
	key => encode_base64("/app/$_", '') } } } $_ * 100 .. $_ * 100 + 99 ] }) for 1 .. 50;
my $range = encode_json({
	key => encode_base64('/app/', ''), range_end => encode_base64('/app0', ''),
	sort_target => 'VALUE', sort_order => 'DESCEND', limit => 1 });
my $other = { %$program };
$other->{token} =
  ask($program, 'auth/authenticate', { name => 'other', password => 'secret' })->{token};
my @long = map { connection($program) } 1 .. 400;
syswrite($_, "POST /v3/kv/range HTTP/1.1\r\nAuthorization: $program->{token}\r\nContent-Length: "
	  . length($range) . "\r\n\r\n$range") for @long;
ok( ask($other, 'kv/range',
		{ key => encode_base64('/app/a', ''), range_end => encode_base64('/app/b', '') })->{header},
	'another role is served');
my $n_answered = grep {
	vec(my $ready = '', fileno $_, 1) = 1;
	select($ready, undef, undef, 0);
} @long;
cmp_ok($n_answered, '<', 0.9 * @long, 'before a role that asks for much has all its answers');
@long = ();

my $memory = metrics($program)->{process_resident_memory_bytes};
my @idle;
for (1 .. $N_IDLE)
{
	push @idle, connection($program) // last;
	syswrite($idle[-1], $greeting);
}
is(scalar @idle, $N_IDLE, 'thousands of connections can be idle');
StoreCluster::poll('all to be accepted',
	sub { metrics($program)->{store_etcd_client_connections} >= $N_IDLE });
my $grown = (metrics($program)->{process_resident_memory_bytes} - $memory) / $N_IDLE;
cmp_ok($grown, '<', 30_000, 'an idle connection takes little memory') or diag($grown);
ok(can_put($program), 'a client with credentials is served beside them');
@idle = ();

# Where there is room for few, strangers give way.
my $small = start_program($N_DESCRIPTORS, '--memory', 50);
$small->{token} = $program->{token};
my $known = connection($small);
ok(can_put($small, $known), 'a client is known by its credentials');
@idle = map { connection($small) } 1 .. 3 * $N_DESCRIPTORS;
ok(can_put($small), 'a new one finds room among strangers');
ok(can_put($small, $known), 'and one that is known stays');
cmp_ok(metrics($small)->{too_many}, '>', $N_DESCRIPTORS, 'the strangers are counted');
@idle = ();

# A role that reads nothing of what it asks for.
ask($small, 'kv/put', { key => encode_base64('/app/a', ''),
	value => encode_base64('x' x 1_000_000, '') });
my $silent = connection($small);
my $request = $head . field('authorization', $small->{token});
syswrite($silent, join '', $greeting, map {
	frame(HEADERS, END_HEADERS, 2 * $_ + 1, $request)
	  . frame(DATA, END_STREAM, 2 * $_ + 1, "\0" . pack('N', 8) . "\x0a\x06/app/a")
} 1 .. 100);
ok(StoreCluster::poll('the end of it', sub { metrics($small)->{memory} }),
	'a client that keeps too much is ended, and counted');
ok(can_put($small), 'others are served');

for ($program, $small)
{
	$_->{run}->signal('TERM');
	ok($_->{run}->finish, 'the program ends in order') or diag($_->{log});
}
$cluster->has_no_crashes('the server never crashed');

done_testing();
