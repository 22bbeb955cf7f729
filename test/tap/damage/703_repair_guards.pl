# When a damaged member must not discard its data.  This cluster has no member list.

use strict;
use warnings;

use Damage qw(sql await set file_of flip_bit while_stopped fill await_check await_detached
  await_repair);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(conf => "store.check_interval = '1h'\n");
my ($one, $two, $three) = $cluster->nodes;
my $INSIST = 'SET allow_system_table_mods = on;';

fill($one, 30, 'one');
await_check($_) for $cluster->nodes;

sub damage
{
	my ($node, $relation) = @_;

	await($node, 'SELECT store.barrier() > 0');
	my $file = file_of($node, $relation // 'store.keys');
	while_stopped($node, sub { flip_bit($file, 0) });
	return;
}

# Make the member's last write another one than the cluster's, or change it back.
sub change_last_write
{
	my ($node) = @_;

	return sql($node, <<"SQL");
$INSIST UPDATE store.raft_log_0 SET data = set_bit(data, 200, 1 - get_bit(data, 200))
WHERE index = (SELECT max(index) FROM store.raft_log_0 WHERE length(data) > 300)
SQL
}

sub keeps_data
{
	my ($node, $code, $message, $name) = @_;
	my $before = sql($node, 'SELECT repairs FROM store.integrity');

	StoreCluster::has_problem($node, $code, "$name: $code", message => $message);
	is(sql($node, 'SELECT count(*), (SELECT repairs FROM store.integrity) FROM store.resources'),
		"30|$before", "$name: nothing is discarded");
	return;
}

set($one, 'store.auto_repair', 'off');
damage($one);
keeps_data($one, 'repair_refused', qr/auto_repair \s is \s off/x, 'switched off');

$three->stop;
set($one, 'store.auto_repair', 'on');
keeps_data($one, 'repair_waiting', qr/leader/x, 'no quorum');

# Only a comparison shows this difference, and two members cannot tell who is right.
set($one, 'store.auto_repair', 'off');
$three->start;
await($three, 'SELECT store.barrier() > 0');
await_check($three);
sql($three, "$INSIST CREATE TABLE kept AS SELECT * FROM store.events_0 WHERE name = 'cm-3';"
	  . q{UPDATE store.events_0 SET reason = 'other' WHERE name = 'cm-3'});
set($one, 'store.auto_repair', 'on');
keeps_data($one, 'repair_waiting', qr/0 \s of \s 3 \s voters \s are \s verified/x,
	'the others disagree');
set($one, 'store.auto_repair', 'off');
keeps_data($one, 'repair_refused', qr/off/x, 'switched off again');
sql($three, "$INSIST UPDATE store.events_0 SET reason = (SELECT reason FROM kept)"
	  . q{ WHERE name = 'cm-3'});

my $learner = StoreCluster->server('learner');
my $leader = await($two, q{SELECT leader IS NOT NULL FROM store.status})
  && (sql($two, 'SELECT state FROM store.status') eq 'leader' ? $two : $three);
sql($learner, 'CREATE EXTENSION store');
await($learner, 'SELECT store.barrier() > 0');
my $token = sql($learner, 'SELECT cluster_id FROM store.status');
sql($leader, "SELECT store_internal.raft_admit('learner', '@{[ $cluster->address($learner) ]}',"
	  . " '$token', (SELECT protocol FROM store.status))");
$learner->stop;
set($one, 'store.auto_repair', 'on');
keeps_data($one, 'repair_waiting', qr/learner \s "learner"/x, 'another member is catching up');

set($one, 'store.auto_repair', 'off');
keeps_data($one, 'repair_refused', qr/is \s off/x, 'switched off once more');
sql($leader, q{SELECT store.remove_member('learner')});

change_last_write($one);
set($one, 'store.auto_repair', 'on');
keeps_data($one, 'repair_refused', qr/writes \s that \s the \s cluster \s lacks/x, 'a fork');

# Sessions that are open keep their settings, so the other members are not disturbed.
sql($_, 'ALTER ROLE peer SET store.peer_member = 1') for $two, $three;
change_last_write($one);
keeps_data($one, 'repair_refused', qr/bound \s to \s its \s ID/x, 'a bound role');
sql($_, 'ALTER ROLE peer RESET store.peer_member') for $two, $three;
ok(await_repair($one, 1), 'the repair starts when the last obstacle is gone');
$cluster->is_verified('three members are verified');

# A fenced member without damage needs proof that it has nothing to lose.
fill($two, 30, 'two');
$cluster->wait_all_writable;
change_last_write($two);
sql($two, qq{$INSIST UPDATE store.raft_state SET stage = 'detached', detach_cause = 'fenced',
	detach_message = 'member "x" refuses it (lost data)'});
$two->restart;
keeps_data($two, 'repair_refused', qr/writes \s that \s the \s cluster \s lacks/x, 'fenced');
change_last_write($two);
ok(await_repair($two, 1), 'with that proof, it is repaired');

# Only the leader's calls tell this member where its cluster is.
damage($one, 'store.raft_state');
ok(await_repair($one, 2), 'a member without its identity is repaired');

set($one, 'store.auto_repair_limit', 2);
damage($one);
keeps_data($one, 'damage_recurs', qr/replace \s its \s disk/x, 'damage recurs');

# An operator's decision stands.
sql($two, "SELECT store.remove_member('" . $one->name . "')");
set($one, 'store.auto_repair_limit', -1);
keeps_data($one, 'repair_refused', qr/not \s a \s member/x, 'removed');
sql($one, 'SELECT store.rejoin()');
ok(await_repair($one, 2), 'store.rejoin() closes the case');

# With two members damaged, the third has the only sound copy.
$cluster->is_verified('three members are verified again');
my @files = map { file_of($_, 'store.keys') } $one, $two;
my $id = sql($three, 'SELECT cluster_id FROM store.status');

# A repair names its obstacle only after that member has stopped waiting for a leader.
set($three, 'store.request_timeout', '2s');
$_->stop for $cluster->nodes;
flip_bit($_, 0) for @files;
$_->start for $one, $two;
StoreCluster::has_problem($_, 'data_damaged', $_->name . ' stops') for $one, $two;
$three->start;
keeps_data($_, 'repair_waiting', qr/storectl \s recover/x, 'a damaged majority') for $one, $two;
set($three, 'store.request_timeout', '1min');
is(sql($three, 'SELECT count(*) FROM store.check_integrity()'), 0, 'the sound copy is intact');

await($three, q{SELECT count(*) = 2 FROM store.members WHERE last_error IS NOT NULL});
sql($three, "SELECT store.recover_without_quorum('$id')");
keeps_data($one, 'repair_refused', qr/another \s cluster/x, 'after a recovery');
sql($_, "SELECT store.rejoin('@{[ $cluster->address($three) ]}')") for $one, $two;
$cluster->is_verified('the operator rebuilds them');
is(sql($one, 'SELECT count(*) FROM store.keys'), 30, 'with all keys');

# Between its removal and its return, a member under repair is not in the membership.
$leader = $cluster->wait_for_leader;
my $APPROVE = q{SELECT store_internal.raft_approve_repair(cluster_id, '%s', true)
	FROM store.status};
ok(await($leader, sprintf $APPROVE, 'absent'), 'the leader approves one repair');
like((StoreCluster::sqlstate($leader, sprintf $APPROVE, $one->name))[1],
	qr/"absent" \s is \s being \s repaired/x, 'and postpones a second');

# Mending its index must not give a vote to a member that lacks acknowledged writes.
set($one, 'store.auto_repair', 'off');
my $index = file_of($one, 'store.events_0_by_time');
$_->stop for $two, $three;
sql($one, "$INSIST UPDATE store.raft_state SET stage = 'catching_up'");
while_stopped($one, sub { flip_bit($index, 1) });
await_detached($one);
sql($one, 'REINDEX INDEX store.events_0_by_time');
like((StoreCluster::sqlstate($one, 'SELECT store.keep_identity()'))[1],
	qr/identity \s of \s a \s fenced/x, 'a member that was catching up cannot resume');
$cluster->has_no_crashes('no process ended by a signal');

done_testing();
