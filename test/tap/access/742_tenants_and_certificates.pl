# storectl tenant, and revoked certificates, on three members with TLS.

use strict;
use warnings;

use AccessClients qw(curl etcd key put_key login psql_as);
use Guards ();
use InitCluster qw(deploy port crash start sql await catch_up);
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use StorectlAdvice;
use Test::More;

my ($top, @names) = deploy(qw(-c fsync=off -c shared_buffers=16MB));
my $certs = "$top/certs";
my ($admin, $blue) = map { "$certs/$_" } qw(admin blue);
local $ENV{STORECTL_CERTS} = $admin;
my ($DENIED, $NO_SPACE, $COMPACTED) = (7, 8, 11);

sub copy_of { my ($from, $to) = @_; capture('cp', '-r', $from, "$top/$to"); return "$top/$to" }
sub everywhere { my ($as, $key) = @_; return join ' ', map { put_key($as, $_, $key, 1) } @names }

# Start a process, and wait for its first output.
sub background
{
	my (@command) = @_;
	my $output = '';
	my $process = IPC::Run::start(\@command, '<', \undef, '>', \$output, '2>&1',
		IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));

	$process->pump until $output =~ /\n/x;
	return ($process, \$output);
}

sub watch
{
	my ($directory, $member, %request) = @_;
	my $body = encode_json({ create_request => \%request });

	return background(curl($directory, $member, '/v3/watch', '--data', $body));
}

sub until_match
{
	my ($process, $output, $pattern) = @_;

	$process->pump while $$output !~ $pattern && $process->pumpable;
	$process->kill_kill;
	return $$output;
}

# Adding.
is(put_key($admin, a => '/used/k', 1), 0, 'a key of somebody else');
succeeds([qw(tenant add blue --max-keys 100 --max-size 4kB)], 'tenant add');
is(everywhere($blue, '/blue/secret'), '0 0 0', 'the tenant writes through every member');
is(put_key($blue, a => '/blue2/k', 1), $DENIED, 'but only its own keys');
my $key = slurp_file("$blue/client.key");
succeeds([qw(tenant add blue --max-keys 50)], 'a repetition');
is(slurp_file("$blue/client.key"), $key, 'keeps the key');
like(succeeds([ qw(tenant list), @$_ ], "list @$_"),
	qr{^blue\s+/blue/\s+1\s+50\s.*4096[ ]bytes$}mx, 'shows usage and limits')
  for [], [ '--certs', $blue ];
succeeds([qw(tenant add green)], 'another tenant');
unlike(succeeds([ qw(tenant list --certs), $blue ], 'list'), qr/green/x,
	'is hidden from the first');
fails([ qw(tenant add), @{ $_->[0] } ], 1, $_->[1], "refused: @{ $_->[0] }")
  for [ [qw(inner --prefix /blue/inner/)], qr/overlaps/x ], [ ['used'], qr/already[ ]has[ ]1/x ],
  [ ['a'], qr/member/x ], [ ['admin'], qr/reserved/x ], [ ['postgres'], qr/not[ ]a[ ]tenant/x ],
  [ [qw(blue --prefix /other/)], qr/has[ ]the[ ]prefix/x ];
fails([qw(tenant delete used)], 1, qr/not[ ]a[ ]tenant/x, 'deleting what is no tenant')
  if succeeds([qw(grant used monitor --create)], 'a role');

