# One prefix is saved, restored and rolled back in a live store, and nothing else changes.

use strict;
use warnings;

use IPC::Run;
use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use StorectlAdvice;
use StorectlGuards qw(refuses answer keys_of files);
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.max_apply_delay = 10min");
my $directory = PostgreSQL::Test::Utils::tempdir();
my ($own, $full) = map { "$directory/$_.snapshot" } qw(blue full);
my @admin = ('--dsn', $node->connstr('postgres'));
my @blue = ('--dsn', $node->connstr('postgres') . ' user=blue');
my @restore = (qw(snapshot restore --prefix /blue/), @blue);

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub blue { return keys_of($node, '^/blue/') }
sub everything { return keys_of($node, '') }

sub others
{
	return sql(q{SELECT * FROM store.keys WHERE key NOT LIKE '/blue/%' ORDER BY key;
		SELECT * FROM store.key_events WHERE key NOT LIKE '/blue/%' ORDER BY revision;
		SELECT cluster_id, compacted_revision FROM store.status});
}

sub damage
{
	return sql(q{SELECT del('/blue/configmaps/shop/a'), put('/blue/plain', 'a longer value'),
		put('/blue/configmaps/shop/new', object('ConfigMap', 'shop', 'new')),
		etcd('Lease/LeaseRevoke', ARRAY[pb(1, 7)])});
}

sql(q{CREATE EXTENSION store; CREATE ROLE blue LOGIN; ALTER ROLE blue SET log_statement = 'all';
	SELECT store.grant_keys('blue', 'write', '/blue/'), store.grant_monitor('blue')});
KeyObjects::install($node);
sql(<<'SQL');
SELECT store.retain(NULL, '1 day', origin => '/blue', except_kinds => '{Event}');
SELECT store.put(object('Note', 'shop', 'a')), etcd('Lease/LeaseGrant',
	ARRAY[pb(1, 9999) || pb(2, 7)]);
SELECT put(tenant || '/configmaps/shop/a', object('ConfigMap', 'shop', 'a', '{"data": "hunter2"}')),
	put(tenant || '/plain', 'v') FROM unnest('{/amber, /blue, /blue2, /green}'::text[]) AS tenant;
SELECT put('/blue/many/' || i, '') FROM generate_series(1, 150) AS i;
SELECT etcd('KV/Put', ARRAY[pb(1, '/blue/events/shop/e') || pb(2,
	object('Event', 'shop', 'e')::text) || pb(3, 7)]);
SQL
my ($original, $others, $then) = (blue(), others(), sql('SELECT clock_timestamp()'));

like(succeeds([ qw(snapshot save --prefix /blue/), $own, @blue ], 'a tenant saves its keys'),
	qr{\s 0 \s+ 153 \s+ 1 \s .* /blue/$}mx, 'and no others');
succeeds([ qw(snapshot save --history), $full, @admin ], 'a full snapshot');
my $saved = sub { files($directory) };
refuses($saved, [ qw(snapshot save --prefix /green/), "$directory/x", @blue ], 1,
	qr/permission \s denied/x,
	"another tenant's prefix");
refuses($saved, [ qw(snapshot save --prefix /blue/), $full, @blue ], 1, qr/the \s whole \s store/x,
	'a prefix in place of a full snapshot');
refuses($saved, [ qw(snapshot save --prefix /green/), $own, @admin ], 1, qr/another \s prefix/x,
	'or of another prefix');
refuses($saved, [ qw(snapshot save --prefix /typo/), "$directory/x", @admin ], 1, qr/no \s key/x,
	'a prefix without keys');
mkdir "$directory/dated";
succeeds([ qw(snapshot save --keep 1 --prefix), $_, "$directory/dated", @admin ],
	"a dated file of $_")
  for '/blue/', '/green/';
is(scalar(() = glob "$directory/dated/*"), 2, "--keep deletes no other tenant's file");
sql(q{CREATE ROLE least LOGIN; SELECT store.grant_keys('least', 'read', '/blue/');
	SELECT put('/blue/plain', 'v')});
