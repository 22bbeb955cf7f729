# Replicated grants show the same rows as local ones, lock nothing, and bind members that lag.

use strict;
use warnings;

use KeyObjects;
use StoreCluster;
use Test::More;
use WireClient;

my $cluster = StoreCluster->new(steady => 1, conf => 'fsync = off');
my ($one, $two, $three) = my @nodes = $cluster->nodes;

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }
sub settle { sql($_, 'SELECT store.await_access()') for @nodes; return }
sub change { my ($calls) = @_; sql($one, "SELECT $calls"); return settle() }
sub client { my ($node, $role) = @_; return WireClient->new($node, user => $role) }

# The first column of all rows, or the SQLSTATE.
sub outcome
{
	my ($answer) = @_;

	return $answer->{sqlstate} // join(' ', map { $_->[0] // 'null' } @{ $answer->{rows} });
}

sub ask { my ($client, $query) = @_; return outcome($client->query($query)) }

sub put
{
	my ($namespace, $name) = @_;

	return qq{SELECT op FROM store.put('{"apiVersion": "v1", "kind": "ConfigMap",
		"metadata": {"namespace": "$namespace", "name": "$name"}}')};
}

# The status code of an etcd request for one key.
sub etcd
{
	my ($method, $key) = @_;

	return sprintf(q{SELECT get_byte(store_internal.etcd_call('KV/%s', '\x0a%02x%s'), 0)},
		$method, length $key, unpack('H*', $key));
}

KeyObjects::install($one);
for my $version (1, 2)
{
	sql($one, qq{SELECT store.put(object(kind, ns, 'x', '{"v": $version}')),
			put(format('%s/%ss/%s/x', origin, lower(kind), ns),
				object(kind, ns, 'x', '{"v": $version}'))
		FROM unnest('{ConfigMap, Secret}'::text[]) AS kind, unnest('{shop, pay}'::text[]) AS ns,
			unnest('{/blue, /green}'::text[]) AS origin;
		SELECT store.put(object('Node', NULL, 'n', '{"v": $version}')),
			put('z', '$version'::text)});
}

# The same arguments give the same rows, scopes and plans.
my @READS = (
	(map { "SELECT count(*) FROM store.$_" } qw(resources events states keys key_events
		objects object_events object_states event_history state_history key_history)),
	(map { "SELECT store.read_access($_)" } '', q{'Secret'}, q{'ConfigMap', 'shop', '', 'sql'},
		q{origin => '/blue'}),
	'EXPLAIN (COSTS OFF) SELECT * FROM store.resources', 'EXPLAIN (COSTS OFF) TABLE store.keys',
	etcd(Range => '/blue/a'), etcd(Range => 'z'), etcd(DeleteRange => '/blue/none'),
	q{SELECT op FROM store.delete('ConfigMap', 'none', 'shop')},
	q{SELECT op FROM store.delete('Secret', 'none', 'pay')}, 'LISTEN "store.ConfigMap.shop"',
	'SELECT status IS NOT NULL FROM store.health()', 'SELECT store.compact(0) >= 0');
my $n = 0;
for my $grant (
	[ read => '' ], [ read => q{namespace => 'shop'} ], [ read => q{namespace => ''} ],
	[ read => q{kind => 'Secret', api_group => ''} ], [ read => q{origin => '/blue'} ],
	[ read => q{origin => NULL, namespace => 'pay'} ], [ write => q{namespace => 'shop'} ],
	[ write => q{kind => 'Secret'} ], [ 'read-keys' => q{key => '/blue/'} ], [ 'read-keys' => '' ],
	[ 'write-keys' => q{key => '/blue/', range_end => '\x00'} ], [ monitor => '' ], [ admin => '' ])
{
	my ($access, $scope) = ($grant->[0], $grant->[1] && ", $grant->[1]");
	my ($level, $keys) = split /-/x, $access;
	my $function = $keys ? "grant_keys('local$n', '$level'" : "grant_$level('local$n'";

	sql($one, "CREATE ROLE local$n LOGIN; SELECT store.$function$scope)");
	change("store.put_role('r$n'), store.grant_access('r$n', '$access'$scope)");
	my ($local, $replicated) = map { client($one, "$_$n") } qw(local r);
	is_deeply(
		[ map { ask($replicated, $_) } @READS ],
		[ map { ask($local, $_) } @READS ],
		"$access$scope");
	$_->hang_up for $local, $replicated;
	sql($one, "DROP OWNED BY local$n; DROP ROLE local$n");
	$n++;
}
like(
	ask(client($two, 'r8'), 'SET enable_seqscan = off; EXPLAIN TABLE store.keys'),
	qr/keys_pkey.*Index[ ]Cond:[ ]\(\(key[ ]>=/sx,
	'a scope uses the index');

# A grant neither waits for an open transaction nor ends it, and a revocation reaches it.
change(q{store.put_role('app'), store.grant_access('app', 'write', namespace => 'shop')});
my $NAMESPACES = 'SELECT DISTINCT namespace FROM store.resources ORDER BY 1';
my ($open, $prepared, $bystander) = map { client($one, $_) } qw(app app r1);
is(ask($_, "BEGIN; PREPARE p AS $NAMESPACES; EXECUTE p"), 'shop', 'a transaction has read')
  for $open, $prepared, $bystander;
change(q{store.grant_access('app', 'read', namespace => 'pay')});
is(ask($open, $NAMESPACES), 'pay shop', 'it gets a new grant');
ask($prepared, 'EXECUTE p');
is(ask($prepared, 'EXECUTE p'), 'pay shop', 'so does its prepared statement');
change(q{store.revoke_access('app', 'read', namespace => 'pay')});
is(ask($open, $NAMESPACES), 'shop', 'it loses a revoked grant');
is(ask($prepared, 'EXECUTE p'), '40001', 'a plan with that grant does not run');
is(ask($prepared, 'ROLLBACK; EXECUTE p'), 'shop', 'and is made again');
is(ask($bystander, 'EXECUTE p'), 'shop', 'other roles notice nothing');
$_->query('ROLLBACK') for $open, $bystander;

sql($one, q{CREATE VIEW report AS SELECT DISTINCT namespace FROM store.resources;
	ALTER VIEW report OWNER TO app; CREATE ROLE viewer LOGIN; GRANT SELECT ON report TO viewer;
	CREATE ROLE member LOGIN IN ROLE app; CREATE ROLE outsider LOGIN NOINHERIT IN ROLE app;
	GRANT USAGE ON SCHEMA store TO viewer, outsider;
	GRANT SELECT ON store.resources TO viewer, outsider});
is(ask(client($one, 'viewer'), 'TABLE report'), 'shop', "a view reads with its owner's grants");
is(ask(client($one, 'viewer'), $NAMESPACES), '', 'which its readers do not get');
is(ask(client($one, 'member'), $NAMESPACES), 'shop', 'a grant is inherited');
is(ask(client($one, 'outsider'), $NAMESPACES), '', 'unless the role does not inherit');
sql($one, q{CREATE POLICY custom ON store.resources AS RESTRICTIVE TO app
	USING (kind <> 'ConfigMap')});
is(ask($open, $NAMESPACES), '', 'a custom policy restricts it');
sql($one, 'DROP POLICY custom ON store.resources');

# A write through the view takes effect at COMMIT, and needs its author's grant until then.
my $STAGE = q{INSERT INTO store.writable_resources (object) VALUES ('{"apiVersion": "v1",
	"kind": "ConfigMap", "metadata": {"namespace": "staged", "name": "a"}}')};
my ($author, $deputy) = map { client($two, $_) } 'app', sql($two, 'SELECT current_user');
change("store.grant_access('$_', 'write', namespace => 'staged')") for qw(app r6);
is(ask($author, "BEGIN; $STAGE"), '', 'a write is pending');
is(ask($deputy, "BEGIN; SET ROLE app; $STAGE; SET ROLE r6"), '', 'so is one after SET ROLE');
change(q{store.revoke_access('app', 'write', namespace => 'staged')});
is(ask($author, 'COMMIT'), '42501', 'a revocation fails its COMMIT');
is(ask($deputy, 'COMMIT'), '42501', 'even if the current role still has that grant');
is(sql($one, q{SELECT store.get('ConfigMap', 'a', 'staged') IS NULL}), 't', 'nothing is written');
$_->hang_up for $author, $deputy;

# Listeners and watches.
my ($listener, $watcher) = map { client($two, 'app') } 1, 2;
change(q{store.grant_access('app', 'read', namespace => 'pay')});
ask($listener, 'LISTEN "store.ConfigMap.pay"');
my $from = sql($one, 'SELECT store.barrier()');
$watcher->ask("SELECT namespace FROM store.watch($from, timeout => '3 min') WHERE name <> ''");
$two->poll_query_until('postgres',
	'SELECT wait_event IS NOT NULL AND state = $$active$$ FROM pg_stat_activity WHERE pid = '
	  . $watcher->pid);
change(q{store.revoke_access('app', 'read', namespace => 'pay')});
sql($one, put($_, 'later')) for qw(pay shop);
is(outcome($watcher->answer), 'shop', 'a waiting watch obeys a revocation');
my $last = $listener->answer;
ok($last->{closed} && !@{ $last->{heard} }, 'a listener is ended before it hears more');

# Send a statement to a member that has not applied a change, and let it go on when that waits.
sub while_lagging
{
	my ($calls, $client, $query) = @_;
	my $worker =
	  sql($three, q{SELECT pid FROM pg_stat_activity WHERE backend_type ~ 'apply worker'});

	$three->poll_query_until('postgres',
		"SELECT state = 'idle' FROM pg_stat_activity WHERE pid = $worker");
	kill 'STOP', $worker;
	sql($one, "SELECT $calls");
	$client->query(q{SET store.request_timeout = '3 min'});
	$client->ask($query);
	$three->poll_query_until('postgres',
		q{SELECT wait_event_type = 'Extension' OR state = 'idle' FROM pg_stat_activity WHERE pid = }
		  . $client->pid);
	kill 'CONT', $worker;
	my $result = outcome($client->answer);
	settle();
	return $result;
}

my %GRANTS = (
	write => q{'app', 'write', namespace => 'new'},
	keys => q{'app', 'write-keys', key => '/new/'},
	read => q{'app', 'read', namespace => 'pay'},
	admin => q{'app', 'admin'});
change(q{store.grant_access('app', 'write-keys', key => '/other/')});
my $late = client($three, 'app');
for my $case (
	[ write => put('new', 'a'), 'Created', '42501' ],
	[ write => q{INSERT INTO store.writable_resources (object) VALUES (jsonb_build_object('kind',
		'ConfigMap', 'apiVersion', 'v1', 'metadata', jsonb_build_object('namespace', 'new',
		'name', gen_random_uuid())))}, '', '42501' ],
	[ keys => etcd(Put => '/new/a'), 0, 7 ],
	[ keys => etcd(Range => '/new/a'), 0, 7 ],
	[ read => q{SELECT store.get('ConfigMap', 'x', 'pay') IS NOT NULL}, 't', 'null|f' ])
{
	my ($grant, $query, $allowed, $denied) = @$case;

	like(while_lagging("store.grant_access($GRANTS{$grant})", $late, $query),
		qr/^$allowed$/x, "a lagging member waits for a $grant grant");
	like(while_lagging("store.revoke_access($GRANTS{$grant})", $late, $query),
		qr/^(?:$denied)$/x, 'and enforces its revocation');
}
is(sql($one, q{SELECT count(*) FROM store.events WHERE namespace = 'new'}), 2,
	'no revoked write took effect');

# The plan has the grants from before the barrier, and the snapshot the rows from after it.
for my $where (q{name = 'a'}, q{api_group = '' AND version = 'v1' AND kind = 'ConfigMap'
	AND namespace = 'new' AND name = 'a'})
{
	my $update = "UPDATE store.writable_resources SET object = object WHERE $where AND "
	  . q{coalesce(object #>> '{data,later}', '1')::integer = 0};
	my $later = q{store.patch('ConfigMap', 'a', '{"data": {"later": %s}}', 'new')};

	is(while_lagging("store.grant_access($GRANTS{write})", $late, $update),
		'40001', 'an update does not miss the rows of a new grant');
	is( while_lagging("store.revoke_access($GRANTS{write}), " . sprintf($later, '"secret"'),
			$late, $update),
		'40001', 'nor does it read what was written after a revocation');
	sql($one, 'SELECT ' . sprintf $later, 'null');
}
change("store.grant_access($GRANTS{admin})");
is(while_lagging("store.revoke_access($GRANTS{admin})", $late, 'SELECT store.compact(0)'),
	'42501', 'and that of an administrator');
is(while_lagging(q{store.drop_role('r0')}, $late, put('shop', 'b')),
	'Created', "another role's revocation does not fail a write");
like(while_lagging(q{store.put_role('app', 'new password')}, $late, put('shop', 'c')),
	qr/^(?:28000|57P01)$/x, 'a session with former credentials is ended');
is(sql($one, q{SELECT count(*) FROM store.resources WHERE name = 'c'}), 0, 'before it writes');
ok($open->answer->{closed}, 'an idle one is ended too');

# Changes that take away more than they say.
sub warning_of { my ($calls) = @_; return ($one->psql('postgres', "SELECT $calls"))[2] }

is( warning_of(q{store.put_role('chief'), store.grant_access('chief', 'admin'),
	store.grant_access('chief', 'read'), store.revoke_access('chief', 'read')}),
	'', "revoking an administrator's other grant is silent");
like(warning_of("store.revoke_access('chief', $_)"), qr/WARNING:.*remains[ ]an[ ]administrator/x,
	"revoking its $_ warns")
  for q{'write'}, q{'read', origin => NULL};
is(warning_of(q{store.revoke_access('chief', 'admin')}), '', 'revoking the rest does not');
like(warning_of(q{store.put_role('chief', 'one')}), qr/WARNING:.*no[ ]longer.*certificate/x,
	'a password that ends a certificate login warns');
is(warning_of(q{store.put_role('chief', 'two')}), '', 'another password does not');
like(warning_of(q{store.put_role('chief')}), qr/WARNING:.*no[ ]longer.*password/x,
	'but losing it does');

# A member that was down gets everything, also from a Raft snapshot.
my $ROLES = q{SELECT rolname, rolcanlogin, rolpassword, array(SELECT roleid::regrole::text
		FROM pg_auth_members WHERE member = r.oid ORDER BY 1)
	FROM pg_authid AS r WHERE rolname ~ '^(r\d+|app|new)$' ORDER BY 1};
sql($three, 'GRANT SELECT ON store.resources TO r1;
	CREATE TABLE owned (); ALTER TABLE owned OWNER TO r1');
$three->stop;
sql($one, q{SELECT store.drop_role('r1'), store.put_role('r1'), store.drop_role('r2'),
	store.put_role('new', 'secret'), store.grant_access('new', 'monitor'),
	store.revoke_access('r11', 'monitor')});
$three->start;
$cluster->wait_all_writable;
settle();
is(sql($three, $ROLES), sql($one, $ROLES), 'a returning member has the same roles');
is(sql($three, q{SELECT rolname ~ '^store_dropped_', rolcanlogin,
		has_table_privilege('r1', 'store.resources', 'SELECT')
	FROM pg_roles JOIN pg_class ON relowner = pg_roles.oid WHERE relname = 'owned'}),
	't|f|f', "a successor inherits nothing, and its predecessor's table stays");
sql($three, q{DROP TABLE owned; SET client_min_messages = error; DROP EXTENSION store CASCADE});
sql($three, q{SET client_min_messages = error; CREATE EXTENSION store;
	SET store.request_timeout = '3 min';
	SELECT store.rejoin('host=127.0.0.1 dbname=postgres port=} . $one->port . q{')});
settle();
is(sql($three, $ROLES), sql($one, $ROLES), 'so has a rebuilt member');
is(ask(client($three, 'app'), $NAMESPACES), 'shop', 'whose groups have their privileges again');
is(sql($three, q{SELECT count(*) FROM store_internal.compare_members(store_internal.ask_members())
		WHERE message !~ 'member"|outsider|viewer'}),
	0, 'the members do not differ');
$cluster->is_verified('the members agree');
$cluster->has_no_crashes('no crash');

done_testing();
