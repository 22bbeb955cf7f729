# Each grant has a channel that carries exactly its events, and no channel discloses others.

use strict;
use warnings;

use Carp;
use JSON::PP;
use KeyObjects;
use List::Util qw(all);
use StoreCluster;
use Test::More;
use WireClient;

my $node = StoreCluster->server('node');
$node->safe_psql('postgres', 'CREATE EXTENSION store');
KeyObjects::install($node);
my $superuser = WireClient->new($node);

my $GROUP = 'boats.' . 'long-' x 20 . 'example.com';
my $KIND = 'Boat' . 'Long' x 12;
my $NAMESPACE = 'harbor-' . 'n' x 55;
my $ORIGIN = '/clusters/' . 'long/' x 15 . 'registry';

sub sql
{
	my ($statement) = @_;
	my $answer = $superuser->query($statement);

	croak $answer->{text} if $answer->{sqlstate};
	return $answer->{rows}[-1] && $answer->{rows}[-1][0];
}

sub literal { my ($text) = @_; return defined $text ? StoreCluster::quote($text) : 'NULL' }

sub channel { my ($arguments) = @_; return sql("SELECT store.channel($arguments)") }

# Create a role with these grants, in which % stands for the role, and connect.
sub session
{
	my ($role, @grants) = @_;

	sql(join ';', "CREATE ROLE $role LOGIN", map { 'SELECT store.' . s/%/'$role'/r } @grants);
	return WireClient->new($node, user => $role);
}

# Return the SQLSTATE of LISTEN, or "ok".
sub try_listen
{
	my ($session, $channel) = @_;

	return $session->query(qq{LISTEN "$channel"})->{sqlstate} // 'ok';
}

# Store [group, kind, namespace, origin]; origin "sql" is a resource, unless a key is given.
sub put
{
	my ($name, $object, $key) = @_;
	my ($group, $kind, $namespace, $origin) = @$object;
	my $json = literal(encode_json({
		apiVersion => $group ? "$group/v1" : 'v1', kind => $kind, data => { of => $kind },
		metadata => { name => $name, $namespace ? (namespace => $namespace) : () } }));

	return sql("SELECT store.put($json)") if $origin eq 'sql' && !$key;
	$key //= join '/', grep { length } $origin, $group, 'things', $namespace, $name;
	return sql("SELECT put('$key', ${json}::text)");
}

# The superuser hears every event, and one commit signals all listeners.
my $witness = WireClient->new($node);
my $n_flushes = 0;

sub flush
{
	my $name = 'flush-' . ++$n_flushes;

	try_listen($witness, 'store.Flush');
	put($name, [ 'flush.example.com', 'Flush', 'flush', 'sql' ]);
	StoreCluster::poll($name,
		sub { return grep { $_->[1] =~ /"$name"/ } @{ $witness->query('SELECT')->{heard} } });
	return;
}

# Returns the PID.  After SIGCONT, the worker reads the events since as one batch.
sub pause_notify_worker
{
	my $worker = StoreCluster::poll('the notify worker to sleep', sub {
		return sql(q{SELECT pid FROM pg_stat_activity
			WHERE backend_type ~ 'store notify' AND wait_event_type = 'Extension'});
	}) // croak 'no notify worker';
	kill 'STOP', $worker;
	return $worker;
}

# Return the payloads that a session received, each with its channel.
sub heard
{
	my ($session) = @_;
	my @heard = map { @{ $session->query('SELECT')->{heard} } } 1, 2;

	return map { +{ %{ decode_json($_->[1]) }, channel => $_->[0] } } @heard;
}

sub names
{
	my (@payloads) = @_;

	return [ grep { !/^flush/ } map { $_->{key}{name} } @payloads ];
}

sub heard_names
{
	my ($session) = @_;

	return [ map { "$_->{channel} $_->{key}{name}" } grep { @{ names($_) } } heard($session) ];
}

sub combinations
{
	my ($first, @rest) = @_;
	my @result;

	return [] if !$first;
	for my $tail (combinations(@rest))
	{
		push @result, map { [ $_, @$tail ] } @$first;
	}
	return @result;
}

