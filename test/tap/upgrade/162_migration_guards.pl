# What the migration refuses, and the data of older releases that release 0.4 can have left behind.

use strict;
use warnings;

use EtcdSql;
use Installation;
use Releases;
use StoreCluster;
use Storectl;
use Test::More;

my $UPDATE = 'ALTER EXTENSION store UPDATE';
my $VERSION = q{SELECT extversion FROM pg_extension WHERE extname = 'store'};
my $KEYS = q{SELECT FROM store.barrier();
	SELECT string_agg(encode(key, 'escape'), ' ' ORDER BY key) FROM store.keys};
my $AGREE = 'SELECT count(*) FILTER (WHERE agrees) FROM store.verify()';
my ($old, $previous) = map { Releases::installation($_) } '0.3', Releases::previous();

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) =~ s/^\n//r }
sub error_of { my ($node, $query) = @_; return ($node->psql('postgres', $query))[2] }

sub put
{
	my ($node, @keys) = @_;

	return sql($node, join '', map { "SELECT etcd('KV/Put', ARRAY[pb(1, '$_')]);" } @keys);
}

sub server
{
	my ($name, $installation, $version) = @_;
	my $node = StoreCluster->server($name, install_path => $installation,
		conf => "fsync = off\nmax_prepared_transactions = 1\nstore.node_name = '$name'");

	sql($node, 'CREATE EXTENSION store' . ($version ? " VERSION '$version'" : ''));
	EtcdSql::install($node);
	return $node;
}

