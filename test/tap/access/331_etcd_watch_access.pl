# Watchers get no event that follows a revocation, and valid clients survive "auth enable".

use strict;
use warnings;

use Borrowed;
use EtcdCluster qw(b64);
use IPC::Run;
use JSON::PP;
use Test::More;

# More than one check takes.
my $MANY = 600;
my $SECRET = b64('private');

my $cluster = EtcdCluster->new(nodes => 1,
	conf => "store.etcd_anonymous_role = 'app'\nstore.max_apply_delay = 1h\n");
my ($node) = $cluster->nodes;

$cluster->add_role('operator', write => '');
$cluster->sql_everywhere(q{SELECT store.grant_admin('operator')});

sub call
{
	my ($method, %message) = @_;
	my $response = $cluster->request($node, $method, \%message, as => 'operator');

	return $response->{header} ? $response : die "$method: $response->{message}\n";
}

sub put
{
	my ($key, $value) = @_;

	return call('kv/put', key => b64($key), value => b64($value))->{header}{revision};
}

sub log_in
{
	my ($password) = @_;

	return call('auth/authenticate', name => 'web', password => $password)->{token};
}

# One stream with a watcher for each key, numbered from 0.
sub watch
{
	my ($options, @keys) = @_;
	my $requests = join '', map { encode_json({ create_request => { key => b64($_) } }) } @keys;
	my $stream = $cluster->stream($node, 'watch', $requests, %$options);

	await_count($stream, '"created":true', scalar @keys) or die "no watch: $stream->{output}\n";
	return $stream;
}

sub count
{
	my ($stream, $text) = @_;

	return scalar(() = $stream->{output} =~ /\Q$text\E/gx);
}

sub await_count
{
	my ($stream, $text, $n) = @_;

	$stream->{run}->pump while count($stream, $text) < $n && $stream->{run}->pumpable;
	return count($stream, $text) == $n;
}

# Wait for an event, so that the stream has no recent change of permissions left to notice.
sub settle
{
	my ($stream, $key) = @_;

	put($key, 'settled');
	return await_count($stream, b64('settled'), 1) || die "no event: $stream->{output}\n";
}

# The stream watches $MANY times "lost", and then "kept".
sub loses_only_one_key
{
	my ($name, $stream, $revoke) = @_;

	settle($stream, 'kept');
	$revoke->();
	put('lost', 'private');
	put('kept', 'public');
	ok(await_count($stream, b64('public'), 1), "$name: the permitted watcher misses nothing");
	ok(await_count($stream, 'permission denied', $MANY), "$name: all others are canceled");
	is(count($stream, $SECRET), 0, "$name: without an event from after the revocation");
	$stream->{run}->kill_kill;
	return;
}