sub check_plain_channels
{
	my $app = session('app', q{grant_write(%, kind => 'Boat')});
	my $wide = session('wide', 'grant_admin(%)');
	my $both = session('two', 'grant_read(%)', q{grant_read(%, origin => '/registry')});

	is(try_listen($_, 'store.Boat'), 'ok', 'a SQL grant permits a plain channel') for $app, $wide;
	like($both->query('LISTEN "store.Boat/key"')->{text}, qr/only SQL resources/,
		'a role that reads some API servers is told what it misses');
	put('first', [ '', 'Boat', 'shop', 'sql' ]);
	put('hidden', [ '', 'Boat', 'shop', '/registry' ]);

	# The worker reads past the forged event only for the sake of a later one.
	my $worker = pause_notify_worker();
	put('forged', [ '', 'Boat', 'shop', 'sql' ], 'sql/things/shop/forged');
	put('second', [ '', 'Boat', 'shop', 'sql' ]);
	kill 'CONT', $worker;
	flush();

	my @heard = heard($app);
	is_deeply([ map { "$_->{channel} $_->{object}{metadata}{name}" } @heard ],
		[ 'store.Boat first', 'store.Boat second' ],
		'it survives API servers\' objects, and hears only SQL resources');
	is($heard[1]{previous}, $heard[0]{resourceVersion}, 'without a gap');
	is_deeply(names(heard($wide)), [qw(first hidden second)],
		'a wider role hears all origins on the same channel');
	is_deeply(heard_names($both), [ 'store.Boat/key first', 'store.Boat/key second' ],
		'the suffix works too');

	# A channel's first payload takes "previous" from the history.
	my $late = session('late', 'grant_admin(%)');
	try_listen($late, 'store.Ferry');
	put('ferry', [ '', 'Ferry', 'shop', 'sql' ], $_) for 'sql/things/shop/ferry', undef;
	flush();
	is_deeply([ map { $_->{previous} } heard($late) ], [0],
		'a key with the prefix "sql" leaves no gap for a role that hears all origins');
	$late->hang_up;

	$app->query('BEGIN; UNLISTEN "store.Boat"; ROLLBACK');
	$both->query('UNLISTEN "store.Boat/key"');
	sql(q{SELECT store.grant_read('app', kind => 'Boat', origin => NULL)});
	put('third', [ '', 'Boat', 'shop', 'sql' ]);
	flush();
	is_deeply([ map { @{ heard_names($_) } } $app, $both ], ['store.Boat third'],
		'UNLISTEN takes effect if it commits');
	try_listen($app, 'store.Boat');
	put('fourth', [ '', 'Boat', 'shop', $_ ]) for 'sql', '/registry';
	flush();
	is_deeply(names(heard($app)), [qw(fourth fourth)], 'a new LISTEN uses a new grant');

	sql(q{SELECT store.revoke_read('app', kind => 'Boat', origin => NULL)});
	put('fifth', [ '', 'Boat', 'shop', '/registry' ]);
	flush();
	my $last = $app->query('SELECT');
	ok($last->{closed} && !@{ $last->{heard} }, 'revoking that grant ends the listener');
	$_->hang_up for $app, $wide, $both;
	return;
}

sub covers
{
	my ($scope, $object) = @_;

	return (all { !defined $scope->[$_] || $scope->[$_] eq $object->[$_] } 0 .. 3)
	  && (defined $scope->[1] || $object->[1] ne 'Secret')
	  && (defined $scope->[3] || $object->[3] ne 'sql' || $scope->[4]);
}