my $cluster_id = sql('SELECT cluster_id FROM store.status');
like(succeeds([ qw(snapshot save --keep 1 --prefix /blue/), "$directory/dated", '--dsn',
	$node->connstr('postgres') . ' user=least' ], 'a tenant without the monitor grant'),
	qr/$cluster_id/x, 'records the cluster');
is(scalar(() = glob "$directory/dated/*"), 2, 'and so deletes its earlier file');

for my $file ($own, $full)
{
	damage();
	like(succeeds([ @restore, $file, '--dry-run' ], 'a dry run'),
		qr/^total \s+ 2 \s+ 1 \s+ 1 \s+ 150$/mx, 'shows the plan');
	refuses(\&everything, [ @restore, $file ], 5, qr/saved \s at \s \S+ \n plan: .* configmaps/sx,
		'an unconfirmed restore');
	succeeds([ @restore, $file, '--yes' ], 'a tenant restores its keys');
	is(blue(), $original, 'as they were');
	is(sql(q{SELECT ttl FROM store.keys JOIN store.leases ON id = lease}), 9999,
		'with their leases');
}
my $revision = sql('SELECT store.barrier()');
succeeds([ @restore, $own ], 'repeating it');
succeeds([ qw(snapshot restore -y --prefix /blue/), $own, @admin ], 'also with access to all keys');
is(sql('SELECT store.barrier()'), $revision, 'writes nothing');
is(others(), $others, 'other tenants keep their keys and their history');
unlike(slurp_file($node->logfile) =~ s/.*? \b etcd_call \b//rsx, qr/hunter2|68756e74657232/x,
	'values are not logged');

damage();
refuses(\&everything, [ qw(snapshot restore -y --prefix /blue), $full, @admin ], 2, qr/slash/x,
	'a prefix that includes /blue2');
refuses(\&everything, [ qw(snapshot restore -y --prefix /), $own, @admin ], 1,
	qr/only \s the \s prefix/x,
	'a prefix that is wider than the file');
sql(q{SELECT put('/late/a', 'v')});
refuses(\&everything, [ qw(snapshot restore -y --prefix /late/), $full, @admin ], 1, qr/no \s key/x,
	'a file that lacks the tenant');
refuses(\&everything, [ qw(snapshot restore -y --prefix /green/), $full, @blue ], 1,
	qr/permission \s denied/x, 'another tenant');
refuses(\&everything, [ qw(snapshot restore -y), $own, @admin ], 1, qr/with \s --prefix/x,
	'the file of a prefix as a whole store');

like(succeeds([ qw(quota set /blue/ --max-keys 152), @admin ], 'storectl sets a quota'),
	qr/keys 152, size unlimited/, 'and names the limit that was left out');
like(succeeds([ qw(quota list), @blue ], 'and lists it'), qr{^/blue/ \s+ 152 \s+ 152 \s .* full$}mx,
	'as full');
sql(q{REVOKE SELECT ON store.quotas FROM blue; SELECT store.set_quota('/green/')});
fails([ qw(quota list), @blue ], 1, qr/storectl \s grant/x, 'the list needs a grant');

sub quotas_shown
{
	my ($role, $key, $end) = @_;

	return pack 'H*', sql(qq{SET ROLE $role; SELECT encode(
		store_internal.etcd_call('Quota/QuotaList', pb(1, '$key') || pb(2, '$end')), 'hex')});
}

is(join(' ', quotas_shown('blue', @$_) =~ m{/(blue|green)/}gx), 'blue',
	"without it, asking for @$_ shows no other tenant's quota")
  for [qw(/blue/ /blue0)], [qw(/green/ /green0)], [qw(/green/ /blue0)];
sql(q{SELECT store.set_quota('/b', count(*) + 5) FROM store.keys WHERE key LIKE '/b%'});
like(quotas_shown(qw(blue /blue/ /blue0)), qr{/b \x18 \x05 \x28}x,
	'an enclosing quota shows its room, but not its usage');
