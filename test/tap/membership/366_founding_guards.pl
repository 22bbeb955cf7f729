# A node that has lost its data founds no second cluster and serves nothing, and a pledge
# changes only the empty node for which it is meant.

use strict;
use warnings;

use File::Copy qw(copy);
use Guards qw(server outcome sql await disconnect configure);
use StoreCluster;
use Test::More;

my $RECREATE = 'DROP EXTENSION store; CREATE EXTENSION store';
my $IDENTITY = 'SELECT cluster_id, node_id FROM store.raft_state';
my $MEMBERSHIP = 'SELECT base_membership FROM store.raft_state';
my $GET = q{SET store.read_consistency = local;
	SELECT store.get('ConfigMap', 'old', 'default') IS NOT NULL};

my ($one, $two) = map { server($_, "store.node_name = $_") } qw(one two);

sub declare
{
	my (@nodes) = @_;
	my $list = join ',', map { $_->name . '=127.0.0.1:' . $_->port } @nodes;

	configure($_, 'store.initial_cluster', $list) for @nodes;
	return;
}

# Ask a node for a pledge.  The default arguments are those of a correct founder.
sub pledge
{
	my ($node, %arguments) = @_;
	my $name = $arguments{name} // $node->name;
	my $token = $arguments{token} // sql($node, 'SELECT cluster_id FROM store.raft_state');

	return outcome($node, qq{SELECT store_internal.raft_pledge('$name', '$token',
		gen_random_uuid(), '$arguments{membership}')}, $arguments{role});
}

sub refuses_pledge
{
	my ($name, $error, $node, %arguments) = @_;
	my $before = sql($node, $IDENTITY);

	like(pledge($node, %arguments), $error, $name);
	return is(sql($node, $IDENTITY), $before, "$name: the identity is unchanged");
}

declare($one, $two);
sql($one, 'CREATE EXTENSION store');
like(outcome($one, $GET), qr/\ARS503.*not\ joined/x, 'a declared node serves nothing on its own');

declare($one);
await($one, 'the founding', 'SELECT store.barrier() > 0');
my $alone = sql($one, $MEMBERSHIP);
refuses_pledge('a member does not pledge', qr/already\ a\ member/x, $one, membership => $alone);

declare($one, $two);
sql($one, $RECREATE);
sql($two, 'CREATE EXTENSION store');
await($_, 'the founding', 'SELECT store.barrier() > 0') for $one, $two;
sql($one, 'SELECT store.put(' . StoreCluster::configmap('old', 1) . ')');
sql($two, 'SELECT store.barrier()');
my $both = sql($one, $MEMBERSHIP);

# The founder loses its data.  The other member has no quorum, so it cannot be replaced.  If it
# is still the leader, the first attempt to join lasts for its request timeout.
configure($two, 'store.request_timeout', '2s');
my $token = sql($one, "BEGIN; $RECREATE; SELECT cluster_id FROM store.raft_state; COMMIT");
await($one, 'an attempt to join', qq{SELECT r.cluster_id <> '$token' OR state = 'leader'
	OR problem ~ 'not (find|found) a cluster' FROM store.status, store.raft_state AS r});
unlike(sql($one, 'SELECT problem FROM store.status'),
	qr/cannot\ found/x, 'the founder asks for no pledge while another node has data');
is(sql($one, 'SELECT cluster_id FROM store.raft_state'),
	$token, 'the founder does not found again while another node has data');
like(outcome($one, $GET), qr/\ARS503.*not\ joined/x, 'the empty founder serves nothing');
configure($two, 'store.request_timeout', '1min');
is(sql($two, $GET), 't', 'the other node keeps its data');

my @pledge = ($one, membership => $both);

sql($one, q{CREATE ROLE stranger; GRANT USAGE ON SCHEMA store, store_internal TO stranger;
	GRANT EXECUTE ON FUNCTION store_internal.raft_pledge TO stranger});
refuses_pledge('only a peer gets a pledge', qr/\A42501/x, @pledge, role => 'stranger');
StoreCluster::poll('a call', sub { pledge(@pledge, token => '1' x 32) =~ /call\ node/x });
refuses_pledge('a node that is called does not pledge', qr/call\ node/x, @pledge);
disconnect($two);
$two->stop;
StoreCluster::poll('silence', sub { pledge(@pledge, token => '1' x 32) !~ /call\ node/x });
refuses_pledge('a pledge needs the current token',
	qr/changed\ concurrently/x, @pledge, token => '1' x 32);
refuses_pledge('a pledge needs the same list', qr/differs/x, $one, membership => $alone);
refuses_pledge('a node pledges only for itself', qr/is\ named/x, @pledge, name => 'two');
is(pledge(@pledge), '', 'a correct pledge succeeds');

$two->start;
configure($two, 'store.initial_cluster', '');
sql($two, $RECREATE);
like(outcome($two, $GET), qr/\ARS503.*not\ joined/x, 'a former member serves no empty store');

# A copy of a data directory is recognized by its new control file.
my $control = $two->data_dir . '/global/pg_control';

$token = sql($two, 'SELECT cluster_id FROM store.raft_state');
disconnect($two);
$two->stop;
copy($control, "$control.copy") or BAIL_OUT("copy: $!");
rename "$control.copy", $control or BAIL_OUT("rename: $!");
$two->start;
ok(await($two, 'the new token of a clone', "SELECT cluster_id <> '$token' FROM store.raft_state"),
	'a clone of an empty node does not share its token');

disconnect($one, $two);
done_testing();