# One session listens for many grants, each under a role that has no other.
sub listen_to_grants
{
	my ($origin) = @_;
	my $session = WireClient->new($node);
	my (%scopes, @refused);
	my @grants = combinations([ undef, '', $GROUP ], [ undef, $KIND, 'Secret' ],
		[ undef, '', $NAMESPACE ], [$origin]);

	for my $i (0 .. $#grants)
	{
		my $arguments = join ', ', map { literal($_) } @{ $grants[$i] };
		my $role = 'r' . $session->pid . "_$i";
		my $channel = channel($arguments);

		sql("CREATE ROLE $role; SELECT store.grant_read('$role', $arguments)");
		$session->query("SET ROLE $role");
		push @refused, $arguments if try_listen($session, $channel) ne 'ok';
		$scopes{$channel} = $grants[$i];
	}
	is_deeply([ scalar keys %scopes, @refused ], [ scalar @grants ],
		'each grant permits a channel of its own, origin ' . literal($origin));
	return [ $session, \%scopes ];
}

sub check_all_grants
{
	my @listeners = map { listen_to_grants($_) } 'sql', $ORIGIN, undef;
	my $admin = session('admin', 'grant_admin(%)');
	my $channel = channel('all_origins => true');
	my @objects = combinations([ '', $GROUP, "x$GROUP" ], [ $KIND, "${KIND}X", 'Secret' ],
		[ '', $NAMESPACE, "${NAMESPACE}x" ], [ 'sql', $ORIGIN, "$ORIGIN/x" ]);

	is(try_listen($admin, $channel), 'ok', 'an administrator may listen to all origins');
	push @listeners, [ $admin, { $channel => [ (undef) x 4, 1 ] } ];
	put("o$_", $objects[$_]) for 0 .. $#objects;
	flush();
	for my $listener (@listeners)
	{
		my ($session, $scopes) = @$listener;
		my (%heard, %expected, %last, @gaps);

		for my $payload (heard($session))
		{
			my $on = $payload->{channel};

			push @{ $heard{$on} }, @{ names($payload) };
			push @gaps, $on if $last{$on} && $last{$on} != $payload->{previous};
			$last{$on} = $payload->{resourceVersion};
		}
		for my $on (keys %$scopes)
		{
			$expected{$on} =
			  [ map { "o$_" } grep { covers($scopes->{$on}, $objects[$_]) } 0 .. $#objects ];
		}
		is_deeply(\%heard, \%expected, 'each channel carries exactly the events of its grant');
		is_deeply(\@gaps, [], 'and each payload names the one before');
		$session->hang_up;
	}
	return;
}

sub check_refusals
{
	my $own = "'$GROUP', '$KIND', '$NAMESPACE', '$ORIGIN'";
	my $tenant = session('tenant', "grant_read(%, $own)");
	my $operator = session('operator', 'grant_admin(%)');

	for my $other ([ $GROUP, "'x$GROUP'" ], [ $KIND, "'${KIND}X'" ], [ $KIND, "'Secret'" ],
		[ $NAMESPACE, "'${NAMESPACE}x'" ], [ $NAMESPACE, "''" ], [ $ORIGIN, "'$ORIGIN/x'" ],
		[ $ORIGIN, "'sql'" ], map { [ $_, 'NULL' ] } $GROUP, $KIND, $NAMESPACE, $ORIGIN)
	{
		is(try_listen($tenant, channel($own =~ s/'\Q$other->[0]\E'/$other->[1]/r)), '42501',
			'a channel that differs in one field is refused');
	}
	is(try_listen($tenant, $_), '42501', "$_ is refused") for '[sql]', '[sql].Boat';
	is(try_listen($operator, channel(q{kind => 'Secret', all_origins => true})), '42501',
		'an administrator may not listen to Secrets');
	is(try_listen($operator, channel($own)), 'ok', 'but to any part of the grant');
	is(try_listen($operator, $_), '22023', "$_ is malformed")
	  for 'store/sql:*:*', 'store/sql:*:*:a-long-namespace', 'store/sql:*:*#short';
	is($superuser->query(q{SELECT store.channel(origin => '/a', all_origins => true)})->{sqlstate},
		'22023', 'one origin and all origins exclude each other');
	is($superuser->query("SELECT store.channel('$_')")->{sqlstate}, '22023', "$_ is no API group")
	  for 'v1', 'apps/v1';

	my $channel = channel($own);
	like($tenant->query(qq{LISTEN "store.$KIND/key"})->{text}, qr{listen to "\Q$channel\E/key"},
		'the hint names the channel of the grant');
	like($operator->query('LISTEN store')->{text}, qr{listen to "store/\*:\*:\*:\*"},
		'also for an administrator');

	my $object = [ $GROUP, $KIND, $NAMESPACE, $ORIGIN ];
	put('before', $object);
	put('unrelated', [ $GROUP, $KIND, $NAMESPACE, 'sql' ]);
	$operator->hang_up;
	flush();
	is(try_listen($tenant, "$channel/key"), 'ok', 'the longest name has room for the suffix');
	put('after', $object);
	flush();
	is((heard($tenant))[0]{previous},
		sql(q{SELECT resource_version FROM store.objects WHERE name = 'before'}),
		'the first payload names the previous event of its scope');

	$tenant->query('UNLISTEN *');
	put('unheard', $object);
	flush();
	try_listen($tenant, $channel);
	put('again', $object);
	flush();
	is((heard($tenant))[0]{previous},
		sql(q{SELECT resource_version FROM store.objects WHERE name = 'unheard'}),
		'also after a time without listeners');

	sql("SELECT store.revoke_read('tenant', $own)");
	put('revoked', $object);
	flush();
	my $last = $tenant->query('SELECT');
	ok($last->{closed} && !@{ $last->{heard} }, 'revocation ends the listener');
	return;
}

# An etcd client can store objects that no API server would.
sub check_odd_objects
{
	my $reader = session('pods', map { "grant_read(%, NULL, 'Pod', 'shop', $_)" } 'NULL', "'sql'");
	my $key = '/registry/pods/shop/swapped';

	try_listen($reader, 'store.Pod.shop');
	put('dotted', [ '', 'Pod.shop', '', '/registry' ]);
	put('swapped', [ '', $_, 'shop', '/registry' ], $key) for 'Pod', 'Pod', 'Secret';
	flush();
	is_deeply([ map { "$_->{key}{name} " . ($_->{object}{data}{of} // '-') } heard($reader) ],
		[ 'swapped Pod', 'swapped Pod', 'swapped -' ],
		'neither a kind with a dot nor a Secret that replaces a Pod reaches readers of Pods');

	# A delayed notify worker finds the new value in the key's next event.
	my $worker = pause_notify_worker();
	put('late', [ '', $_, 'shop', '/registry' ], '/registry/pods/shop/late')
	  for 'Pod', 'Secret', 'Secret';
	kill 'CONT', $worker;
	flush();
	is_deeply([ map { $_->{object}{data}{of} // '-' } heard($reader) ], [ 'Pod', '-' ],
		'nor does it when notifications are late');
	return;
}

check_plain_channels();
check_odd_objects();
check_refusals();
check_all_grants();
done_testing();
