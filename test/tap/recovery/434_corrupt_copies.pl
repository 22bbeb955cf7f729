# A member that has silently lost rows replaces neither a backup nor a sound member.

use strict;
use warnings;

use Borrowed qw(program);
use InitCluster qw(deploy port crash start sql await catch_up);
use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use StorectlDamage qw(lose hold_checks);
use StorectlGuards qw(refuses files overwrite);
use Test::More;

my ($top, @names) =
  deploy(qw(-c store.auto_repair=off -c store.check_interval=0 -c store.request_timeout=60s));
my @recover = ('recover', '--yes', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
my $backup = sub { files("$top/backup") };
my $RETAINED = 'SELECT count(*) FROM store.retained_events_all';
my $PUT_KEY = q{SELECT op FROM store.import('{"key": "aw==", "value": "dg=="}')};
my $DETACH = 'SELECT store.detach(cluster_id) FROM store.status';
my $VERIFY = 'SELECT member, agrees, problem FROM store.verify() ORDER BY 1';
my $GAP = 'f|its history tables do not match its applied log entries';
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

sub put
{
	my ($name) = @_;

	return await('a', 'SELECT count(store.put(' . StoreCluster::configmap($name, 1) . ')) = 1');
}

sub keep_history_for
{
	my ($time) = @_;

	for my $name (@names)
	{
		sql($name, "ALTER SYSTEM SET store.history_retention = '$time'");
		await($name,
			"SELECT pg_reload_conf() AND current_setting('store.history_retention') = '$time'");
	}
	return;
}

# Replace the file of one of a's tables.  Its indexes stay as they are.
sub replace_file
{
	my ($table, $content) = @_;
	my $path = sql('a', "SELECT pg_relation_filepath('$table')");

	capture(qw(pg_ctl stop -D), "$top/a");
	overwrite("$top/a/$path", $content);
	return start('a');
}

sub save
{
	my ($name, @more) = @_;

	return [ qw(snapshot save), "$top/backup", '--dsn=host=127.0.0.1 port=' . port($name), @more ];
}

catch_up(@names);
sql('a', q{SELECT store.retain('ConfigMap', '1 day'), store.set_quota('/q/', 7)});
sql('a', $PUT_KEY);
sql('a', qq{SELECT store_internal.etcd_call('KV/Put', '\\x0a013$_')}) for 1, 2;
put('old');
keep_history_for('1s');
await('a', "SELECT ($RETAINED) = 1");
keep_history_for('1h');
put($_) for qw(new newer);
catch_up(@names);
succeeds(save('a', '--history'), 'a sound member is saved');
is(sql('a', 'SELECT count(*) > 0 FROM store.export()'), 't', 'and exported without a warning');

my @etcdctl = (program('etcdctl'), "--cacert=$top/certs/ca.crt",
	(map { "--$_-timeout=${PostgreSQL::Test::Utils::timeout_default}s" } qw(dial command)),
	"--cert=$top/certs/admin/client.crt", "--key=$top/certs/admin/client.key",
	'--endpoints=' . sql('a', 'SELECT store_internal.raft_client_urls()'));
my $release = hold_checks(@names);
for my $loss ([ resources => q{name = 'old'} ], [ keys => 'true' ],
	[ cluster_data => q{section = 'auth.quota'} ])
{
	my ($table, $condition) = @$loss;
	my $repair = lose('a', "store.$table", $condition);

	refuses($backup, save('a'), 1, qr/corrupt member "a"/, "a backup without a row of $table");

	# etcdctl repeats the request, so that it would reach another member.
	my $said = '';
	my $run = IPC::Run::start([ @etcdctl, qw(snapshot save), "$top/etcd" ], '>', \$said, '2>&1');
	$run->pump while $run->pumpable && $said !~ /corrupt/;
	$run->kill_kill;
	like($said, qr/Unavailable.*corrupt member/, 'etcdctl');
	ok(!-e "$top/etcd", 'saves no file');
	like(sql('a', 'SELECT count(*) > 0 FROM store.export()'), qr/^ERROR.*corrupt member "a"/,
		'an export fails');
	$repair->();
}

# Two members with the same gap do not outvote the third.
my $segment = q{SELECT tableoid::regclass FROM store.events WHERE name = 'new'};
my @repairs = map { lose($_, sql($_, $segment), q{name = 'new'}) } qw(b c);
is(sql('a', $VERIFY), "a|t|\nb|$GAP\nc|$GAP", 'verify finds a lost event');
$_->() for @repairs;
$release->();

# Only a comparison shows that part of a deletion of old keys is missing.
capture(@etcdctl, qw(del 1 3));
catch_up(@names);
$segment = 'SELECT tableoid::regclass FROM store.key_events WHERE ordinal = 1';
my $repair = lose('a', sql('a', $segment), 'ordinal = 1');
sql($_, $DETACH) for @names;
like(fails([ @recover, '--dry-run' ], 0, qr/founded from "[bc]"/, 'a complete history is chosen'),
	qr/--from a .*\n.*lacks events at index/, 'the gap is named');
$repair->();
sql($_, 'SELECT store.keep_identity()') for @names;
catch_up(@names);

$release = hold_checks('a');
lose('a', 'store.retained_events_all', 'true');
is(sql($_, $VERIFY), "a|$GAP\nb|t|\nc|t|", "verify on $_ finds lost retained history") for qw(a b);
refuses($backup, save('a', '--history'), 1, qr/corrupt member "a"/, 'a backup of that history');
succeeds([ map { s/backup$/state/r } @{ save('a') } ], 'the state alone can be saved');

# The restart ends the suspicion, so only "storectl recover" can notice the damage.
crash('a');
$release->();
start('a');
catch_up('a');

crash('c');
sql('b', $DETACH);
await('a', 'SELECT leader IS NULL FROM store.status');
for my $state (qw(active detached))
{
	fails([ @recover, qw(--dry-run --from a) ], 1, qr/"a" is corrupt.*--from b/s,
		"the $state member without that history is refused");
	is(sql('a', 'SELECT state FROM store.status'), 'detached', 'it is out of service');
}
fails(\@recover, 4, qr/founding a new cluster on "b"/, 'the sound member is chosen');
is(sql('a', $RETAINED), 1, 'the retained history is back');

# a is recovered alone, without its keys.  Then b returns.
sql('b', 'CHECKPOINT');
crash('b');
replace_file('store.keys', '');
fails([ @recover, qw(--from a) ], 4, qr/may be missing or altered/, 'a truncated table');
is(sql('a', $PUT_KEY), 'Created', 'its indexes have forgotten the lost row');
start('b');
await('b', q{SELECT problem ~ 'was replaced' FROM store.status});
like(refuses(sub { sql('b', 'SELECT cluster_id FROM store.status') },
		\@recover, 1, qr/--from/, 'a returning sound member'),
	qr/"b" may have more, because "a" was recovered from corrupt data/, 'the doubt is explained');
fails([ @recover, qw(--from a) ], 4, qr/"b" is joining/, 'it is rebuilt on request');

done_testing();
