# A member whose WAL stays in memory, where a crash loses it: the processes that would flush it
# are stopped.  The election timeout must be long, or the raft worker flushes it.

package HeldDisk;

use strict;
use warnings;

use Exporter qw(import);
use PostgreSQL::Test::Utils;
use StoreCluster;

our @EXPORT_OK = qw(hold_disk release_disk lose_power);

my %stopped;

END { kill 'CONT', map { @$_ } values %stopped }

sub stop_idle
{
	my ($node, $type) = @_;
	my $query = "SELECT pid FROM pg_stat_activity WHERE backend_type = '$type'"
	  . q{ AND wait_event_type IN ('Activity', 'Extension')};

	# One that is stopped while it holds a lock would stop others too.
	return StoreCluster::poll("an idle $type", sub {
		my $pid = $node->safe_psql('postgres', $query) or return;

		kill 'STOP', $pid;
		StoreCluster::poll('the signal', sub { slurp_file("/proc/$pid/stat") =~ /[)] \s T/x });
		return $pid if $node->safe_psql('postgres', $query);
		kill 'CONT', $pid;
		return;
	});
}

sub hold_disk
{
	my ($node) = @_;

	$stopped{ $node->name } = [ map { stop_idle($node, $_) } 'store flush worker', 'walwriter' ];
	return;
}

sub release_disk
{
	my ($node) = @_;

	kill 'CONT', @{ delete $stopped{ $node->name } };
	return;
}

sub lose_power
{
	my ($cluster, $node) = @_;

	$cluster->kill9($node);
	kill 'KILL', @{ delete $stopped{ $node->name } };
	$cluster->restart_killed($node);
	return;
}

1;
