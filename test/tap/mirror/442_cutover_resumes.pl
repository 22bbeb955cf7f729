# A cutover that is killed finishes when it is repeated, including the members that it removed.

use strict;
use warnings;

use EtcdCluster;
use KeyObjects;
use Storectl qw(capture succeeds fails);
use StorectlGuards qw(tls_options);
use Test::More;

my $old = EtcdCluster->new(nodes => 0, conf => 'fsync = off');
my $source = $old->add_server('source');
$old->start_endpoint($source);
$old->add_role('app', write => '');
my $new = StoreCluster->new(conf => 'fsync = off');
my ($node) = $new->nodes;
$_->safe_psql('postgres', q{ALTER ROLE postgres PASSWORD 'secret'}) for $new->nodes;
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

my @cutover = ('mirror', $old->url($source), tls_options($old, 'from'),
	qw(--cutover --yes --dsn=password=secret));

sub sql { my ($query, $where) = @_; return ($where // $node)->safe_psql('postgres', $query) }

sub killed_after
{
	my ($pattern, $members) = @_;
	my (undef, $out, $err) =
	  capture('/usr/bin/python3', "$ENV{TESTDIR}/test/tap/lib/kill_after.py", $pattern, @cutover);

	$node->poll_query_until('postgres', 'SELECT store.barrier() > 0');
	is($out . sql('SELECT count(*) FROM store.members'), $members, "killed after $pattern")
	  or diag($err);
	return;
}

KeyObjects::install($_) for $source, $node;
sql(q{CREATE ROLE copier LOGIN; SELECT store.grant_keys('copier', 'write');
	SELECT store.put(object('ConfigMap', 'n', 'mine'))});
sql(q{SELECT put('/registry/' || i % 4, 'x') FROM generate_series(1, 200) AS i}, $source);

killed_after('store.remove_member', 2);
killed_after('store_internal.advance_revisions', 1);
fails([ @cutover, '--dsn=user=copier' ],
	1, qr/has not finished/, 'a role that cannot rebuild the members does not report success');
killed_after('store.rejoin', 2);
my $id = $new->status($node, 'cluster_id');

like(succeeds([@cutover], 'the repeated cutover'), qr/verified 4 keys/, 'finishes');
is($new->status($node, 'cluster_id'), $id, 'without founding another cluster');
is(sql('SELECT count(*) FROM store.verify() WHERE agrees'), 3, 'all members are back');
is( sql(q{SELECT FROM store.barrier();
		SELECT name FROM store.changes('-infinity', origin => 'sql')}, $_),
	'mine', $_->name . ' has the history from before') for $new->nodes;

done_testing();
