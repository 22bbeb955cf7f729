# ALTER EXTENSION store UPDATE: the result equals a new installation, users' privileges and
# objects survive, and SQL objects that the library does not know are refused.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Test::More;

my $current = Releases::current();
my %files = (
	"store--$current--next.sql" => 'CREATE FUNCTION store.anything_new() RETURNS int RETURN 1;',
	'meddler.control' => "default_version = 'rows'\n",
	'meddler--rows.sql' => 'DELETE FROM store.resources;',
	'meddler--shape.sql' => 'ALTER TABLE store.resources ADD COLUMN note text;');
my $installation = Installation::make(files => \%files);
my $node = StoreCluster->server('node', install_path => $installation);

sub sql { return $node->safe_psql('postgres', $_[0]) }
sub error_of { return ($node->psql('postgres', $_[0]))[2] }

sub install
{
	my ($release) = @_;

	# The previous library can still install the SQL objects of the releases before it.
	sql('DROP EXTENSION IF EXISTS store CASCADE; DROP SCHEMA IF EXISTS store');
	Installation::change($node, Releases::installation(Releases::previous()))
	  if $release < Releases::previous();
	sql(qq{
		CREATE EXTENSION store VERSION '$release';
		SELECT store.grant_read('reader'), store.grant_write('writer', kind => 'ConfigMap'),
			store.grant_keys('client', 'write'), store.grant_monitor('monitor'),
			store.grant_admin('steward'), store.grant_peer('fellow');
		GRANT EXECUTE ON FUNCTION store.matches TO PUBLIC;
		GRANT EXECUTE ON FUNCTION store.apply TO defaults WITH GRANT OPTION;
		REVOKE EXECUTE ON FUNCTION store.diff FROM reader;
		GRANT EXECUTE ON FUNCTION store.watch TO monitor WITH GRANT OPTION;
		CREATE POLICY own ON store.resources TO reader USING (name = 'x');
		CREATE INDEX by_value ON store.resources ((object ->> 'data'));
		CREATE VIEW mine AS SELECT name, store.get(kind, name, namespace) FROM store.objects});
	sql('SELECT store.put(' . StoreCluster::configmap('a', 1) . ')');
	return;
}

sub restart
{
	sql('SELECT store.barrier()');
	return Installation::change($node, $installation);
}

