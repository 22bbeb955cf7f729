# A role that may only connect takes every session it gets, on all members: they still
# reach each other, and so do superusers.

use strict;
use warnings;

use IPC::Run;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 3, conf => "max_connections = 20\n");
my @nodes = $cluster->nodes;
my (%sessions, %refusal);

# Open sessions on a node until one is refused; they stay.
sub crowd
{
	my ($node) = @_;

	for (1 .. 20)
	{
		my ($in, $out, $err) = ('', '', '');
		my $session = IPC::Run::start(
			[ 'psql', '-XAtq', -c => 'SELECT 1', -f => '-',
				'-d', $node->connstr('postgres') . ' user=crowd' ],
			'<', \$in, '>', \$out, '2>', \$err);

		$session->pump until $out ne '' || $err ne '' || !$session->pumpable;
		if ($out eq '')
		{
			$session->finish;
			return $refusal{ $node->name } = $err;
		}
		push @{ $sessions{ $node->name } }, $session;
	}
	return;
}

for my $node (@nodes)
{
	$node->safe_psql('postgres', q{
		CREATE ROLE crowd LOGIN;
		ALTER ROLE peer NOSUPERUSER;
		SELECT store.grant_peer('peer')});
}
ok($nodes[0]->poll_query_until('postgres', 'SELECT status FROM store.health()', 'OK'),
	'enough connections are left to users');

crowd($_) for @nodes;
for my $node (@nodes)
{
	like($refusal{ $node->name }, qr/reserved for the members of the store/,
		$node->name . ' refuses the last sessions');
}

# A reload brings the next check forward.
$_->safe_psql('postgres',
	q{CREATE ROLE late LOGIN; SELECT store.grant_peer('late'); SELECT pg_reload_conf()})
  for @nodes;
StoreCluster::poll('a newly granted peer role to connect', sub {
	crowd($nodes[2]);
	return $nodes[2]->psql('postgres', '', extra_params => [ -U => 'late' ]) == 0;
});
pass('a peer role that has never connected gets a reserved connection');

# The links go, and others try to take their place before they come back.
for my $node (@nodes)
{
	$node->safe_psql('postgres', q{
		SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'peer'});
	crowd($node);
}
$cluster->wait_all_writable;
pass('members that lost their links come back');

# A member starts anew, knowing from its tables alone who speaks as one.
$nodes[1]->restart;
crowd($nodes[1]);
$cluster->wait_all_writable;
pass('a member that starts among them, too');

for my $session (map { @$_ } values %sessions)
{
	$session->kill_kill;
}
$nodes[0]->safe_psql('postgres', 'ALTER SYSTEM SET max_connections = 12');
$nodes[0]->restart;
StoreCluster::has_problem($nodes[0], 'few_connections', 'health tells when too few are left',
	message => qr/\b12\b.*\b9\b/);

done_testing();
