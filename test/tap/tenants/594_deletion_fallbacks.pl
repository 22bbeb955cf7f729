# A large deletion is correct if the leader does not know of it, or has no worker for it.

use strict;
use warnings;

use EtcdSql;
use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1,
	conf => "fsync = off\nstore.max_apply_delay = 10min\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);
my $DELETE = q{SELECT etcd('KV/DeleteRange', ARRAY[pb(1, '/large/') || pb(2, '/large0')])};
my $FILL = <<'SQL';
SELECT etcd('KV/Put', ARRAY[pb(1, '/large/' || i) || pb(2, repeat('x', 800000))])
FROM generate_series(1, 3) AS i
SQL

sub sql
{
	my ($node, $query) = @_;

	return $node->safe_psql('postgres', $query,
		timeout => $PostgreSQL::Test::Utils::timeout_default);
}

sub count
{
	my ($node, $name) = @_;

	return sql($node, "SELECT count(*) FROM store.keys WHERE key LIKE '/$name/%'");
}

EtcdSql::install($leader, $follower);
sql($leader, $FILL);
$cluster->is_verified('the members are idle');

# A leader learns of the reserved index from its apply worker.
my $pid = sql($leader,
	q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store apply worker'});
kill 'STOP', $pid;
END { kill 'CONT', $pid if $pid }
my $deletion = IPC::Run::start([ 'psql', '-Atc', $DELETE, $follower->connstr('postgres') ],
	'>', \my $deleted);
$follower->poll_query_until('postgres',
	q{SELECT true FROM store.cluster_data WHERE section = 'deletion.pending'})
  or die 'not scheduled';
my $errors = sql($follower, <<'SQL');
SELECT encode(answer, 'escape')
FROM (SELECT array_agg(pb(1, '/small/' || i)) AS puts
		FROM generate_series(0, 2199) AS i GROUP BY i / 100) AS batches,
	store_internal.etcd_calls(array_fill('KV/Put'::text, ARRAY[100]), puts,
		array_fill(NULL::text, ARRAY[100])) AS answer
WHERE get_byte(answer, 0) <> 0
SQL
$deletion->finish;
kill 'CONT', $pid;
like($errors, qr/\A .* revision \s of \s a \s large \s deletion .* \z/x,
	'the write at the reserved index is refused');
is(count($follower, 'small'), 2199, 'and not applied');
is($deleted . count($follower, 'large'), "1\n0", 'the deletion takes its place');
$cluster->is_verified('on all members');
$_->stop for $cluster->nodes;

# The launcher, the raft worker and the apply worker take all slots.
my $node = StoreCluster->server('single',
	conf => "fsync = off\nmax_logical_replication_workers = 0\n");
sql($node, 'CREATE EXTENSION store');
EtcdSql::install($node);
sql($node, $FILL);
$node->append_conf('postgresql.conf', 'max_worker_processes = 3');
$node->restart;
is(sql($node, $DELETE) . count($node, 'large'), '10', 'without a free slot, the keys are deleted');
like(slurp_file($node->logfile), qr/store \s deletion \s worker/x, 'and the log names the worker');

done_testing();
