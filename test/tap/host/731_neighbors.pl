# The product is installed, loaded, upgraded and removed on a server that has a hot standby, a
# logical subscriber, a backup role, and an application with a schema "store" in another database.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Installation;
use Releases;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir_short;
my $previous = Releases::installation((Releases::names())[-1]);
local $ENV{PGUSER} = 'postgres';
my $host = StoreCluster->server('host',
	preload => 0, allows_streaming => 'logical', conf => <<'END');
shared_preload_libraries = 'auto_explain'	# the application's
max_wal_size = 200MB
wal_retrieve_retry_interval = 200ms
END
my $data = $host->data_dir;
my @init = ('init', "$top/certs/a", '-D', $data, '--yes');
my @uninstall = ('uninstall', '-D', $data);

sub sql { my ($node, $query, $db) = @_; return $node->safe_psql($db // 'postgres', $query) }

sub edit
{
	my ($from, $to) = @_;
	my $text = slurp_file("$data/postgresql.conf") =~ s/$from/$to/mr;

	truncate "$data/postgresql.conf", 0 or die "truncate: $!\n";
	return append_to_file("$data/postgresql.conf", $text);
}

# ----------------------------------------------------------------------------
# The neighbors
# ----------------------------------------------------------------------------

my $ORDERS = 'CREATE TABLE orders (id serial PRIMARY KEY);';
sql($host, <<"SQL");
CREATE ROLE app LOGIN; CREATE ROLE backup LOGIN BYPASSRLS IN ROLE pg_read_all_data;
CREATE ROLE plain_backup LOGIN IN ROLE pg_read_all_data;
$ORDERS ALTER TABLE orders OWNER TO app; CREATE PUBLICATION warehouse FOR ALL TABLES;
CREATE DATABASE shop OWNER app; ALTER DATABASE shop SET store.region = 'north';
SQL
sql($host, <<'SQL', 'shop');
CREATE SCHEMA store; CREATE TABLE store.events (id serial PRIMARY KEY);
CREATE TABLE store.tickets (event integer REFERENCES store.events);
SQL
$host->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($host, 'base', has_streaming => 1);
$standby->start;
my $subscriber = StoreCluster->server('subscriber', preload => 0,
	conf => "wal_retrieve_retry_interval = 200ms\n");
sql($subscriber, $ORDERS);
sql($subscriber, "CREATE SUBSCRIPTION feed CONNECTION '" . $host->connstr
	  . " dbname=postgres' PUBLICATION warehouse");

sub dumps
{
	my ($program, $role, @options) = @_;
	my ($status, $dump, $errors) =
	  capture($program, '-h', $host->host, '-p', $host->port, '-U', $role, @options);

	return $status == 0 && $dump =~ /^(COPY|INSERT\ INTO)\ public.orders/mx && $dump !~ /hush/x
	  ? 'works' : $errors;
}

sub all_work
{
	my ($when, %except) = @_;
	my $id = sql($host, 'INSERT INTO orders DEFAULT VALUES RETURNING id');
	my $has_order = "SELECT $id IN (SELECT id FROM orders)";
	my (undef, $output, $messages) = $host->psql('shop', <<'SQL');
LISTEN store; SET store.id = 7;
WITH e AS (INSERT INTO store.events DEFAULT VALUES RETURNING id) INSERT INTO store.tickets TABLE e;
NOTIFY store, 'sold';
SQL

	ok($standby->poll_query_until('postgres', $has_order), "$when: the standby replays");
	ok($subscriber->poll_query_until('postgres', $has_order), "$when: the subscriber applies");
	like("$messages$output", qr/\AAsynchronous.*"sold"/x, "$when: the application works");
	is(dumps('pg_dumpall', 'backup'), 'works', "$when: so does pg_dumpall");
	is(dumps('pg_dump', 'app', 'postgres'), 'works', "$when: and the owner's pg_dump");
	is(dumps('pg_dumpall', 'plain_backup'), 'works', "$when: also without BYPASSRLS")
	  if !$except{old_objects};
	return;
}

# The configuration, the names of the other files, and everything that a dump shows but the rows.
sub server_state
{
	my (undef, $dump) = capture(qw(pg_dumpall --schema-only -h), $host->host, '-p', $host->port);
	my %files = map { $_ => /[.]conf$/x ? slurp_file("$data/$_") : '' } slurp_dir($data);

	delete @files{qw(server.log postgresql.auto.conf)};
	return { %files, dump => $dump =~ s/^\\(un)?restrict.*//gmrx };
}

all_work('before');

# ----------------------------------------------------------------------------
# Installation
# ----------------------------------------------------------------------------

my $etcd_port = PostgreSQL::Test::Cluster::get_free_port();
succeeds([ qw(certs -d), "$top/certs", 'a=127.0.0.1:' . $host->port . ":$etcd_port" ], 'certs');
my $before = server_state();
fails([@init], 1,
	qr/max_worker_processes\ =\ 20.*standby.*-c\ max_worker_processes=20.*warehouse/sx,
	'init stops for the standby and the publication');
my $preview = fails([ @init, '--dry-run' ], 1, qr/warehouse/x, 'so does a dry run');
like($preview, qr/'auto_explain,store'\ \(was\ 'auto_explain'\).*pg_hba.*restart\ the\ server/sx,
	'which shows the changes');
is_deeply(server_state(), $before, 'nothing has changed');

sql($host, 'BEGIN; DROP PUBLICATION warehouse;'
	  . ' CREATE PUBLICATION warehouse FOR TABLES IN SCHEMA public; COMMIT');
fails([@init], 1, qr/a\ standby\ with\ less/x, 'the standby alone stops init');
$standby->append_conf('postgresql.conf', 'max_worker_processes = 20');
$standby->restart;
$before = server_state();
fails([ @init, qw(-c max_worker_processes=20) ], 0,
	qr/not\ tuned.*checkpoint_distance=512MB.*double/sx,
	'after these steps init succeeds, and only advises tuning');
is(sql($host, 'SHOW checkpoint_timeout; SHOW max_wal_size'), "5min\n200MB", 'the settings stay');
sql($host, 'SELECT store.put(' . StoreCluster::configmap("c$_", 'hush') . ')') for 1 .. 3;
all_work('after init');
is(dumps('pg_dump', 'app', qw(--inserts --extension=plpgsql postgres)),
	'works', 'the advised flag');
my @parallel = (qw(pg_dump -U app -Fd -j2 -f), "$top/dump", '-d', $host->connstr('postgres'));
is((capture(@parallel))[2], '', "the owner's parallel dump");

my (undef, $codes, $warning) = $host->psql('postgres',
	'BEGIN; CREATE PUBLICATION later FOR ALL TABLES; SELECT code FROM store.problems');
like("$warning $codes", qr/WARNING.*"later".*all_tables_published/sx, 'a later publication warns');

edit(qr/^shared_preload_libraries\ =\ '/mx, "shared_preload_libraries = 'pg_stat_statements,");
edit(qr/^max_wal_size\ =\ 200MB/mx, 'max_wal_size = 300MB');
succeeds([@init], 'init is repeated');
is(sql($host, 'SHOW shared_preload_libraries; SHOW max_wal_size'),
	"pg_stat_statements,auto_explain,store\n300MB", "the administrator's edits take effect");
edit(qr/pg_stat_statements,/x, '');
edit(qr/300MB/x, '200MB');

# ----------------------------------------------------------------------------
# An upgrade from the previous release
# ----------------------------------------------------------------------------

sql($host, 'DROP EXTENSION store');
my $create = 'BEGIN; CREATE PUBLICATION early FOR ALL TABLES; CREATE EXTENSION store';
like(join(' ', StoreCluster::sqlstate($host, $create)), qr/^55000.*"early".*TABLES\ IN\ SCHEMA/sx,
	'CREATE EXTENSION refuses a publication');
is((StoreCluster::sqlstate($host, "SET store.allow_publication = on; $create"))[0],
	'', 'unless allowed');

# The harness has to learn the process ID of a server that storectl has restarted.
$host->_update_pid(1);
Installation::change($host, $previous);
sql($host, q{CREATE EXTENSION store; SELECT store.grant_peer('store_peer')});
$host->poll_query_until('postgres', 'SELECT store.barrier() > 0');
sql($host, 'SELECT store.put(' . StoreCluster::configmap('old', 'hush') . ')');
Installation::change($host, undef);
all_work('with the new library', old_objects => 1);
like(($host->psql('postgres', 'ALTER EXTENSION store UPDATE'))[2],
	qr/NOTICE.*standby.*raise\ it\ on\ each\ standby/sx, 'the update names the standby');
succeeds([@init], 'init after the update');
is(sql($host, 'SELECT name FROM store.resources'), 'old', 'the data is kept');
all_work('after the upgrade');

# ----------------------------------------------------------------------------
# Removal
# ----------------------------------------------------------------------------

fails([@uninstall], 5, qr/will\ be\ deleted/x, 'uninstall asks first');
sql($host, 'CREATE VIEW mine AS SELECT name FROM store.resources');
fails([ @uninstall, '--yes' ], 1, qr/view\ public.mine/x,
	'and spares objects that need the extension');
is(sql($host, 'TABLE mine; DROP VIEW mine'), 'old', 'together with the data');
succeeds([ @uninstall, '--yes' ], 'uninstall');
$host->_update_pid(1);
is_deeply(server_state(), $before, 'the server is as it was');
all_work('after the removal');
like(succeeds([ @uninstall, '--yes' ], 'a repetition'), qr/no\ store/x, 'finds nothing to remove');

done_testing();
