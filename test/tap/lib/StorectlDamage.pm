# Damage that the members of an InitCluster have not noticed yet.

package StorectlDamage;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use InitCluster qw(sql await);

our @EXPORT_OK = qw(lose hold_checks);

my %held;

END { kill 'CONT', keys %held }

sub insist
{
	my ($name, $statements) = @_;
	my $error = sql($name, "SET allow_system_table_mods = on; $statements");

	return $error eq '' || croak $error;
}

# Hide rows of a table, and return the function that puts them back.
sub lose
{
	my ($name, $table, $condition) = @_;
	my $rows = "FROM $table WHERE $condition";

	sql($name, "SELECT count(*) > 0 $rows") eq 't' or croak "there is no row $rows";
	insist($name, "CREATE TABLE lost AS SELECT * $rows; DELETE $rows");
	return sub { insist($name, "INSERT INTO $table TABLE lost; DROP TABLE lost") };
}

# Keep members in service although a session finds damage, until the returned function is called.
# This suspends the process that would start their check worker.  Set store.check_interval to 0.
sub hold_checks
{
	my (@names) = @_;
	my $activity = 'FROM pg_stat_activity WHERE backend_type =';
	my @pids;

	for my $name (@names)
	{
		await($name, "SELECT NOT EXISTS (SELECT $activity 'store check worker')");
		push @pids, sql($name, "SELECT pid $activity 'store launcher'");
	}
	kill('STOP', @pids) == @names or croak "cannot suspend @pids: $!";
	@held{@pids} = ();
	return sub { kill 'CONT', @pids; delete @held{@pids} };
}

1;