sql("CREATE ROLE $_") for qw(reader writer client monitor steward fellow defaults);
sql("ALTER DEFAULT PRIVILEGES GRANT ALL ON $_ TO defaults") for qw(TABLES ROUTINES TYPES);
install($current);
my $fresh = Releases::catalog($node);
my $protocol = sql('SELECT protocol FROM store.status');
ok((grep { /^function .*store\.put/ } @$fresh), 'there is something to compare');
is(join("\n", grep { / for all$|^initial .*(?:[{,]|defaults)=/ } @$fresh),
	'', 'nothing is granted to PUBLIC or by default privileges');

for my $release (Releases::names())
{
	install($release);
	my $before = sql('TABLE mine');
	if ($release eq Releases::previous())
	{
		like(sql('SELECT problem FROM store.status'),
			qr/objects are of release $release and its library is of release $current: .* ALTER/,
			'the pending update is reported');
		sql('BEGIN; ALTER EXTENSION store UPDATE; ROLLBACK');
		cmp_ok(sql('SELECT protocol FROM store.status'), '<', $protocol, 'the protocol is older');
	}
	else
	{
		restart();
	}
	sql('ALTER EXTENSION store UPDATE');
	is_deeply(Releases::catalog($node), $fresh, "$release: the result equals a new installation");
	ok( $node->poll_query_until('postgres',
			"SELECT problem IS NULL AND protocol = $protocol FROM store.status"),
		"$release: the protocol version rises without a restart");
	is(sql('TABLE mine'), $before, "$release: a user's view shows the same data");
}

# An update removes sampled values, and shows no role a row that it could not read before.
my $SAMPLED = q{SELECT count(*) > 0 FROM pg_statistic, unnest(ARRAY[stavalues1::text]) AS sample
	WHERE sample ~ ('canary|' || encode('canary', 'hex'))};
install('0.2');
sql(<<'SQL');
CREATE ROLE bypasser BYPASSRLS IN ROLE reader;
CREATE POLICY everyone ON store.resources FOR SELECT USING (true);
SELECT store_internal.etcd_call('KV/Put', '\x0a01'::bytea || key || '\x1206' || 'canary')
FROM unnest('{x, y}'::bytea[]) AS key;
ANALYZE store.keys;
SQL
is(sql($SAMPLED), 't', 'release 0.2 samples values');
restart();
my $warnings = error_of('ALTER EXTENSION store UPDATE');
is(sql($SAMPLED), 'f', 'the update removes the samples');
for (qw(bypasser:keys client:resources))
{
	my ($role, $table) = split /:/;

	like(error_of("SET ROLE $role; TABLE store.$table"),
		qr/permission denied/, "$role still cannot read store.$table");
}
like($warnings, qr/role reader was not granted SELECT on store\.keys\n.*\nHINT: .*repeat/,
	'the update says what it withheld');
is(sql('SET ROLE writer; SELECT count(*) FROM store.objects'), 1, 'other roles get the privileges');
sql('DROP ROLE bypasser');
install($current);

# Users' objects that are bound to a removed function are named, and not dropped with it.
install('0.2');
sql(<<'SQL');
CREATE VIEW past AS SELECT count(*) FROM store.objects_at(now(), 'ConfigMap');
CREATE VIEW changes AS SELECT type, name FROM store.watch(0);
GRANT EXECUTE ON FUNCTION store.revision_at TO monitor WITH GRANT OPTION;
REVOKE EXECUTE ON FUNCTION store.history_start FROM writer;
SQL
restart();
my $refusal = error_of('ALTER EXTENSION store UPDATE');
like($refusal, qr/ERROR:  cannot update.*view public\.$_ depends.*HINT:  Drop these/s,
	"the update names the view $_")
  for qw(past changes);
sql('DROP VIEW past, changes; ALTER EXTENSION store UPDATE');
is(sql(<<'SQL'), 't|f', 'grants carry over to new signatures');
SELECT has_function_privilege('monitor', 'store.revision_at'::regproc, 'EXECUTE WITH GRANT OPTION'),
	has_function_privilege('writer', 'store.history_start'::regproc, 'EXECUTE');
SQL
install(Releases::previous());
sql('CREATE VIEW changes AS SELECT name, origin FROM store.watch_events(0) WHERE name IS NOT NULL;
	ALTER EXTENSION store UPDATE');
is(sql('TABLE changes'), 'a|sql', 'a view on store.watch_events() goes on working');
install($current);

# The scripts of other extensions are no better than their superuser.
like(
	error_of("CREATE EXTENSION meddler VERSION '$_'"),
	qr/ERROR:  cannot change .*store\.resources"/,
	"another extension cannot change the store's $_") for 'rows', 'shape';

my $unsupported = qr/not supported by library version $current\n.*HINT:  Install the library/;
like(error_of(q{ALTER EXTENSION store UPDATE TO 'next'}),
	$unsupported, 'an update beyond the running library is refused');
is_deeply(Releases::catalog($node), $fresh, 'and changes nothing');

sql(q{UPDATE pg_extension SET extversion = 'next' WHERE extname = 'store'});
$node->stop;
my $offset = -s $node->logfile;
$node->start;
like(error_of($_), $unsupported, "the objects of a later release: $_")
  for 'TABLE mine', 'TABLE store.status', 'LISTEN store', 'ALTER EXTENSION store UPDATE';
ok($node->wait_for_log(qr/$_ worker is waiting: .*$unsupported/, $offset), "the $_ worker waits")
  for qw(raft apply notify);

sql(q{UPDATE pg_extension SET extversion = '0.1' WHERE extname = 'store'});
like(error_of('ALTER EXTENSION store UPDATE'), qr/not those of any release/,
	'a build that only calls itself 0.1 is not migrated');

done_testing();
