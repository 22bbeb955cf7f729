# Upgrades from earlier releases, built from git history.  The data of each opens whole.  From the
# previous release, the upgrade is a rolling one under SQL and etcd load.  Older ones are migrated.

use strict;
use warnings;

use Carp;
use EtcdCluster qw(b64);
use Installation;
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Storectl;
use Test::More;

my $CONF = "fsync = off\nstore.log_segment_size = '64kB'\n";
my $LOAD_KEY = b64('load');

# The data written before the upgrade.
my $STATE = <<'SQL';
SELECT FROM store.barrier();
SELECT r FROM store.resources AS r WHERE namespace IS DISTINCT FROM 'writers' ORDER BY uid;
SELECT k FROM store.keys AS k WHERE key <> 'load' AND key NOT LIKE '/kcp/%' ORDER BY key;
SELECT l FROM store.leases AS l ORDER BY id;
SQL
my $HISTORY = <<'SQL';
SELECT e FROM store.events_all AS e, store.status
WHERE namespace IS DISTINCT FROM 'writers' AND resource_version > compacted_revision ORDER BY 1;
SELECT e FROM store.key_events AS e, store.status
WHERE key <> 'load' AND key NOT LIKE '/kcp/%' AND revision > compacted_revision ORDER BY 1;
SQL
my $USERS = <<'SQL';
SELECT d FROM store.cluster_data AS d WHERE name IN ('alice', 'editors') ORDER BY 1;
SQL
my $RETAINED = <<'SQL';
SELECT e FROM store.retained_events_all AS e ORDER BY 1;
SELECT kind, duration, max_bytes, bytes, start_revision FROM store.retention;
SQL
my $MISSING_PRIVILEGES = <<'SQL';
CREATE ROLE new_peer;
SELECT FROM store.grant_peer('new_peer');
SELECT pg_describe_object(classid, objid, 0) FROM (
	SELECT classid, objid FROM pg_shdepend WHERE refobjid = 'new_peer'::regrole EXCEPT
	SELECT classid, objid FROM pg_shdepend WHERE refobjid = 'peer'::regrole) AS missing;
SQL

my ($cluster, %acknowledged, %watched, $filled, $step);

sub sql
{
	my ($node, $sql) = @_;

	return $node->safe_psql('postgres', $sql);
}

sub etcd
{
	my ($node, $method, %message) = @_;
	my $response = $cluster->request($node, $method, \%message);

	croak "$method: $response->{message}" unless $response->{header};
	return $response;
}

