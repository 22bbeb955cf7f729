# The rolling upgrade of doc/upgrades.md, under a kube-apiserver that keeps writing and watching.
# The cluster has three members with TLS, and is deployed by the latest release's own storectl.

use strict;
use warnings;

use Carp;
use File::Copy;
use InitCluster qw(deploy port etcd_url start await catch_up);
use IPC::Run;
use JSON::PP;
use Kubernetes;
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Storectl qw(capture storectl succeeds);
use Test::More;

plan skip_all => 'needs kube-apiserver'
  unless grep { -x "$_/kube-apiserver" } split /:/, $ENV{PATH};

my ($OLD, $NEW) = ((Releases::names())[-1], Releases::current());
my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;
my $LOAD = '/api/v1/namespaces/load/configmaps';
my $SHOP = '/api/v1/namespaces/shop';

my ($top, @members, $kubernetes, $filled, %clients, @sql_writes);
my (%library, %objects);    # the release that each member should have

END
{
	local $? = $?;
	$_->kill_kill for values %clients;
}

sub output_of
{
	my (@command) = @_;
	my ($status, $out, $err) = capture(@command);

	croak "@command: $err$out" if $status;
	return $out =~ s/\n$//r;
}

# As a role with a client certificate, or else as the server's owner.
sub sql
{
	my ($member, $query, $role) = @_;
	my $login = !$role ? "host=$top" : <<"CONNINFO";
host=127.0.0.1 user=$role sslmode=verify-full sslrootcert=$top/certs/ca.crt
sslcert=$top/certs/$role/client.crt sslkey=$top/certs/$role/client.key
CONNINFO

	return output_of(qw(psql -XAtq -v ON_ERROR_STOP=1 -d),
		"dbname=postgres port=${\ port($member)} $login", \"SELECT FROM store.barrier(); $query");
}

sub api
{
	my ($method, $path, $body) = @_;
	my @options = ('--fail-with-body', '-X', $method, $body ? ('--json', encode_json($body)) : ());

	return decode_json(output_of($kubernetes->curl_command($path, @options)));
}

sub etcd_command
{
	my ($member, $path) = @_;

	return (qw(curl --silent --fail-with-body --noproxy * --cacert), "$top/ca.crt",
		'--cert', "$top/kube.crt", '--key', "$top/kube.key", etcd_url($member) . $path);
}

sub deploy_old_release
{
	my $bindir = Releases::installation($OLD) . '/bin';
	local $ENV{PATH} = Releases::sources($OLD) . "/contrib/storectl/bin:$ENV{PATH}";

	like(output_of(qw(storectl --version)), qr/ \Q$OLD\E\b/, "storectl $OLD deploys");
	($top, @members) = deploy('--bindir', $bindir, '-c', 'store.history_retention=1d');
	%library = %objects = map { $_ => $OLD } @members;
	output_of(qw(storectl certs -d), "$top/certs", map { "--client=$_" } qw(kube app monitor));
	output_of(qw(storectl grant --create --certs), "$top/certs/admin", split ' ')
	  for 'kube write-keys --prefix /registry/', 'app write -n app', 'monitor monitor';
	return;
}

sub start_kubernetes
{
	my %files = ('ca.crt' => 'ca.crt',
		map { ("kube.$_" => "kube/client.$_", "server.$_" => "a/server.$_") } qw(crt key));

	copy("$top/certs/$files{$_}", "$top/$_") or croak "$files{$_}: $!" for keys %files;

	# Without its cache, the API server passes our watch and our lists on to the store.
	return Kubernetes->new(undef, files => $top, as => 'kube',
		urls => [ map { etcd_url($_) } @members ],
		flags => [ '--etcd-compaction-interval=0', '--watch-cache-sizes=configmaps#0' ]);
}

sub put_resource
{
	my ($member, $name, $value) = @_;

	return sql($member, <<"SQL", 'app');
SELECT resource_version, object -> 'spec' FROM store.put('{"apiVersion": "example.com/v1",
	"kind": "Widget", "metadata": {"name": "$name", "namespace": "app"}, "spec": $value}',
	ttl => '1 day')
SQL
}