sub start_etcdctl
{
	my (@arguments) = @_;
	my $client = { output => '' };

	$client->{run} = IPC::Run::start(
		[
			Borrowed::program('etcdctl'), '--endpoints=' . $cluster->url($node),
			'--dial-timeout=1m', $cluster->tls_arguments(as => ''), @arguments
		],
		'<', \undef, '>&', \$client->{output},
		IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	return $client;
}

sub await_output
{
	my ($client, $pattern, $action) = @_;

	return StoreCluster::poll("output $pattern",
		sub {
			$action->();
			$client->{run}->pumpable or die "etcdctl has ended: $client->{output}\n";
			$client->{run}->pump_nb;
			return $client->{output} =~ $pattern;
		});
}

# PostgreSQL roles.
$cluster->add_role('reader', read => 'kept');
$cluster->sql_everywhere(q{SELECT store.grant_keys('reader', 'read', 'lost')});
loses_only_one_key(
	'key grant',
	watch({ as => 'reader' }, ('lost') x $MANY, 'kept'),
	sub { $cluster->sql_everywhere(q{SELECT store.revoke_keys('reader', 'read', 'lost')}) });

my $stream = watch({ as => 'reader' }, 'kept');
settle($stream, 'kept');
$cluster->sql_everywhere('ALTER ROLE reader NOLOGIN');
put('kept', 'private');
ok($cluster->await($stream, qr/permission[ ]denied/x), 'NOLOGIN cancels a watcher');
is(count($stream, $SECRET), 0, 'before its next event');
$stream->{run}->kill_kill;

my $waiting = "SELECT encode(kv, 'escape') FROM store_internal.etcd_changes("
  . put('kept', 'current') . ", 'kept', NULL, 0, '1min')";
my $session = IPC::Run::start(
	[ qw(psql -XAtq -d), $node->connstr('postgres'), -c => 'SET ROLE reader', -c => $waiting ],
	'>&', \my $output);
$node->poll_query_until('postgres', <<'SQL') or die "the session does not wait\n";
SELECT count(*) = 1 FROM pg_stat_activity
WHERE query ^@ 'SELECT encode(kv' AND wait_event_type = 'Extension'
SQL
$cluster->sql_everywhere(q{SELECT store.revoke_keys('reader', 'read', 'kept')});
put('kept', 'revoked');
$session->finish;
like($output, qr/permission[ ]denied/x, 'a wait in SQL ends with the grant');

# Clients get their passwords first.
call('auth/user/add', name => $_, password => 'secret') for qw(root web);
call('auth/user/grant', user => 'root', role => 'root');
call('auth/role/add', name => 'web');
call('auth/user/grant', user => 'web', role => 'web');
call('auth/role/grant', name => 'web', perm => { key => b64($_) }) for qw(kept lost);

for my $case ([ '3.4', 'secret', 'token' ], [ '3.4', 'wrong', 'not enabled' ],
	[ '3.7', 'secret', 'not enabled' ])
{
	my ($version, $password, $expected) = @$case;
	my $response = $cluster->request($node, 'auth/authenticate',
		{ name => 'web', password => $password },
		curl => [ -H => "client-api-version: $version" ]);

	like($response->{token} ? 'token' : $response->{message},
		qr/\Q$expected\E$/x, "a login of a $version client with '$password': $expected");
}

my $lease = sprintf '%x', call('lease/grant', ID => 7, TTL => 60)->{ID};
my $renewer = start_etcdctl(qw(--user web:secret lease keep-alive), $lease);
my $watcher = start_etcdctl(qw(--user web:secret watch kept));
my $anonymous = watch({ as => '' }, 'kept');

await_output($renewer, qr/keepalived/x, sub { });
await_output($watcher, qr/before/x, sub { put('kept', 'before') });
call('auth/enable');
$renewer->{run}->pump_nb;
$renewer->{output} = '';
put('kept', $_) for qw(private last);
ok(await_output($watcher, qr/private\n.*last\n/sx, sub { }),
	'a client with a password misses no event across "auth enable"');
ok(await_output($renewer, qr/keepalived/x, sub { }), 'and keeps its lease alive');
ok($cluster->await($anonymous, qr/"code":14.*user[ ]name[ ]is[ ]empty/x),
	'an anonymous stream is ended');
is(count($anonymous, $SECRET), 0, 'before its next event');
$_->{run}->kill_kill for $renewer, $watcher, $anonymous;

# etcd users.
my %user = (as => '', token => log_in('secret'));
loses_only_one_key(
	'permission',
	watch(\%user, ('lost') x $MANY, 'kept'),
	sub { call('auth/role/revoke', role => 'web', key => b64('lost')) });

$stream = watch(\%user, 'kept');
settle($stream, 'kept');
call('auth/user/changepw', name => 'web', password => 'changed');
put('kept', 'private');
ok($cluster->await($stream, qr/"code":14.*invalid[ ]auth[ ]token/x),
	'a new password ends a stream');
is(count($stream, $SECRET), 0, 'before its next event');
$stream->{run}->kill_kill;

# A watcher that reads the history, while the change feed has not noticed the revocation.
sub stop_reader
{
	my ($wait) = @_;
	my $query = "SELECT pid FROM pg_stat_activity WHERE query ^@ 'SELECT revision'"
	  . " AND wait_event_type = '$wait'";
	my $pid = StoreCluster::poll("a session in a $wait wait",
		sub { $node->safe_psql('postgres', $query) });

	kill 'STOP', $pid;
	return $pid;
}

$user{token} = log_in('changed');
my $start = put('kept', 'past');
my $synced = watch({}, 'other');
settle($synced, 'other');
my $feed = stop_reader('Extension');
my $blocker = $node->background_psql('postgres');

$blocker->query_safe('BEGIN; LOCK store.key_events_0');
$stream = $cluster->stream($node, 'watch',
	{ create_request => { key => b64('kept'), start_revision => $start } }, %user);
$cluster->await($stream, qr/"created":true/x);
my $history = stop_reader('Lock');
$blocker->quit;
call('auth/user/revoke', name => 'web', role => 'web');
put('kept', 'private');
kill 'CONT', $history;
ok($cluster->await($stream, qr/permission[ ]denied|$SECRET/x), 'a watcher that is behind ends');
is(count($stream, $SECRET), 0, 'before the first event after the revocation');
kill 'CONT', $feed;
$_->{run}->kill_kill for $stream, $synced;

$cluster->has_no_crashes('no server crashed');
done_testing();
