# A grant, or another statement that locks the tables, does not break an open edit transaction.

use strict;
use warnings;

use IPC::Run;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.max_apply_delay = 500ms\n");
my $n_edits = 0;

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sub error_of { my ($query) = @_; return (StoreCluster::sqlstate($node, $query))[1] }

sub begin_edit
{
	my $editor = $node->background_psql('postgres', on_error_stop => 0);

	$n_edits++;
	$editor->query_safe(<<"SQL");
BEGIN;
INSERT INTO audit VALUES ($n_edits);
UPDATE store.writable_resources SET object = jsonb_set(object, '{data}', '{"n": "$n_edits"}');
SQL
	return $editor;
}

sub commits
{
	my ($editor, $title, $meanwhile) = @_;

	$editor->query_until(qr/sent/x, "\\echo sent\nCOMMIT;\n");
	$meanwhile->() if $meanwhile;
	$editor->quit;
	return is(sql(q{SELECT object #>> '{data,n}', (SELECT max(n) FROM audit) FROM store.resources}),
		"$n_edits|$n_edits", $title);
}

# Start a statement, and return once it waits in this way.
sub start_waiting
{
	my ($statement, $wait) = @_;
	my $job = { output => '' };

	$job->{run} = IPC::Run::start([ 'psql', '-qAtc', $statement, $node->connstr('postgres') ],
		'&>', \$job->{output});
	$node->poll_query_until('postgres', "SELECT count(*) = 1 FROM pg_stat_activity WHERE $wait")
	  or die "never true: $wait";
	return $job;
}

sub output_of { my ($job) = @_; $job->{run}->finish; return $job->{output} =~ s/\s+\z//rx }

sql('CREATE EXTENSION store; CREATE ROLE viewer; CREATE TABLE audit (n int)');
sql('SELECT store.put(' . StoreCluster::configmap('settings', 0) . ')');

my $editor = begin_edit();
my $job = start_waiting(q{SELECT store.grant_read('viewer')}, q{wait_event = 'PgSleep'});
is(sql(q{SELECT store.get('ConfigMap', 'settings', 'default')->>'kind'}), 'ConfigMap',
	'others read while a grant waits for a transaction');
commits($editor, 'which commits to the store and to its own table');
is(output_of($job), '', 'and then the grant succeeds');

my $reader = $node->background_psql('postgres');
my $segment = sql(q{SELECT min(inhrelid)::regclass FROM pg_inherits
	WHERE inhparent = 'store.events'::regclass});
$reader->query_safe("BEGIN; SELECT FROM $segment");
$job = start_waiting(q{SELECT store.grant_read('viewer', kind => 'Pod')},
	q{wait_event = 'PgSleep'});
$reader->quit;
is(output_of($job), '', 'a grant waits in the same way for a segment of the history');

# A worker can queue behind the statement at any time.  Before the commit, that ends the editor.
sql(q{ALTER SYSTEM SET store.max_apply_delay = '10min'; SELECT pg_reload_conf()});
$editor = begin_edit();
$job = start_waiting('BEGIN; LOCK store.resources; COMMIT',
	q{wait_event_type = 'Lock' AND backend_type = 'client backend'});
commits($editor, 'a commit is not canceled for a statement that waits for it', sub {
	$node->poll_query_until('postgres', q{SELECT count(*) = 2 FROM pg_stat_activity
		WHERE query = 'COMMIT;' AND wait_event_type = 'Extension'
			OR backend_type = 'store apply worker' AND wait_event_type = 'Lock'})
	  or die 'the commit does not wait';
	sql('ALTER SYSTEM RESET store.max_apply_delay; SELECT pg_reload_conf()');
});
like(output_of($job), qr/blocked \s that \s write .* Repeat \s the \s statement/sx,
	'that statement is, and is told why');

# These transactions stay open.
my @open = (begin_edit());

sub stay_open
{
	my ($name, $statement, $database) = @_;

	push @open, $node->background_psql($database // 'postgres', on_error_stop => 0);
	return $open[-1]->query_safe("SET application_name = '$name'; BEGIN; $statement");
}

sub open_transactions
{
	return sql(q{SELECT string_agg(application_name, ' ' ORDER BY application_name)
		FROM pg_stat_activity WHERE state = 'idle in transaction'});
}

stay_open('history', 'SET ROLE viewer; SELECT FROM store.events');
stay_open('segment', "SELECT FROM $segment");
stay_open('bystander', 'SELECT FROM audit');

# A copy of the database has the same OIDs.  currval() locks an OID even if it then fails.
my $oid = sql(q{SELECT 'store.keys'::regclass::oid});
stay_open('elsewhere', "DO 'BEGIN PERFORM currval($oid); EXCEPTION WHEN others THEN END'",
	'template1');
my $before = open_transactions();
like(error_of(qq{SET statement_timeout = '${PostgreSQL::Test::Utils::timeout_default}s';
	SET lock_timeout = 200; SELECT store.revoke_read('viewer')}),
	qr/55P03/x, 'a revocation observes lock_timeout');
like(error_of(q{GRANT EXECUTE ON FUNCTION store_internal.end_blocker TO viewer;
	GRANT USAGE ON SCHEMA store_internal TO viewer; SET ROLE viewer;
	SELECT store_internal.end_blocker(pid) FROM pg_locks WHERE relation = 'audit'::regclass}),
	qr/must \s be \s owner/x, 'only the owner of the tables may end their readers');
is(open_transactions(), $before, 'and neither call ends a transaction');

$job = start_waiting(q{SELECT store.revoke_read('viewer')}, q{wait_event = 'PgSleep'});
stay_open('later', 'SELECT FROM store.resources');
StoreCluster::poll('the end of the old readers', sub { open_transactions() !~ /history|segment/x });
is(open_transactions(), 'bystander elsewhere later',
	'a revocation ends only the readers for which it has waited all the time');
like(PostgreSQL::Test::Utils::slurp_file($node->logfile),
	qr/FATAL: .*\n.* kept \s a \s grant \s or \s revocation \s waiting/x, 'and tells them why');
StoreCluster::poll('the revocation', sub {
	sql('SELECT store.put(' . StoreCluster::configmap('other', 1) . ')');
	$job->{run}->pump_nb;
	!$job->{run}->pumpable;
});
is(output_of($job), '', 'a transaction that stays open does not prevent a revocation');
$_->{run}->kill_kill for @open;

# The write comes from another member, because a session on this one would wait for the grant.
my $cluster = StoreCluster->new(nodes => 2, steady => 1,
	conf => "fsync = off\nstore.max_apply_delay = 10min\n");
(my $leader, $node) = $cluster->nodes;
sql('CREATE ROLE viewer; SELECT store.barrier()');
my $granter = $node->background_psql('postgres', on_error_stop => 0);
$granter->query_safe(q{BEGIN; SELECT store.grant_keys('viewer', 'read')});

# Only the last wait of a grant, which follows the ending of readers, lasts this long.
my $queued = q{backend_type = 'client backend'
	AND pid IN (SELECT pid FROM pg_locks WHERE waitstart < now() - interval '2 s')};
$job = start_waiting(q{SELECT store.grant_read('viewer')}, $queued);
is(sql(q{SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction'}), 1,
	'a grant does not end another one');
sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE $queued") eq 't'
  or die 'the grant does not wait';
like(output_of($job), qr/user \s request/x, 'but waits until it is canceled');
$leader->safe_psql('postgres', q{SELECT store_internal.etcd_call('KV/Put', '\x0a016b120176')});
$node->poll_query_until('postgres', q{SELECT count(*) = 1 FROM pg_stat_activity
	WHERE backend_type = 'store apply worker' AND wait_event_type = 'Lock'})
  or die 'the write does not wait';
$granter->query(q{SELECT store.grant_write('viewer'); COMMIT});
$granter->quit;
is(sql(q{SELECT FROM store.barrier(); SELECT count(*), (SELECT count(*) FROM store.keys)
	FROM pg_policies WHERE tablename IN ('resources', 'keys') AND roles = '{viewer}'}),
	'2|1', 'grants on keys and on objects in one transaction do not deadlock with a write');

# If the apply worker loses a deadlock, it repeats the write, and the result is the same.
unlike(PostgreSQL::Test::Utils::slurp_file($node->logfile), qr/deadlock \s detected/x,
	'and the apply worker is not the victim of one');

done_testing();
