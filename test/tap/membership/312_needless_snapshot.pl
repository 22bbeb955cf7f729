# A member abandons a Raft snapshot once the log has brought it up to date, or if it lacks events.

use strict;
use warnings;

use Damage qw(set);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster =
  StoreCluster->new(steady => 1, conf => "fsync = off\nstore.max_apply_delay = 1h\n");
my $leader = $cluster->wait_for_leader;
my ($receiver, $keeper) = $cluster->others($leader);
my $hba = $receiver->data_dir . '/pg_hba.conf';

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

# Only the leader compacts its log.
$cluster->wait_all_writable;
$receiver->stop;
sql($keeper, q{ALTER SYSTEM SET store.log_segment_size = '1GB'; SELECT pg_reload_conf()});
sql($leader, q{ALTER SYSTEM SET store.log_segment_size = '64kB'; SELECT pg_reload_conf()});
$cluster->outrun;

# The leader must not reach the receiver before a lock can hold up the transfer.
rename $hba, "$hba.open" or die "rename: $!";
append_to_file($hba, "local all all trust\n");
$receiver->start;
my $gate = $receiver->background_psql('postgres');
$gate->query_safe('BEGIN; TABLE store.raft_copied_leases');
rename "$hba.open", $hba or die "rename: $!";
$receiver->reload;
my $offset = $receiver->wait_for_log(qr/fetching a Raft snapshot/);

sql($leader, q{SELECT store.transfer_leadership('} . $keeper->name . q{')});
$cluster->wait_all_writable;
$gate->quit;

$receiver->poll_query_until('postgres', 'SELECT count(*) = 0 FROM store.progress_copy')
  or die 'the transfer does not end';
my $log = slurp_file($receiver->logfile, $offset);
like($log, qr/Raft snapshot at index \d+ is no longer needed/, 'the snapshot is abandoned');
unlike($log, qr/duplicate key|installed a Raft snapshot/, 'before it is installed');
$cluster->is_same_everywhere('the members have the same state');

# Both sources lose an event, and no check of their own finds that.
sql($keeper, q{SELECT store.transfer_leadership('} . $leader->name . q{')});
$receiver->stop;
$cluster->outrun;
my $lost = sql($leader, 'SELECT max(resource_version) - 1 FROM store.events_all');
for my $source ($leader, $keeper)
{
	set($source, 'store.check_interval', 0);
	sql($source, 'SELECT store.barrier(); SET allow_system_table_mods = on;'
		  . " DELETE FROM store.events_all WHERE resource_version = $lost");
}
$offset = -s $receiver->logfile;
$receiver->start;
$receiver->wait_for_log(qr/snapshot is incomplete|installed a Raft snapshot/, $offset);
unlike(slurp_file($receiver->logfile, $offset), qr/installed a Raft snapshot/,
	'a history with a gap does not replace a complete one');

done_testing();
