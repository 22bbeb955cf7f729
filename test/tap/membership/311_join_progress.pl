# store.join() reports the bytes of a Raft snapshot, and leaves no staged rows behind.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, conf => 'fsync = off');
my ($leader) = $cluster->nodes;
my $new = StoreCluster->server('new', conf => "fsync = off\nstore.max_apply_delay = 1h");

# After a restore, the log starts at an index of 16 digits, and a new member needs a snapshot.
$leader->safe_psql('postgres', <<'SQL');
SELECT store_internal.etcd_call('KV/Put', '\x0a016112807d' || repeat('x', 16000)::bytea);
SELECT store.restore_as_new_cluster();
SQL
$new->safe_psql('postgres', 'CREATE EXTENSION store');

# The first session holds up the transfer until the second can hold up its last step.
my ($gate, $blocker) = map { $new->background_psql('postgres') } 1, 2;
$gate->query_safe('BEGIN; TABLE store.raft_copied_leases');

my $notices = '';
my $timer = IPC::Run::timer($PostgreSQL::Test::Utils::timeout_default);
my $sql = q{SELECT store.join('} . $cluster->address($leader) . q{')};
my $join = IPC::Run::start([ 'psql', '-X', $new->connstr('postgres'), -c => $sql ],
	'2>', \$notices, $timer);

pump_until($join, $timer, \$notices, qr/receiving \s a \s Raft \s snapshot/x)
  or die "no snapshot\n";
$blocker->query_safe('BEGIN; LOCK TABLE store.raft_applied_0, store.raft_applied_1 IN SHARE MODE');
$gate->quit;
ok(pump_until($join, $timer, \$notices, qr/received \s \d+ \s (?:bytes|kB) .* rows/x),
	'progress is reported in bytes');
$blocker->quit;
ok($join->finish, 'the node joins');
unlike($notices, qr/\d{10}/x, 'a log index is not reported as a number of entries');

my $compression = 'SELECT pg_column_compression(value) FROM store.keys';
is($new->safe_psql('postgres', $compression), $leader->safe_psql('postgres', $compression),
	'the value is compressed as on the sender');
is($new->safe_psql('postgres', q{SELECT pg_relation_size('store.raft_copied_keys')}),
	0, 'the staging table is empty');
done_testing();