unlike(quotas_shown(qw(least /blue/ /blue0)), qr{\x02 /b}x, 'and only to a writer');
fails([ qw(quota set /b --max-keys 1), @admin ], 0, qr/quota \s is \s full/x, 'a low limit');
sql(q{SELECT store.remove_quota('/b')});
fails([ @$_, '', @admin ], 0, qr/covers \s all \s keys/x, "$_->[0] with an empty prefix")
  for [qw(quota set)], [qw(grant wide read-keys --create --prefix)];
is(sql(<<'SQL'), 't', "a role without a grant on keys does not learn the cluster's ID");
CREATE ROLE stranger;
GRANT USAGE ON SCHEMA store_internal TO stranger;
GRANT EXECUTE ON FUNCTION store_internal.etcd_call TO stranger;
SET ROLE stranger;
SELECT position('permission denied' IN store_internal.etcd_call('Identity/ClusterId', '')) > 0
SQL
refuses(\&everything, [ @restore, $own, '-y' ], 1, qr/exceed \s the \s quota/x,
	'a restore that does not fit');
sql(q{SELECT store.set_quota('/blue/', 153), store.set_quota('/blue/configmaps/', NULL, '50')});
refuses(\&everything, [ @restore, $own, '-y' ], 1, qr{quota \s of \s /blue/configmaps/}x,
	'or exceeds a nested quota');
sql(q{SELECT store.remove_quota('/blue/configmaps/'), store.set_quota('/', 1)});
refuses(\&everything, [ @restore, $own, $_ ], 1, qr{quota \s of \s / \s by \s \d+ \s keys}x,
	"or an enclosing one, with $_")
  for qw(--dry-run -y);
sql(q{SELECT store.remove_quota('/')});
like(answer([ @restore, $own ], 'y', sub { sql(q{SELECT store.set_quota('/', 1)}) }),
	qr/partly \s restored .* A \s quota/sx, 'a restore that stops halfway says so');
sql(q{SELECT store.remove_quota('/')});
like(answer([ @restore, $own ], 'y', sub { sql(q{SELECT put('/blue/many/1', 'x')}) }),
	qr/1 \s keys \s were \s changed .* Stop/sx, 'a concurrent write is reported');
succeeds([ @restore, $own, '-y' ], 'the repeated command');
is(blue(), $original, 'finishes the job');
fails([ qw(quota set /blue/ --max-size 1GB), @admin ], 0, qr/--max-keys \s '153' .* removed/x,
	'a limit is not dropped silently');
fails([ qw(quota remove /blue), @admin ], 0, qr/no \s such \s quota/x, 'a mistyped removal warns');
fails([ qw(snapshot save -), @admin ], 2, qr/standard \s output/x, 'a dash is no file name');
succeeds([ qw(quota remove /blue/), @admin ], 'the quota is removed');

# A mirror between other keys.  The tenant cannot read its checkpoint.
sql(q{SELECT put('/blue/a', 'new'), put('/blue/many/1', 'x'), put('/blue/z', 'new')});
sql(q{SELECT put('store/mirror:/blue/many/', '{}')});
refuses(\&everything, [ qw(snapshot restore), $full, @$_ ], 1,
	qr{"/blue/many/" \s is \s a \s read-only .* nothing \s was \s changed}sx,
	"a restore that changes a mirror, with @$_[0 .. 2]")
  for [ qw(-y --prefix /), @admin ], [ qw(-y --prefix /blue/many/), @blue ],
  [ qw(--dry-run --prefix /blue/), @blue ];
sql(q{SELECT del('store/mirror:/blue/many/'), put('store/mirror:/blue/configmaps/', '{}')});
refuses(\&everything, [ @restore, $own, '--dry-run', '--dsn', $node->connstr('postgres') . " $_" ],
	0, qr/saved/x, "a dry run around a mirror, with $_")
  for qw(user=blue user=least options=-cdefault_transaction_read_only=on);