# A full quota lets an API server delete.
sub pod
{
	my ($name, $metadata, $size) = @_;

	return put_key($blue, a => "/blue/pods/shop/$name", qq|{"apiVersion": "v1", "kind": "Pod",
		"metadata": {"namespace": "shop", "name": "$name"$metadata}, "x": "| . 'x' x $size . '"}');
}
my $DELETING = ', "deletionTimestamp": "2027-01-01T00:00:00Z"';
is(pod(web => '', 100), 0, 'a Pod');
succeeds([qw(tenant add blue --max-size 100)], 'the quota is lowered');
is(pod(web => '', 101), $NO_SPACE, 'the Pod cannot grow');
is(pod(new => $DELETING, 1), $NO_SPACE, 'no new one is excused');
is(pod(web => '}, "status": {"conditions": [{"type": "DisruptionTarget"}]', 100), 0,
	'but it can be evicted');
is(pod(web => $DELETING, 200), 0, 'and its deletion can begin');

# API servers store built-in kinds as protobuf.  The fields are metadata and status.
sub protobuf_pod
{
	my ($metadata, @rest) = @_;

	return put_key($blue, a => '/blue/pods/shop/web', "k8s\0" . Guards::pb(
			1 => Guards::pb(1 => 'v1', 2 => 'Pod'),
			2 => Guards::pb(1 => Guards::pb(1 => 'web', 3 => 'shop', @$metadata), @rest)));
}
my @condition = map { [ 3 => Guards::pb(2 => Guards::pb(1 => $_, 6 => 'x' x 1000)) ] }
  qw(Ready DisruptionTarget);
is(protobuf_pod([], @{ $condition[0] }), $NO_SPACE, 'in protobuf, too, the Pod cannot grow');
is(protobuf_pod([], @{ $condition[1] }), 0, 'except for an eviction');
is(protobuf_pod([ 2 => 'x' x 2000, 9 => Guards::pb(1 => \1_800_000_000) ]), 0, 'or a deletion');
my $big = "$top/big.json";
append_to_file($big, encode_json({ key => key('/blue/pods/shop/web'),
	value => key(qq|{"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "shop",
		"name": "web"$DELETING}, "x": "| . 'x' x 1_100_000 . '"}') }));
like((capture(curl($blue, a => '/v3/kv/put', '--data', "\@$big")))[1], qr/space[ ]exceeded/x,
	'within a bounded reserve');
succeeds([qw(tenant add blue --max-size 1MB)], 'the quota is raised');

# Deleting, while a member is down.
my $first = copy_of($blue, 'first');
my $revision = etcd($blue, a => 'kv/range', key => key('/blue/secret'))->{header}{revision};
my @leases = map { etcd($blue, a => 'lease/grant', TTL => 600)->{ID} } 1, 2;
etcd("$certs/green", a => 'kv/put', key => key('/green/k'), lease => $leases[1]);
sql(a => q{SELECT store.retain(NULL, '1 day', origin => o)
	FROM unnest('{/blue, /blue2}'::text[]) o});
succeeds([ qw(grant helper), @$_ ], "a guest: @$_")
  for [qw(read-keys --prefix /blue/sub/ --create)], [qw(read --origin /blue)],
  [qw(read-keys --key /blue/ --from-key)], [qw(write-keys --prefix /used/)];
succeeds([qw(quota set /blue/sub/ --max-keys 1)], 'a nested quota');
fails([ qw(tenant delete), $_->[0], qw(--prefix /used/ --yes) ], 1, $_->[1], "deleting $_->[0]")
  for [ nobody => qr/no[ ]role/x ], [ used => qr/other[ ]roles[ ]write/x ];
is(sql(a => q{SELECT count(*) FROM store.keys WHERE key = '/used/k'}), 1, 'keeps the keys');
my @watch = watch($first, b => key => key('/blue/secret'));
crash('c');
fails([qw(tenant delete blue)], 5, qr/2[ ]keys/x, 'deleting needs a confirmation');
is(put_key($first, a => '/blue/secret', 1), 0, 'and changes nothing without');
StorectlAdvice::killed_after($_, qw(tenant delete blue --yes))
  for qw(revoke_certificate revoke_access DeleteRange remove_quota);
fails([qw(tenant add blue --new-key)], 1, qr/was[ ]deleted/x, 'a successor must wait for the end');
succeeds([qw(tenant delete blue --yes)], "tenant delete, run $_") for 1, 2;
catch_up('a');
is(sql(a => q{SELECT (SELECT count(*) FROM store.keys WHERE key LIKE '/blue/%'),
		(SELECT array_agg(id) FROM store.leases), (SELECT array_agg(origin) FROM store.retention),
		(SELECT array_agg(prefix) FROM store.quotas), to_regrole('blue')}),
	"0|{$leases[1]}|{/blue2}|{/green/}|", "nothing of it is left, and all of its neighbors'");
is(sql(a => q{SELECT string_agg(access, ' ' ORDER BY access) FROM store.grants
	WHERE role = 'helper'}), 'read-keys write-keys', 'a guest keeps only its wider grants');
ok(!-e $blue, 'its directory is gone');
like(until_match(@watch, qr/canceled/x), qr/permission[ ]denied/x, 'its watch is canceled');

# The successor.
succeeds([qw(tenant add blue)], 'a successor');
isnt(slurp_file("$blue/client.key"), $key, 'has another key');
is(put_key($blue, a => '/blue/secret', 'second'), 0, 'and writes');
start('c');
ok(StoreCluster::poll('c', sub { put_key($blue, c => '/blue/k', 1) eq '0' }), 'also through c');
is(everywhere($first, '/blue/secret'), "$DENIED $DENIED $DENIED", 'the old certificate is refused');
like(psql_as(login($first, c => 'blue'), 'SELECT 1'), qr/revoked/x, 'in SQL too');
my %past = (key => key('/blue/secret'), revision => $revision);
is(etcd($blue, c => 'kv/range', %past)->{code}, $COMPACTED, 'the past looks compacted');
is(etcd($blue, c => 'kv/txn', success => [ { request_range => \%past },
	{ request_put => { key => key('/blue/t') } } ])->{code}, $COMPACTED, 'also in a transaction');
ok(etcd($admin, c => 'kv/range', %past)->{kvs}, 'although an administrator can read it');
my $start = sql(a => q{SELECT history_start FROM store.grants WHERE role = 'blue'});
my ($early, $events) =
  map { until_match(watch($blue, a => key => $past{key}, start_revision => $_), qr/cancel|kv/x) }
  $revision, $start;
like($early, qr/"compact_revision":"$start"/x, 'a watch is told where to begin');
ok($events =~ /c2Vjb25k/x && $events !~ /DELETE/x, 'and from there gets only its own events');
is(psql_as(login($blue, a => 'blue'),
		q{SELECT count(*), count(previous_value) FROM store.key_history}),
	'2|0', 'SQL shows only those too');
like(psql_as(login($blue, a => 'blue'),
	"SELECT * FROM store_internal.etcd_changes($revision, '/blue/secret', NULL, 0, NULL)"),
	qr/compacted/x, 'by any function');
succeeds([ qw(grant blue), @$_ ], "grant @$_")
  for [qw(write-keys --prefix /blue/)], [qw(read-keys --prefix /blue/)], [qw(read --origin /blue)];
is(etcd($blue, a => 'kv/range', %past)->{code}, $COMPACTED, 'further grants show no more');
is(psql_as(login($blue, a => 'blue'), q{SELECT (SELECT count(*) FROM store.object_events),
	(SELECT count(*) FROM store.object_states)}), '0|0', "nor the predecessor's objects");

# Any other key with the tenant's name is refused, even if nobody has revoked it.
my $other = copy_of($certs, 'other_certs');
unlink glob "$other/blue/client.*";
succeeds([ 'certs', '-d', $other ], 'another certificate for the name');
is(put_key("$other/blue", a => '/blue/k', 1), $DENIED, 'is refused');
like(psql_as(login("$other/blue", a => 'blue'), 'SELECT 1'), qr/another[ ]key/x, 'in SQL too');
fails([ qw(tenant add blue --certs), "$other/admin" ], 1, qr/lacks[ ]the[ ]tenant/x,
	'and does not replace the key by accident');
my $second = copy_of($blue, 'second');
succeeds([qw(tenant add blue --new-key)], 'a new key');
is(join(' ', map { put_key($_, b => '/blue/k', 1) } $second, $blue), "$DENIED 0",
	'replaces the old');

# The steps of release 0.3 would give a successor the certificates and the history.
my @grant = qw(grant old write-keys --prefix /old/);
succeeds([ @grant, '--create' ], 'a tenant by hand');
put_key($admin, a => '/old/k', 1);
succeeds([ @grant, $_ ], "its grant can be repeated after $_") for qw(--revoke --create --revoke);
etcd($admin, a => 'kv/deleterange', key => key('/old/k'));
fails([ @grant, '--create' ], 1, qr/in[ ]use[ ]before/x, 'but not once its keys are gone');
succeeds([qw(tenant delete old --prefix /old/ --yes)], 'the hint works');

# A role of the host keeps its login.
sql(b => q{CREATE ROLE dba LOGIN PASSWORD 'own'});
my @password = (qw(grant dba monitor --password-stdin), \"new\n");
fails(\@password, 1, qr/another[ ]purpose/x, "a password for one server's own role");
sql($_ => q{CREATE ROLE dba LOGIN PASSWORD 'own' CREATEROLE}) for qw(a c);
fails(\@password, 1, qr/privileged/x, 'or for a privileged one');
succeeds([qw(grant dba monitor --create)], '--create');
is(sql(b => q{SELECT pg_has_role('dba', 'store_certificate_users', 'MEMBER')}),
	'f', 'does not make a role with a password need a certificate');
for my $role ([ 'switched', '--create' ], [ 'switched_here', '--create', '--local' ])
{
	my ($name, $create, @local) = @$role;

	succeeds([ 'grant', $name, 'monitor', $create, @local ], "$name logs in with a certificate");
	fails([ 'grant', $name, 'monitor', @local, '--password-stdin', \"new\n" ],
		0, qr/no[ ]longer.*certificate/x, 'a password warns that this ends');
}
fails([qw(grant pg_monitor read -n shop)], 0, qr/is[ ]local/x, 'a grant to a predefined role');
like(succeeds([qw(grant --list pg_monitor)], 'the list'), qr/read.*shop\s+local/x, 'shows it');
succeeds([qw(grant pg_monitor read -n shop --revoke)], 'its revocation');

# Revoking a client, and a superuser.
succeeds([ 'certs', '-d', $certs, qw(--client app) ], 'a client');
succeeds([ qw(grant app), @$_ ], 'its grant')
  for [qw(write-keys --prefix /app/ --create)], ['read'];
for my $name (qw(app admin))
{
	my $role = $name eq 'admin' ? 'store_admin' : $name;
	my $leaked = copy_of("$certs/$name", "leaked_$name");
	my ($session) = background(qw(psql -XAtq), login($leaked, b => $role),
		'-c', 'SELECT 1', '-c', q{SELECT store.wait_for(1000000000, '10 min')});
	my $sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename = '$role'"
	  . q{ AND query ^@ 'SELECT store.wait_for'};

	@watch = watch($leaked, c => key => key('/app/k'));
	ok(await(b => "SELECT ($sessions) = 1"), "$name has a session");
	succeeds([ 'certs', '-d', $certs, '--revoke', $name ], "certs --revoke $name");
	ok(await(b => "SELECT ($sessions) = 0"), 'which is ended');
	$session->kill_kill;
	is(everywhere("$certs/$name", '/app/k'), '0 0 0', 'the new certificate works');
	is(everywhere($leaked, '/app/k'), "$DENIED $DENIED $DENIED", 'the leaked one does not');
	unlike(until_match(@watch, qr/canceled|events/x), qr/events/x, 'its watch gets no more events');
	like(psql_as(login($leaked, $_ => $role), 'SELECT 1'), qr/revoked/x, "$_ refuses its login")
	  for @names;
}
like(slurp_file("$top/b/server.log"), qr/revoked[.][ ]The[ ]client's[ ]address[ ]is[ ]127[.]/x,
	'the log says where such a login came from');
like(slurp_file("$top/a/server.log"), qr/not[ ]accepting[ ]clients:.*has[ ]not[ ]joined/x,
	'and that a new member was waiting for the others');
fails([ 'certs', '-d', $certs, '--revoke', "$certs/ca.crt" ], 1, qr/depends[ ]on/x,
	'the CA in use cannot be revoked');
fails([ 'certs', '-d', $certs, '--revoke', "$admin/client.crt" ], 1, qr/this[ ]session/x,
	"nor the session's own certificate");
like((capture(curl("$certs/app", a => '/clients')))[1], qr/monitor[ ]grant/x,
	'a client cannot list the others');

for my $command ([qw(member sync)], ['recover'])
{
	sql(a => q{SELECT store.unrevoke_certificate(public_key) FROM store.revoked_certificates
		WHERE reason ~ 'revoke app'});
	catch_up(@names);
	like((storectl('status'))[1], qr/revocation_missing/x, 'status notices a lost revocation');
	succeeds([ @$command, qw(--from a --yes) ], "@$command");
	is(put_key("$top/leaked_app", a => '/app/k', 1), $DENIED, 'repeats it');
}

# A revocation does not lock out the users of other databases, and a superuser can suspend it.
my $rules = slurp_file("$top/b/pg_hba.conf");
unlink "$top/b/pg_hba.conf";
append_to_file("$top/b/pg_hba.conf", "hostssl template1 store_admin all cert\n$rules");
my $revoked = login("$top/leaked_admin", b => 'store_admin');
for my $case ([ on => "$revoked dbname=template1" ], [ off => $revoked ], [ on => $revoked, 1 ])
{
	my ($setting, $login, $is_refused) = @$case;

	sql(b => $_)
	  for "ALTER SYSTEM SET store.certificate_revocation = $setting", 'SELECT pg_reload_conf()';
	ok(StoreCluster::poll('the login', sub { psql_as($login, 'SELECT 1') eq '1' xor $is_refused }),
		"with revocations $setting, the login " . ($is_refused ? 'fails' : 'works'));
}

# A member whose key has leaked is refused in both directions, until it has a new one.
my $member = copy_of("$certs/c", 'leaked_c');
like(psql_as(login($member, a => 'store_peer'), 'SELECT 1'), qr/^1$/x,
	"a member's certificate works");
succeeds([ 'certs', '-d', $certs, qw(--revoke c) ], 'certs --revoke c');
like(psql_as(login($member, a => 'store_peer'), 'SELECT 1'), qr/revoked/x, 'no longer');
ok(await(a => q{SELECT count(*) > 0 FROM store.problems
	WHERE 'c' = ANY (members) AND message ~ 'server''s certificate.*revoked'}),
	'nor does its server');
fails([ 'certs', '-d', $certs, qw(--revoke b) ], 1, qr/no[ ]quorum.*storectl[ ]init/sx,
	'a second member is not cut off meanwhile');
fails([ 'certs', '-d', $certs, '--revoke', "$certs/b/server.crt" ],
	1, qr/uses[ ]this[ ]key/x, 'nor by its certificate file');
is(put_key($admin, b => '/k', 1), 0, 'so the cluster serves');
succeeds([ 'init', "$certs/c", '-D', "$top/c" ], 'init installs the new one');
ok(StoreCluster::poll('c', sub { put_key($admin, c => '/k', 1) eq '0' }), 'and the member is back');

# ssl_crl_file.
my $crl = "$top/list.crl";
capture('/usr/bin/python3', '-c', <<'PYTHON', $certs, $crl);
import datetime, sys
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
def read(name): return open(f"{sys.argv[1]}/{name}", "rb").read()
now, day = datetime.datetime.now(), datetime.timedelta(2)
crl = x509.CertificateRevocationListBuilder().last_update(now - day).next_update(now + day)
crl = crl.issuer_name(x509.load_pem_x509_certificate(read("ca.crt")).subject)
for name in "app/client.crt", "b/server.crt":
    serial = x509.load_pem_x509_certificate(read(name)).serial_number
    entry = x509.RevokedCertificateBuilder().serial_number(serial).revocation_date(now - day)
    crl = crl.add_revoked_certificate(entry.build())
crl = crl.sign(serialization.load_pem_private_key(read("ca.key"), None), hashes.SHA256())
open(sys.argv[2], "wb").write(crl.public_bytes(serialization.Encoding.PEM))
PYTHON
succeeds([ 'certs', '-d', "$top/foreign", 'a' ], 'another CA');
my $foreign = slurp_file("$top/foreign/ca.crt");
append_to_file($crl, $foreign);
sql(a => "SELECT store.${_}revoke_certificate('$foreign')") for '', 'un';
capture('cp', "$certs/ca.crt", "$top/foreign/admin");
like(psql_as(login("$top/foreign/admin", a => 'store_admin'), 'SELECT 1'), qr/SSL[ ]error/x,
	'no record makes it trusted');
sql(a => $_) for "ALTER SYSTEM SET ssl_crl_file = '$crl'", 'SELECT pg_reload_conf()';
ok(StoreCluster::poll('the list', sub { put_key("$certs/app", a => '/app/k', 1) eq 'TLS' }),
	'the etcd endpoint honors ssl_crl_file');
is(put_key($blue, a => '/blue/k', 1), 0, 'and serves other clients');
is(put_key("$top/foreign/admin", a => '/k', 1), 'TLS', 'but trusts no certificate in that file');
like(sql(a => q{SELECT message FROM store_internal.compare_members(store_internal.ask_members())
	WHERE member = 'b'}), qr/ssl_crl_file/x,
	'so do connections to other members');

mkdir "$top/lists" or die "mkdir: $!\n";
capture(qw(openssl crl -in), $crl, -out => "$top/lists/list.crl");
capture(qw(openssl rehash), "$top/lists");
sql(a => "ALTER SYSTEM $_") for 'RESET ssl_crl_file', "SET ssl_crl_dir = '$top/lists'";
sql(a => 'SELECT pg_reload_conf()');
ok(await(a => q{SELECT count(*) > 0 FROM store.problems
	WHERE 'b' = ANY (members) AND message ~ 'ssl_crl_dir'}), 'they also honor ssl_crl_dir');

done_testing();