sub grant_and_index
{
	my ($node) = @_;

	sql($node, <<'SQL');
CREATE ROLE tenant;
SELECT store.grant_write('tenant', namespace => 'shop');
CREATE INDEX by_size ON store.resources ((object #>> '{spec,size}'));
CREATE VIEW widgets WITH (security_invoker) AS SELECT * FROM store.resources WHERE kind = 'Widget';
GRANT SELECT ON widgets TO tenant;
SQL
	return;
}

# What release 0.2 added: etcd users, and history below the compaction revision.
sub fill_since_0_2
{
	my ($node) = @_;

	sql($node, <<'SQL');
SELECT store_internal.etcd_call('Auth/UserAdd', E'\n\005alice\022\002pw');
SELECT store_internal.etcd_call('Auth/RoleAdd', E'\n\007editors');
SELECT store_internal.etcd_call('Auth/UserGrantRole', E'\n\005alice\022\007editors');
SELECT store.retain('Gadget', '30 days');
SELECT store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Gadget',
	'metadata', '{"name": "g"}'::jsonb, 'spec', i)) FROM generate_series(1, 3) AS i;
SQL

	# Only automatic compaction retains events.
	my $leader = $cluster->wait_for_leader;
	sql($leader, q{ALTER SYSTEM SET store.history_retention = '1s'; SELECT pg_reload_conf()});
	$node->poll_query_until('postgres', 'SELECT count(*) = 3 FROM store.retained_events')
	  or croak 'the history is not compacted';
	sql($leader, 'ALTER SYSTEM RESET store.history_retention');
	$leader->restart;
	$cluster->wait_ready($_) for $cluster->nodes;
	like(sql($node, $USERS . $RETAINED), qr/\A(?:\(.*\n){5}Gadget\|30 days/, 'they are stored');
	return;
}

sub fill
{
	my ($node) = @_;

	sql($node, <<'SQL');
SELECT store.register('{"apiVersion": "apiextensions.k8s.io/v1",
	"kind": "CustomResourceDefinition", "metadata": {"name": "widgets.example.com"},
	"spec": {"group": "example.com", "scope": "Namespaced",
	"names": {"kind": "Widget", "plural": "widgets"}, "versions": [{"name": "v1", "served": true,
	"storage": true, "schema": {"openAPIV3Schema": {"type": "object", "properties": {
	"spec": {"type": "object", "properties": {"size": {"type": "integer"}}}}}}}]}}');
SELECT store.put(jsonb_build_object('apiVersion', 'example.com/v1', 'kind', 'Widget',
	'metadata', jsonb_build_object('name', 'w' || i % 5, 'namespace', namespace),
	'spec', jsonb_build_object('size', i)), ttl => '1 day')
FROM generate_series(1, 10) AS i, unnest('{shop, other}'::text[]) AS namespace;
SELECT store.delete('Widget', 'w0', 'shop');
SQL
	sql($node, join '', map { 'SELECT FROM store.put(' . StoreCluster::quote($_) . ');' }
		  split /\n/, slurp_file('scripts/demo-data/shop.jsonl'));
	etcd($node, 'lease/grant', ID => 7, TTL => 86_400);
	etcd($node, 'kv/put', key => b64('key' . $_ % 3), value => b64($_ x 5000)) for 1 .. 5;
	etcd($node, 'kv/put', key => b64('leased'), value => b64("\0\xff"), lease => 7);
	etcd($node, 'kv/deleterange', key => b64('key0'));
	etcd($node, 'kv/put', key => b64('/kcp/core/configmaps/blue/shop/a'), value =>
		  b64('{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a","namespace":"shop"}}'));
	return;
}

sub start_etcd_writer
{
	my ($node) = @_;
	my $writer = { output => '' };
	my @options = ('--rate', '50/s', '-d', qq({"key": "$LOAD_KEY", "value": "$LOAD_KEY"}));

	$writer->{run} =
	  IPC::Run::start([ $cluster->curl_command($node, '/v3/kv/put#[1-20000]', curl => \@options) ],
		'<', \undef, '>', \$writer->{output});
	return $writer;
}

sub etcd_revisions
{
	my ($writer) = @_;

	$writer->{run}->pump_nb;
	my @revisions = $writer->{output} =~ /"revision":"(\d+)"/g;
	return @revisions;
}

sub wait_for_load
{
	my ($sql_writer, $etcd_writer) = @_;
	my $wanted = 3 + etcd_revisions($etcd_writer);

	StoreCluster::poll('etcd writes', sub { etcd_revisions($etcd_writer) >= $wanted })
	  or croak $etcd_writer->{output};
	StoreCluster::wait_for_writes($sql_writer, 5) or croak 'SQL writes have stopped';
	return;
}

# Like a client, resume watching after the last event received.
sub resume_etcd_watch
{
	my ($node) = @_;
	my %request = (key => $LOAD_KEY, start_revision => ($watched{etcd}[-1] // $filled) + 1);

	return $cluster->stream($node, 'watch', { create_request => \%request });
}

sub end_etcd_watch
{
	my ($stream) = @_;

	$stream->{run}->pump_nb if $stream->{run}->pumpable;
	$stream->{run}->kill_kill;
	push @{ $watched{etcd} }, $stream->{output} =~ /"mod_revision":"(\d+)"/g;
	return;
}

sub resume_sql_watch
{
	my ($node) = @_;

	while (1)
	{
		my $since = $watched{sql}[-1] // $filled;
		my @versions = split /\n/, sql($node, <<"SQL");
SELECT FROM store.barrier();
SELECT resource_version FROM store.watch($since, 'ConfigMap', 'writers') WHERE type <> 'BOOKMARK';
SQL
		last unless @versions;
		push @{ $watched{sql} }, @versions;
	}
	return;
}

# Do something to a member while clients watch on it and write on another.
sub under_load
{
	my ($node, $name, $action) = @_;
	my ($other) = reverse $cluster->others($node);
	my $stream = resume_etcd_watch($node);
	my @writers = ($cluster->start_writer($other, 'step' . ++$step), start_etcd_writer($other));

	wait_for_load(@writers);
	$action->();
	wait_for_load(@writers);
	push @{ $acknowledged{sql} }, StoreCluster::stop_writer($writers[0]);
	push @{ $acknowledged{etcd} }, etcd_revisions($writers[1]);
	$writers[1]{run}->kill_kill;
	end_etcd_watch($stream);

	$cluster->wait_ready($_) for $cluster->nodes;
	resume_sql_watch($node);
	etcd($node, 'lease/grant', ID => 8, TTL => 86_400);
	is($cluster->request($_, 'lease/keepalive', { ID => 8 })->{result}{TTL},
		86_400, "$name: a lease is renewed through " . $_->name)
	  for $cluster->nodes;
	etcd($other, 'lease/revoke', ID => 8);
	is(sql($_, 'SELECT count(*) FILTER (WHERE agrees), max(problem) FROM store.verify()'),
		'3|', "$name: store.verify() agrees on " . $_->name)
	  for $node, $other;
	return;
}

sub lead
{
	my ($node) = @_;

	$node->poll_query_until('postgres', "SELECT store.transfer_leadership('" . $node->name . "')",
		$node->name)
	  or croak 'could not transfer leadership';
	return;
}

# Keep a member down until the others have discarded the log that it needs.
sub restart_from_snapshot
{
	my ($node, $installation) = @_;

	$node->stop;
	my $offset = -s $node->logfile;

	# Up to 64 messages wait for it in the leader's memory.
	my $needed = $cluster->status($cluster->wait_for_leader, 'last_index') + 200;
	$_->poll_query_until('postgres', "SELECT first_index > $needed FROM store.status")
	  or croak 'the log is not compacted'
	  for $cluster->running;
	Installation::change($node, $installation);
	ok($node->wait_for_log(qr/installed a Raft snapshot/, $offset),
		'a Raft snapshot arrives');
	return;
}

sub upgrade_members
{
	my ($old) = @_;
	my ($one, $two, $three) = $cluster->nodes;
	my $protocol = $cluster->status($one, 'protocol');
	my $update = 'ALTER EXTENSION store UPDATE';

	my $current = Releases::current();
	like(($one->psql('postgres', "$update TO '$current'"))[2],
		qr/restart the server/i, 'the update is refused while the old library runs');

	under_load($three, 'snapshot from old to new', sub { restart_from_snapshot($three, undef) });
	lead($two);
	under_load($two, 'upgrade of the leader', sub { Installation::change($two, undef) });
	under_load($one, 'last library', sub { Installation::change($one, undef) });
	under_load($two, 'first update', sub { sql($two, $update) });
	lead($two);
	under_load($one, 'rollback, with a snapshot from new to old',
		sub { restart_from_snapshot($one, $old) });
	lead($one);
	under_load($three, 'second update, with an old leader', sub { sql($three, $update) });
	under_load($one, 'upgrade after the rollback', sub { Installation::change($one, undef) });
	is($cluster->status($_, 'protocol'), $protocol, 'the protocol waits for the last update')
	  for $cluster->nodes;
	under_load(
		$one,
		'last update',
		sub {
			sql($one, $update);
			ok($_->poll_query_until('postgres', "SELECT protocol > $protocol FROM store.status"),
				'the protocol version rises')
			  for $cluster->nodes;
		});
	under_load($three, 'snapshot after the update', sub { restart_from_snapshot($three, undef) });
	return;
}

sub upgrade_stopped_members
{
	Releases::migrate($cluster->nodes);
	$cluster->wait_ready($_) for $cluster->nodes;
	is(sql($_, 'SELECT count(*) FILTER (WHERE agrees) FROM store.verify()'),
		3, 'the members agree after the migration')
	  for $cluster->nodes;
	return;
}

sub check_clients
{
	my ($node) = @_;
	my $final = etcd($node, 'kv/put', key => $LOAD_KEY)->{header}{revision};
	my $stream = resume_etcd_watch($node);

	$cluster->await($stream, qr/"mod_revision":"$final"/);
	end_etcd_watch($stream);
	resume_sql_watch($node);

	my %seen = map { $_ => 1 } @{ $watched{etcd} };
	is($cluster->missing_writes($node, @{ $acknowledged{sql} }), '', 'no SQL write is lost');
	is_deeply([ grep { !$seen{$_} } @{ $acknowledged{etcd} } ], [], 'no etcd write is lost');
	is_deeply($watched{etcd}, [ sort { $a <=> $b } keys %seen ], 'etcd events come once, in order');
	is(scalar keys %seen, etcd($node, 'kv/range', key => $LOAD_KEY)->{kvs}[0]{version},
		'the etcd watch missed no event');
	is_deeply($watched{sql}, [ split /\n/, sql($node, <<'SQL') ], 'the SQL watch missed no event');
SELECT resource_version FROM store.resources WHERE namespace = 'writers' ORDER BY 1
SQL
	return;
}

sub check_backups
{
	my ($source, $state, $export, $snapshot, $has_grants) = @_;
	my $node = PostgreSQL::Test::Cluster->new('restored' . ++$step);

	$node->init_from_backup($source, 'old');
	$node->append_conf('postgresql.conf', "store.etcd_listen = ''");
	$node->start;
	sql($node, 'ALTER EXTENSION store UPDATE; SELECT store.restore_as_new_cluster()');
	is(sql($node, $STATE), $state, 'a base backup of the old release is restored');
	is(sql($node, 'SELECT agrees FROM store.verify()'), 't', 'and verifies');

	sql($node, 'DROP EXTENSION store CASCADE; CREATE EXTENSION store');
	sql($node, join '', map { 'SELECT FROM store.import(' . StoreCluster::quote($_) . ');' }
		  split /\n/, $export);
	my $contents = <<'SQL';
SELECT kind, namespace, name, labels, object - 'metadata' FROM store.resources
	WHERE namespace IS DISTINCT FROM 'writers' ORDER BY 1, 2, 3;
SELECT key, value, lease FROM store.keys WHERE key <> 'load' ORDER BY 1;
SQL
	is(sql($node, $contents), sql($source, $contents), 'an export of the old release is imported');

	if ($snapshot)
	{
		my $file = $node->basedir . '/snapshot';

		append_to_file($file, pack 'H*', $snapshot);
		sql($node, 'DROP EXTENSION store CASCADE; CREATE EXTENSION store');
		local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($node->host, $node->port, 'postgres');
		my ($status, undef, $said) = Storectl::storectl(qw(snapshot restore --yes), $file);
		is($status, 0, 'storectl restores a snapshot') or diag($said);
		is(!!($said =~ /holds no grants/), !$has_grants, 'and says whether it holds grants');
		is(sql($node, $contents . $USERS), sql($source, $contents . $USERS),
			'a snapshot of the old release is restored');
	}
	$node->stop;
	return;
}

for my $release (Releases::names())
{
	my $old = Releases::installation($release);
	my $is_rolling = $release eq Releases::previous();
	my $has_0_2 = $release >= 0.2;
	my $all_history = $HISTORY . ($has_0_2 ? $RETAINED . $USERS : '');

	note("upgrade from release $release");
	%acknowledged = %watched = ();
	$cluster = EtcdCluster->new(install_path => $old, conf => $CONF, allows_streaming => 1);
	my ($one, $two) = $cluster->nodes;
	grant_and_index($_) for $cluster->nodes;
	fill_since_0_2($two) if $has_0_2;
	fill($two);
	sql($two, q{SELECT store.put_role('buyer'), store.grant_access('buyer', 'read',
		namespace => 'other')}) if $is_rolling;
	$filled = sql($two, 'SELECT store.barrier()');
	my ($state, $history, $export) =
	  map { sql($one, $_) } $STATE, $all_history, 'SELECT store.export()';
	my $snapshot = $has_0_2
	  && sql($one, q{SELECT string_agg(encode(s, 'hex'), '') FROM store.snapshot() AS s});
	$one->backup('old');

	if ($is_rolling)
	{
		upgrade_members($old);
		check_clients($two);
	}
	else
	{
		upgrade_stopped_members();
	}

	for my $node ($cluster->nodes)
	{
		is(sql($node, $STATE), $state, 'resources, TTLs, keys and leases are unchanged');
		is(sql($node, $all_history), $history, 'the history and etcd users are unchanged');
		is(sql($node, 'SET ROLE tenant; SELECT count(*) FROM widgets'), 4, 'view and grant work');
		is(sql($node, q{SET ROLE tenant; SELECT count(*) FROM store.objects WHERE kind = 'Widget'}),
			4, 'the grant covers store.objects');
		is(sql($node, 'SET ROLE buyer; SELECT count(*) FROM store.watch(0, $$Widget$$)'),
			6, 'a replicated grant works')
		  if $is_rolling;
		is(sql($node, <<'SQL'), "2\n1", 'the user index works');
BEGIN;
SET enable_seqscan = off;
SELECT count(*) FROM store.resources WHERE object #>> '{spec,size}' = '9';
SELECT pg_stat_get_xact_numscans('store.by_size'::regclass);
SQL
	}
	is(sql($two, q{SELECT name FROM store.objects WHERE origin = '/kcp:blue'}),
		'a', "an object of kcp has its workspace's origin");
	my $invalid = q{SELECT store.patch('Widget', 'w1', '{"spec": {"size": ""}}', 'shop')};
	like(($two->psql('postgres', $invalid))[2], qr/spec\.size/, 'the CRD still validates');
	is(sql($one, $MISSING_PRIVILEGES), '', 'an existing peer role has all that a new one gets');
	check_backups($one, $state, $export, $snapshot, $is_rolling);
	$cluster->has_no_crashes('no server crashed');
	$_->stop for $cluster->nodes;
	$_->clean_node for $cluster->nodes;
}

done_testing();