# Return a list of ConfigMaps that only the history has afterwards.
sub fill
{
	put_resource('a', 'old' . $_ % 3, $_) for 1 .. 5;
	sql('b', q{SELECT store.delete('Widget', 'old0', 'app')}, 'app');
	api(POST => '/api/v1/namespaces', { metadata => { name => $_ } }) for qw(shop load);
	api(POST => "$SHOP/configmaps", { metadata => { name => $_ }, data => { v => $_ x 5000 } })
	  for qw(kept changed deleted);
	my $list = api(GET => "$SHOP/configmaps");

	api(PUT => "$SHOP/configmaps/changed", { metadata => { name => 'changed' } });
	api(DELETE => "$SHOP/configmaps/deleted");
	api(POST => "$SHOP/secrets", { metadata => { name => 's' }, stringData => { v => 'secret' } });
	api(POST => "$SHOP/events",
		{ metadata => { name => 'leased' }, involvedObject => { namespace => 'shop' } });
	$filled = api(GET => $LOAD)->{metadata}{resourceVersion};
	return $list;
}

# The rows that fill() has left.
sub old_data
{
	my ($member) = @_;

	return [ split /\n/, sql($member, <<"SQL") ];
SELECT 'resource', name, md5(r::text) FROM store.resources AS r WHERE name ~ '^old' ORDER BY 2;
SELECT 'key', name, md5(k::text) FROM store.keys AS k WHERE namespace = 'shop' ORDER BY key;
SELECT 'lease', l FROM store.leases AS l JOIN store.keys ON lease = id WHERE name = 'leased';
SELECT 'event', resource_version, md5(e::text) FROM store.events_all AS e
	WHERE resource_version <= $filled ORDER BY 2, 3;
SELECT 'key_event', revision, md5(e::text) FROM store.key_events AS e
	WHERE revision <= $filled ORDER BY 2, 3;
SQL
}

sub start_client
{
	my ($name, @request) = @_;

	# With curl's own user agent, the API server would spread an object over several lines.
	$clients{$name} = IPC::Run::start([ $kubernetes->curl_command(@request, '-A', $name) ],
		'<', '/dev/null', '>>', "$top/$name");
	return;
}

sub received
{
	my ($name) = @_;

	return map { decode_json($_) } -e "$top/$name" ? slurp_file("$top/$name") =~ /^(.+)\n/mg : ();
}

# Return "revision|name|value" for the ConfigMaps among some objects.
sub versions
{
	my (@all) = @_;

	return map { join '|', @{ $_->{metadata} }{qw(resourceVersion name)}, $_->{data}{v} }
	  grep { $_->{data} } @all;
}

sub acknowledged { return versions(received('writer')) }
sub watched { return versions(map { $_->{object} } received('watcher')) }

# Like any client, resume after the last event if the API server has ended the watch.
sub await_event
{
	my ($version) = @_;

	return StoreCluster::poll("the event $version", sub {
		unless ($clients{watcher} && $clients{watcher}->pumpable)
		{
			my ($revision) = split /\|/, (watched())[-1] // $filled;

			note("watching from revision $revision");
			start_client('watcher', "$LOAD?watch=1&resourceVersion=$revision");
		}
		return grep { $_ eq $version } watched();
	}) || croak 'the watch has stopped';
}

sub await_load
{
	my $wanted = acknowledged() + 3;

	StoreCluster::poll('writes', sub { acknowledged() >= $wanted }) or croak 'writes have stopped';
	return await_event((acknowledged())[-1]);
}

sub check_status
{
	my ($stage) = @_;
	my ($exit, $out) =
	  storectl(qw(status --json --timeout), $TIMEOUT, '--certs', "$top/certs/monitor");
	my %rows = map { $_->{name} => $_ } @{ decode_json($out) };
	my %is_pending = map { $_ => 1 } grep { $library{$_} ne $objects{$_} } @members;

	is($exit, %is_pending ? 4 : 0, "$stage: the exit status of storectl status");
	is_deeply(
		{ map { $_ => [ @{ $rows{$_} }{qw(version health)} ] } keys %rows },
		{ map { $_ => [ $objects{$_}, $is_pending{$_} ? 'WARNING' : 'OK' ] } @members },
		"$stage: it warns about the members that await their update") or diag($out);
	is(join(' ', sort map { $_->{state} } values %rows),
		'follower follower leader', "$stage: it shows that all members serve");
	return;
}

