# A member that is installing a Raft snapshot can be detached and rebuilt.
#
# The copy worker keeps its locks until the raft worker has lent it the log, so the raft worker
# must never wait for those locks, nor stop answering.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1, conf => <<'CONF');
fsync = off
max_prepared_transactions = 1
store.log_segment_size = '64kB'
store.max_apply_delay = 10ms
CONF
my ($receiver) = $cluster->others($cluster->wait_for_leader);

sub sql { my ($query) = @_; return $receiver->safe_psql('postgres', $query) }

sub start_sql
{
	my ($query, $errors) = @_;
	my @psql = (qw(psql -XAtq -v VERBOSITY=verbose -c), $query, $receiver->connstr('postgres'));

	return IPC::Run::start(\@psql, '>', '/dev/null', '2>', $errors);
}

sub await_lock_wait
{
	my ($type) = @_;

	return $receiver->poll_query_until('postgres', <<"SQL") || die "no $type waits for a lock";
SELECT bool_or(wait_event_type = 'Lock') FROM pg_stat_activity WHERE backend_type = '$type'
SQL
}

# The store cannot cancel a prepared transaction, which therefore holds up the installation.
$cluster->wait_all_writable;
sql('CREATE ROLE nobody');
$receiver->append_conf('postgresql.conf', 'store.max_apply_delay = 1h');
$receiver->restart;
sql(q{BEGIN; LOCK store.resources IN SHARE MODE; PREPARE TRANSACTION 'gate'});
$receiver->stop;
$receiver->append_conf('postgresql.conf', 'store.max_apply_delay = 10ms');
$cluster->outrun;
$receiver->start;
await_lock_wait('store copy worker');

# PostgreSQL locks the extension before it checks who owns it.
my $drop = start_sql('SET ROLE nobody; DROP EXTENSION store', \my $drop_errors);
await_lock_wait('client backend');
is((StoreCluster::sqlstate($receiver, 'SELECT store.detach(cluster_id) FROM store.status'))[0],
	'', 'a session that queues behind the installation does not stop the raft worker')
  or die 'the raft worker is stuck';
$drop->finish;
like($drop_errors, qr/57014|57P01/, 'that session is canceled');
ok($receiver->poll_query_until('postgres', 'SELECT count(*) = 0 FROM store.progress_copy'),
	'a detached member gives up the snapshot');

sql('SELECT store.keep_identity()');
await_lock_wait('store copy worker');
my $rejoin = start_sql('SELECT store.rejoin()', \my $rejoin_errors);
await_lock_wait('store raft worker');
sql(q{ROLLBACK PREPARED 'gate'});
ok($rejoin->finish, 'store.rejoin() rebuilds a member during the installation')
  or die $rejoin_errors;
$cluster->is_verified('the members agree');

done_testing();