sub set_version
{
	my ($node, $version) = @_;

	return sql($node, "SET allow_system_table_mods = on;
		UPDATE store.raft_log_0 SET data = set_byte(data, 0, $version) WHERE kind = 1");
}

# Start this release on a lone member whose first command is in the log, and not applied.
sub leave_unapplied
{
	my ($node, $version) = @_;

	$node->append_conf('postgresql.conf', "store.max_apply_delay = '1h'");
	$node->restart;
	sql($node, q{SELECT store.barrier(); BEGIN; LOCK store.keys IN SHARE MODE;
		PREPARE TRANSACTION 'blocker'});
	StoreCluster::poll('the write to reach the log', sub {
		error_of($node, q{SET store.request_timeout = '200ms';
			SELECT store_internal.etcd_call('KV/Put', pb(1, 'd'))});
		return sql($node, 'SELECT count(*) FROM store.raft_log_0 WHERE kind = 1') > 0;
	});
	set_version($node, $version) if $version;
	Installation::change($node, undef);
	return sql($node, q{ROLLBACK PREPARED 'blocker'});
}

# Three members of 0.3.  One lags, and one has lost an event.
my ($sound, $late, $corrupt) = my @nodes = map { server($_, $old) } qw(sound late corrupt);
StoreCluster->join_node($_, $sound) for $late, $corrupt;
put($sound, qw(a b));
sql($late, 'SELECT store.barrier()');
$late->stop;
put($sound, 'c');
sql($corrupt, q{SELECT store.barrier(); SET allow_system_table_mods = on;
	DELETE FROM store.key_events WHERE key = 'b'});
$_->stop for $corrupt, $sound;
Installation::change($_, undef) for @nodes;

like(error_of($sound, 'SELECT store.barrier()'), qr/must[ ]be[ ]migrated.*Stop[ ]all[ ]members/sx,
	'a member does not serve before the migration');
is(sql($sound, 'CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app; SET ROLE app;
	CREATE TABLE own AS SELECT 1; TABLE own'), 1, 'the rest of its database works');
sql($sound, "$UPDATE TO '0.4'");
ok($sound->poll_query_until('postgres', q{SELECT problem ~ 'has a format' FROM store.status}),
	'the SQL objects of 0.4 alone do not let it start');
like(error_of($corrupt, $UPDATE), qr/ERROR:.*history[ ]is[ ]incomplete.*HINT:.*rebuild/sx,
	'a gap in the history is refused');
is(sql($corrupt, $VERSION), '0.3', 'and nothing has changed');
like(error_of($sound, "BEGIN; CREATE VIEW mine AS SELECT * FROM store.check_members(); $UPDATE"),
	qr/\A\S+[ ]ERROR:[ ]+cannot[ ]update.*public[.]mine/sx, 'a refusal does not report success');
like(error_of($sound, "BEGIN; $UPDATE; ROLLBACK"), qr/\A\S+[ ]INFO:[ ]+migrated/x, 'a trial');
is(sql($sound, $VERSION), '0.4', 'changes nothing');
like(error_of($sound, $UPDATE), qr/INFO:[ ]+migrated.*history[ ]is[ ]complete/sx,
	'a sound member says what it has found');

# A member that has not migrated takes no part.
Installation::change($corrupt, $old);
ok($corrupt->wait_for_log(qr/predates[ ]release[ ]0\.4/x), 'an older member is refused');
Installation::change($corrupt, undef);

sql($late, $UPDATE);
ok($late->poll_query_until('postgres', 'SELECT store.barrier() > 0'), 'a majority serves');
is(sql($late, $KEYS), 'a b c', 'a member that lagged catches up');
ok($_->poll_query_until('postgres', q{SELECT NOT EXISTS (
	SELECT FROM store.problems WHERE code = 'schema_mismatch')}), 'no problem of the wait remains')
  for $sound, $late;

my @login = ('--dsn',
	'host=127.0.0.1 user=peer port=' . $sound->port . ' passfile=' . $sound->basedir . '/passfile');
like((Storectl::storectl(@login, 'status'))[1], qr/^corrupt.*not_migrated.*^sound.*leader/msx,
	'storectl reports the refused member among the others');
sql($corrupt, 'DROP EXTENSION store CASCADE');
Storectl::succeeds([ @login, qw(member replace corrupt --yes) ], 'the steps of the manual');
is(sql($corrupt, 'SELECT count(*) FROM store.key_events'), 3, 'the refused member is rebuilt');
is(sql($sound, $AGREE), 3, 'all agree');
$_->stop for @nodes;

# A command that only the earlier release can apply.
my $single = server('single', $old);
leave_unapplied($single);
like(error_of($single, $UPDATE), qr/not[ ]applied[ ]its[ ]whole.*HINT:.*earlier[ ]release/sx,
	'an unapplied command is refused');
Installation::change($single, $old);
Releases::migrate($single);
is(sql($single, $KEYS), 'd', 'after the step of the hint, it is kept');
like(error_of($single, q{DROP EXTENSION store CASCADE; CREATE EXTENSION store VERSION '0.1'}),
	qr/predate[ ]release[ ]0\.4/x, 'older SQL objects cannot be installed');
$single->stop;

# A cluster of 0.4 whose log begins with commands of version 2 needs no migration.
my $first = server('first', $previous, '0.2');
put($first, 'e');
sql($first, "$UPDATE TO '0.4'");
$first->poll_query_until('postgres', 'SELECT protocol = 4 FROM store.status');
put($first, 'f');
Installation::change($first, undef);
is(sql($first, $KEYS), 'e f', 'it serves with the new library');
is(error_of($first, $UPDATE), '', 'its update migrates nothing');
my $second = server('second');
StoreCluster->join_node($second, $first);
is(sql($second, $KEYS), 'e f', 'and a new member is sent no such command');
is(sql($second, $AGREE), 2, 'both agree');
$_->stop for $second, $first;

# A command of an unknown version is not skipped.
my $stuck = server('stuck');
leave_unapplied($stuck, 6);
StoreCluster::has_problem($stuck, 'library_too_old', 'a newer command stops the member');
set_version($stuck, 3);
$stuck->restart;
StoreCluster::has_problem($stuck, 'apply_failed', 'so does an older one', message => qr/rebuild/x);
set_version($stuck, 5);
$stuck->restart;
is(sql($stuck, $KEYS), 'd', 'and it was not skipped');

done_testing();