sub check_stage
{
	my ($stage, $member) = @_;

	await_load();
	push @sql_writes, put_resource($_, 'counter', scalar @sql_writes) for @members;
	is(sql($member, 'SELECT count(*) FILTER (WHERE agrees), max(problem) FROM store.verify()'),
		'3|', "$stage: store.verify() agrees");
	return check_status($stage);
}

sub replace_library
{
	my ($member) = @_;

	output_of(qw(pg_ctl stop -D), "$top/$member");
	await_load();
	start($member);
	catch_up($member);
	StoreCluster::poll('the endpoint', sub { !(capture(etcd_command($member, '/readyz')))[0] });
	$library{$member} = $NEW;
	return check_stage("new library on $member", $member);
}

sub update_objects
{
	my ($member) = @_;

	sql($member, 'ALTER EXTENSION store UPDATE');
	$objects{$member} = $NEW;
	return check_stage("update on $member", $member);
}

deploy_old_release();
$kubernetes = start_kubernetes();
my $past = fill();
my $old_data = old_data('a');
my %has_rows = map { /^(\w+)/ => 1 } @$old_data;
is(join(' ', sort keys %has_rows), 'event key key_event lease resource', 'there is data to lose');

my $PROTOCOL = 'SELECT protocol FROM store.status';
my $protocol = sql('a', $PROTOCOL);
my @switchover = ('switchover', '--certs', "$top/certs/admin");

succeeds([ @switchover, 'c' ], "the new storectl administers release $OLD");
start_client('writer', "$LOAD#[1-10000]", qw(--rate 10/s --json),
	'{"metadata": {"generateName": "w-"}, "data": {"v": "load"}}');
check_stage("release $OLD", 'a');

replace_library($_) for qw(a b);
succeeds(\@switchover, 'the leader hands over to a member with the new library');
check_stage('switchover', 'c');
replace_library('c');

update_objects($_) for qw(a b);
is(sql($_, $PROTOCOL), $protocol, "$_: the protocol waits for the last update") for @members;
update_objects('c');
ok(await($_, "SELECT ($PROTOCOL) > $protocol"), "$_: the protocol version rises") for @members;
check_stage("release $NEW", 'a');

# A write whose response was lost may be stored too, and must then be in the watch and the history.
delete($clients{writer})->kill_kill;
my $final = api(POST => $LOAD, { metadata => { name => 'final' }, data => { v => 'final' } });
my $end = $final->{metadata}{resourceVersion};
await_event(versions($final));

my @stored = versions(
	sort { $a->{metadata}{resourceVersion} <=> $b->{metadata}{resourceVersion} }
	grep { $_->{metadata}{resourceVersion} <= $end } @{ api(GET => $LOAD)->{items} });
my %is_stored = map { $_ => 1 } @stored;

note(acknowledged() . ' of ' . received('writer') . ' writes were acknowledged');
is_deeply([ grep { !$is_stored{$_} } acknowledged() ], [], 'no acknowledged write is lost');
is_deeply([ (watched())[ 0 .. $#stored ] ], \@stored, 'the watch got each write once, in order');
is_deeply(
	api(GET => "$SHOP/configmaps?resourceVersionMatch=Exact&resourceVersion="
		  . $past->{metadata}{resourceVersion}),
	$past, "a list at a revision of release $OLD is unchanged");

for my $member (@members)
{
	is_deeply(old_data($member), $old_data, "$member: the old data and history are unchanged");
	is_deeply([ split /\n/, sql($member, <<"SQL") ], \@stored, "$member: keys and their events");
SELECT revision, name, object #>> '{data,v}'
FROM store.key_events JOIN store.objects USING (kind, namespace, name)
WHERE namespace = 'load' AND revision <= $end ORDER BY 1
SQL
	is(sql($member, <<"SQL", 'app'), join("\n", @sql_writes), "$member: SQL writes and watch");
SELECT resource_version, object -> 'spec' FROM store.watch($filled, 'Widget', 'app')
WHERE type <> 'BOOKMARK'
SQL
}

my $lease = sql('a', q{SELECT lease FROM store.keys WHERE name = 'leased'});
is(api(GET => "$SHOP/events")->{items}[0]{metadata}{name}, 'leased', 'the Event has not expired');
output_of(etcd_command('b', '/v3/lease/revoke'), '--json', qq({"ID": "$lease"}));
is_deeply(api(GET => "$SHOP/events")->{items}, [], "it ends with its lease of release $OLD");

done_testing();
