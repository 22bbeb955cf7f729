# Changes of access that meet do not undo or hide each other.

use strict;
use warnings;

use StoreCluster;
use Test::More;
use WireClient;

my $cluster = StoreCluster->new(steady => 1, conf => 'fsync = off');
my $leader = $cluster->wait_for_leader;
my ($late) = $cluster->others($leader);
my $paused;

END { kill 'CONT', $paused if $paused }

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub await
{
	my ($node, $query) = @_;

	return $node->poll_query_until('postgres', $query) || BAIL_OUT("never true: $query");
}

# Run the code while a worker of the late member is paused between two transactions.
sub without
{
	my ($worker, $code) = @_;
	my $process = "FROM pg_stat_activity WHERE backend_type ~ '$worker'";

	$paused = sql($late, "SELECT pid $process");
	await($late, "SELECT state = 'idle' AND wait_event IS NOT NULL $process");
	kill 'STOP', $paused;
	$code->();
	kill 'CONT', $paused;
	return;
}

sub access
{
	my ($verb, $namespace) = @_;

	return "SELECT store.${verb}_access('app', 'read', namespace => '$namespace')";
}

sql($leader, q{SELECT store.put_role('app');} . access(grant => 'pay'));
sql($late, 'SELECT store.await_access()');

# The access worker corrects only the role that has changed, unless several have.
without(
	'access worker',
	sub {
		sql($leader, "SELECT store.put_role('$_')") for qw(first second);
		sql($late, 'SELECT store.barrier()');
	});
sql($late, q{SELECT store.put_role('third')});
is(sql($late, q{SELECT count(*) FROM pg_roles WHERE rolname IN ('first', 'second', 'third')}),
	3, 'a busy member misses no role');

# A change replaces the role's whole record, which the late member has from before the revocation.
my $admin = WireClient->new($late, user => sql($late, 'SELECT current_user'));
$admin->query(q{SET store.request_timeout = '3 min'});
without(
	'apply worker',
	sub {
		sql($leader, access(revoke => 'pay'));
		$admin->ask(access(grant => 'shop'));
		await($late,
			q{SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = }
			  . $admin->pid);
	});
is($admin->answer->{rows}[0][0], 't', 'a member that lags makes a grant');
is(sql($late, 'SELECT namespace FROM store.grants'),
	'shop', 'which does not bring back a revoked one');

done_testing();
