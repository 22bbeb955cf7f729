# Details of gRPC, the JSON gateway and the probes that etcd clients rely on.
# SEED replays the damaged requests.

use strict;
use warnings;

use EtcdCluster qw(b64);
use IO::Compress::Gzip qw(gzip);
use IO::Socket::INET;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Test::More;

my $MB = 1024 * 1024;
my $cluster = EtcdCluster->new(nodes => 1);
my ($node) = $cluster->nodes;

sub http
{
	my (@arguments) = @_;

	return join ' ', $cluster->http($node, @arguments);
}

# Send one gRPC message; return the status and the framed response.
sub grpc
{
	my ($method, $message, $encoding) = @_;
	my $headers = $cluster->file('headers');
	my @options = ('-D', $headers, '-H', 'content-type: application/grpc');

	push @options, '-H', "grpc-encoding: $encoding" if $encoding;
	my (undef, $body) = $cluster->http($node, "/$method",
		body => pack('C N/a*', $encoding ? 1 : 0, $message), curl => \@options);
	my ($status) = slurp_file($headers) =~ /grpc-status: (\d+)/;
	return wantarray ? ($status, $body) : $status;
}

sub compressed
{
	my ($bytes) = @_;

	gzip(\$bytes, \my $output, Minimal => 1) or die "gzip failed\n";
	return $output;
}

# JSON gateway
my $key = b64('k');
like(http('/v3beta/kv/put', body => qq({"key":"$key","value":"$key"})), qr/^200/, '/v3beta/');
like(http('/v3/kv/range', body => qq(\r\n {"key":"$key"}\t\n)), qr/"count":"1"/,
	'whitespace around a request');
$cluster->request($node, 'lease/grant', { ID => 1, TTL => 3600 });
like(http('/v3/lease/keepalive', body => qq( {"ID":1}\n{"ID":1}\r\n)),
	qr/\A200 (\{"result".*"TTL":"3600"\}\}\n){2}\z/, 'whitespace around streamed requests');
like(http('/v3/lease/keepalive', body => qq({"ID":1}\n{"ID")), qr/truncated message/,
	'a truncated request is still an error');

# Three watchers on one stream make several messages ready at once.
my $create = encode_json({ create_request => { key => b64('chunk') } });
my $watch = $cluster->stream($node, 'watch', "$create\n" x 3, curl => [qw(--http1.1 --raw)]);
$cluster->await($watch, qr/(?:"created".*){3}/s);
for my $length (1, 40_000, $MB, 2)
{
	$cluster->request($node, 'kv/put', { key => b64('chunk'), value => b64('x' x $length) });
}
$cluster->await($watch, qr/(?:"eHg=".*){3}\n\r\n\z/s);
$watch->{run}->kill_kill;
my @messages;
while ($watch->{output} =~ s/\A([0-9a-f]+)\r\n//)
{
	my $chunk = substr $watch->{output}, 0, hex($1) + 2, '';

	$chunk =~ s/[eH4h]{100,}//g;    # JSON::PP is slow
	push @messages, eval { decode_json($chunk) } // {};
}
is(scalar(grep { !$_->{result} } @messages), 0, 'each HTTP chunk of a watch is one message');
is(scalar(map { @{ $_->{result}{events} // [] } } @messages), 12, 'and no event is missing');

# gRPC
my $check = 'grpc.health.v1.Health/Check';
is_deeply([ grpc($check, '') ], [ 0, "\0\0\0\0\2\x08\1" ], 'the health service says SERVING');
is(grpc($check, "\x0a\x01x"), 5, 'an unknown service is NotFound');

my $range = 'etcdserverpb.KV/Range';
my $get = "\x0a\x01k";
is_deeply([ grpc($range, compressed($get), 'gzip') ], [ 0, (grpc($range, $get))[1] ], 'gzip');
is(grpc($range, compressed("\x0a") . compressed("\x01k"), 'gzip'), 0, 'gzip with two members');
is(grpc($range, substr(compressed($get), 0, -1), 'gzip'), 13, 'truncated gzip is Internal');
is(grpc($range, $get, 'snappy'), 12, 'another encoding is Unimplemented');
is(grpc($range, compressed("\0" x (11 * $MB)), 'gzip'), 8, 'the size limit applies after gzip');

my $seed = seed();
my @statuses;
for (1 .. 20)
{
	my $damaged = compressed($get x 20);

	substr $damaged, rand length $damaged, rand 3, chr rand 256;
	push @statuses, grpc($range, $damaged, 'gzip') // 'none';
}
like("@statuses ", qr/\A(?:0 |13 )+\z/, "damaged gzip always gets a status (seed $seed)");

# Large requests reach the server, which applies the configured limit.
my $large = 'x' x (10 * $MB);
is(grpc('etcdserverpb.KV/Put', "$get\x12\x80\x80\x80\x05$large"), 3, '10 MiB by gRPC');
like(http('/v3/kv/put', body => qq({"key":"$key","value":"@{[b64($large)]}"})),
	qr/etcdserver: request is too large/, '10 MiB as JSON');

# Probes and the metrics that etcd's alerting rules read
is(http('/livez?verbose'), "200 [+]serializable_read ok\nok\n", 'a verbose probe lists its checks');
like(http($_), qr/^404/, "$_ does not exist") for qw(/livez/linearizable_read /readyz/ /readyzz);
my %metrics = http('/metrics') =~ /^(\w+) (\d+)$/mg;
cmp_ok($metrics{etcd_server_quota_backend_bytes}, '>', $metrics{etcd_mvcc_db_total_size_in_bytes},
	'the quota includes the free space');

$cluster->configure($node, "store.min_free_space = '1000TB'");
ok(StoreCluster::poll('the alarm', sub { http('/health') =~ /^503 .*ALARM NOSPACE/ }),
	'/health reports an alarm');
like(http($_), qr/^200/, "$_ ignores it") for qw(/health?exclude=NOSPACE /readyz);

# With --memory=8, unauthenticated clients share 2 MB.
my $address = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $program = IPC::Run::start(
	[
		'store-etcd', '--memory=8', "--listen=$address",
		'--conninfo=' . $node->connstr('postgres'),
		'--cert=' . $cluster->file('server.crt'),
		'--key=' . $cluster->file('server.key'),
		'--client-ca=' . $cluster->file('ca.crt')
	]);
END { local $? = $?; $program->kill_kill if $program }
StoreCluster::poll('a listener', sub { IO::Socket::INET->new($address) });

sub padded_get
{
	my ($size, $certificate) = @_;

	return http('/v3/kv/range', url => "https://$address", as => $certificate,
		body => qq({"key":"$key") . ' ' x $size . '}');
}
like(padded_get(2 * $MB - 13, ''), qr/too many requests/, 'unauthenticated requests are bounded');
like(padded_get($MB, ''), qr/user name is empty/, "their memory is given back ($_)") for 1 .. 3;
like(padded_get(3 * $MB, 'app'), qr/"count":"1"/, 'authenticated clients may use more');

done_testing();