succeeds([ @restore, $own, '-y' ], 'a restore that leaves a mirror as it is');
is(blue(), $original, 'restores the keys around it');
sql(q{SELECT del('store/mirror:/blue/configmaps/')});

# A missing slash
fails([ qw(quota set blue/), @admin ], 0, qr/no \s key \s has/x, 'a quota that covers nothing');
fails([ qw(grant wide read-keys --prefix /blue), @admin ], 0, qr/longer \s names/x,
	'a grant that includes /blue2');
fails([ qw(grant wide read --origin blue), @admin ], 0, qr{not \s match \s "/blue"}x,
	'an origin that covers nothing');
is((storectl(@$_, @admin))[2], '', "no warning for @$_")
  for [qw(quota set /new/)], [qw(grant wide read-keys --prefix /blue/)],
  [qw(grant wide read --origin /blue)];

sql(q{SELECT put('/long/' || i, '') FROM generate_series(10, 55) AS i});
my @long = (qw(--prefix /long/), "$directory/long.snapshot", @admin);
succeeds([ qw(snapshot save), @long ], 'a tenant with many directories');
sql(q{SELECT del('/long/' || i) FROM generate_series(10, 54) AS i;
	SELECT put('/long/55', 'changed'), put('/long/z', 'new')});
my $long_plan = succeeds([ qw(snapshot restore --dry-run), @long ], 'has a long plan');
like($long_plan, qr{KEEP \n /long/z \s .* \n /long/55 \s}x, 'which begins with the losses');
like($long_plan, qr/^ \(7 \s more\) \s+ 7 \s+ 0 \s+ 0 \s+ 0 $/mx, 'and counts the omitted rows');

# Leases
sub lease_of
{
	my ($key) = @_;

	return sql("SELECT lease FROM store.keys WHERE key = '$key'");
}

damage();
sql(q{SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 9999) || pb(2, 7)]),
	etcd('KV/Put', ARRAY[pb(1, '/green/leased') || pb(3, 7)])});
for my $role (\@blue, \@admin)
{
	sql(q{SELECT del('/blue/events/shop/e')});
	succeeds([ qw(snapshot restore -y --prefix /blue/), $own, @$role ], 'a neighbor has the lease');
	cmp_ok(lease_of('/blue/events/shop/e'), '>', 7, 'so the key gets another');
}
is(sql('SELECT count(*) FROM store.leases'), 2, 'which is the same each time');
sql(q{SELECT etcd('KV/Put', ARRAY[pb(1, '/blue/shared') || pb(3, 7)])});
is(sql(q{SET ROLE blue; SELECT etcd('Lease/LeaseRevoke', ARRAY[pb(1, 7)])}), 0,
	"a tenant cannot revoke a lease that also has a neighbor's key");
sql(q{SELECT etcd('Lease/LeaseRevoke', array_agg(pb(1, id))) FROM store.leases});

# Restore a key with a short lease, and run Python statements before the result is checked.
sub restore_slowly
{
	my ($statements) = @_;

	sql(q{SELECT etcd('Lease/LeaseRevoke', ARRAY[pb(1, 8)])});
	return capture('/usr/bin/python3', '-Bc', <<"PYTHON", @restore, '-y', "$directory/short");
import sys
sys.path.insert(0, "$ENV{TESTDIR}/contrib/storectl")
from storectl import cli
from storectl.backup.tenant import restoring, sources
def check(session, *rest, original=restoring.check_result):
$statements
    original(session, *rest)
restoring.check_result = check
sys.exit(cli.main())
PYTHON
}

StoreCluster::poll('a file with a short lease', sub {
	sql(q{SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 6) || pb(2, 8)]),
		etcd('KV/Put', ARRAY[pb(1, '/blue/short') || pb(3, 8)])});
	storectl(qw(snapshot save --prefix /blue/), "$directory/short", @blue);
	return lease_of('/blue/short');
});
is((restore_slowly(<<'PYTHON'))[0], 0, 'a restore outlasts the TTL of a lease');
    restoring.call(session, "Lease/LeaseGrant", id=9, ttl=7)
    while sources.granted_ttl(session, 9):
        pass
PYTHON
my @ended = restore_slowly(<<'PYTHON');
    session.rows("SELECT store_internal.etcd_call('Lease/LeaseRevoke', decode('0808', 'hex'))")
PYTHON
like("@ended", qr{^4 .* /blue/short .* has \s ended}sx, 'and says if one ends nevertheless');
succeeds([ @restore, $own, '-y' ], 'the first file is restored again');

# The history
my $durable = $original =~ s{^/blue/events/ .* \n}{}mrx;
damage();
refuses(\&everything, [ @restore, '-y', '--at', $_->[0] ], @$_[ 1, 2 ], "--at $_->[0]")
  for [ 'now', 2, qr/date/x ], [ '2999-01-01', 1, qr/future/x ],
  [ '2001-01-01', 1, qr/no \s time \s zone .* 00:00:00 [+-] .* before/sx ];
fails([ @restore, qw(--dry-run --at 0s) ], 0, qr/repeat .* --at \s '\d{4}-/x, '--at a duration');
{
	local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir();
	my $files = sub { return scalar grep { !/^[.]+$/x } slurp_dir($ENV{TMPDIR}) };

	StorectlAdvice::killed_after('QuotaList', @restore, '-y', '--at', $then);
	is($files->(), 1, 'a restore that is killed while it plans leaves the earlier keys in a file');
	succeeds([ @restore, '--dry-run', '--at', $then ], 'the next one');
	is($files->(), 0, 'deletes it');
}
my ($kept) = answer([ @restore, '--at', $then ], 'y',
	sub { sql(q{SELECT put('/blue/many/1', 'x')}) })
  =~ /restore \s (\S+ [.] snapshot) \s instead/x;
succeeds([ @restore, '-y', $kept ], 'a rollback that fails leaves a file');
is(blue(), $durable, 'that finishes it');
unlink $kept;
damage();
my (undef, $summary, $progress) = storectl(@restore, '-y', '--at', $then);
($kept) = $progress =~ /(\S+ [.] snapshot)/x;
ok($kept && !-e $kept, 'a tenant is rolled back to a time, and no file remains');
is(blue(), $durable, 'without the keys whose lease has ended');
like($summary, qr/except \s for \s 1 \s keys/x, 'as its last line says');
sql(q{SELECT put('/blue/events/shop/e', 'again'), put('/blue/' || repeat('n', 900), '')});
fails([ @restore, '-y', '--at', $then ], 0, qr{/blue/n{80} [.]{3} \s}x, 'a plan shortens names');
is(keys_of($node, '^/blue/(ev|n)'), '/blue/events/shop/e|again', 'a live skipped key stays');
sql(q{SELECT del('/blue/events/shop/e')});

damage();
sql(q{SELECT put('/blue/events/shop/late', object('Event', 'shop', 'late'))});
$node->append_conf('postgresql.conf', 'store.history_retention = 0');
$node->reload;
$node->poll_query_until('postgres',
	q{SELECT compacted_revision >= (SELECT max(mod_revision) FROM store.keys) FROM store.status})
  or die 'no compaction';
like(succeeds([ qw(snapshot restore --dry-run --prefix /blue/configmaps/ --at), $then, @blue ],
	'a part of an origin'), qr/^total \s+ 1 \s+ 0 \s+ 1 \s+ 0$/mx, 'has its retained history too');
(my $status, $summary, my $errors) = storectl(@restore, '-y', '--at', $then);
like("$status $errors", qr/^0 \s warning: \s only \s retained .* Event/x, 'and to a retained one');
is( keys_of($node, '^/blue/(con|plain|ev)') =~ s/[|] [{] .*//grx,
	"/blue/configmaps/shop/a\n/blue/events/shop/late\n/blue/plain|a longer value",
	'which leaves alone what is not retained');
like($summary, qr/^the \s retained \s objects/x, 'and claims no more');

# Run a command while a large deletion, whose client has left, is held up.  Return its output.
sub run_during
{
	my ($title, $call, @command) = @_;
	my $holder = $node->background_psql('postgres');
	my $count = q{SELECT count(*) = 1 FROM pg_stat_activity WHERE };

	$holder->query_safe(q{SET allow_system_table_mods = on; BEGIN;
		SELECT FROM store.keys WHERE key = '/large/part/1' FOR SHARE});
	my $client = IPC::Run::start([ 'psql', '-qc', "SELECT $call", $node->connstr('postgres') ]);
	$node->poll_query_until('postgres',
		$count . q{backend_type = 'store deletion worker' AND wait_event_type = 'Lock'})
	  or die 'no deletion';
	$client->kill_kill;
	succeeds([ @restore, '-y', $own ], "a neighbor is restored during $title");
	my $run = IPC::Run::start(\@command, '&>', \my $output);
	StoreCluster::poll('the command', sub {
		$run->pump_nb;
		!$run->pumpable
		  || sql($count . q{wait_event_type = 'Extension' AND query LIKE '%Await%'}) eq 't';
	});
	$holder->quit;
	ok($run->finish, 'the command succeeds') or diag($output);
	$node->poll_query_until('postgres',
		q{SELECT count(*) = 0 FROM store.cluster_data WHERE section = 'deletion.pending'});
	return $output;
}

sub restore_during
{
	my (@deletion) = @_;

	run_during(@deletion, qw(storectl snapshot restore -y --prefix /large/), "$directory/large",
		@admin);
	return is(sql(q{SELECT count(*) FROM store.keys WHERE key LIKE '/large/%'}), 3,
		'the tenant stays restored');
}

sql(<<'SQL');
SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 9999) || pb(2, 20)]);
SELECT etcd('KV/Put', ARRAY[pb(1, '/large/part/' || i) || pb(2, repeat('x', 800000)) || pb(3, 20)])
FROM generate_series(1, 3) AS i
SQL
succeeds([ qw(snapshot save --prefix /large/), "$directory/large", @admin ], 'a large tenant');
restore_during("the deletion of $_->[0]",
	"etcd('KV/DeleteRange', ARRAY[pb(1, '$_->[0]') || pb(2, '$_->[1]')])")
  for [ '/l', '/m' ], [ '/large/part/', '/large/part0' ];
restore_during('the end of a lease', q{etcd('Lease/LeaseRevoke', ARRAY[pb(1, 20)])});
is(run_during('another deletion', q{etcd('Lease/LeaseRevoke', ARRAY[pb(1, 20)])},
	'/usr/bin/python3', '-Bc', <<"PYTHON"), "{}\n", "a mirror's comparison waits too");
import sys
sys.path.insert(0, "$ENV{TESTDIR}/contrib/storectl")
from storectl.database import Session
from storectl.mirror.target import Target
address = {"host": "@{[ $node->host ]}", "port": "@{[ $node->port ]}"}
session = Session(address | {"dbname": "postgres"})
print(Target(session, b"/large/").contents())
PYTHON
is(sql(q{SET ROLE blue; SELECT etcd('Deletion/AwaitDeletion',
	ARRAY[pb(1, '/blue/') || pb(2, '/blue0'), pb(1, '/large/') || pb(2, '/large0')])}), 1,
	"a tenant cannot ask whether a neighbor's keys are being deleted");
my $outcomes = sprintf q{SELECT sum(etcd('Endpoint/Outcome', ARRAY[pb(1, i)]))
	FROM generate_series(1, %d) AS i}, sql('SELECT store.barrier()');
cmp_ok(sql($outcomes), '>', 0, 'the outcome of a large deletion is kept');
is(sql("SET ROLE blue; $outcomes"), 0, 'and a tenant cannot read it');

sql('DROP EXTENSION store CASCADE');
sql('CREATE EXTENSION store');
sql('SELECT store.barrier()');
fails([ qw(snapshot restore --dry-run --prefix /blue/), $own, @admin ], 0,
	qr/is \s of \s cluster \s $cluster_id/x, "another cluster's file is pointed out");

done_testing();
