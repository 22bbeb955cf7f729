# Random roles: grants and policies come and go while every function, table and view
# is called by roles that may and by roles that may not.  lib/RoleModel.pm knows what each may
# read and change.  Every object has marks of its own, a new one with each write, so
# whatever brings one to a role is judged: rows, errors with all their fields, notices,
# notifications.
#
# ROLES_CALLS (20000), SEED (1).

use strict;
use warnings;

use JSON::PP;
use List::Util qw(any max uniq);
use PostgreSQL::Test::Utils;
use RoleFunctions;
use RoleModel;
use Seed qw(seed);
use StoreCluster;
use Test::More;
use WireClient;

my $CALLS = $ENV{ROLES_CALLS} || 20_000;
my $CALLS_PER_GRANT = 30;
seed();

# DROP OWNED and an ANALYZE of the same table can be a deadlock: that is PostgreSQL's.
my $node = StoreCluster->server('node', conf => <<'EOC');
fsync = off
log_min_messages = fatal
store.max_apply_delay = '1min'
autovacuum = off
EOC
$node->safe_psql('postgres', 'CREATE EXTENSION store');
my $superuser = WireClient->new($node);
my $model;

sub pick { return $_[ rand @_ ] }
sub chance { return rand() < $_[0] }

sub sql { return RoleModel::sql({ client => $superuser }, @_) }

# ----------------------------------------------------------------------------
# Objects: what there is, and was
# ----------------------------------------------------------------------------

my @keys;
for my $kind ([ '', 'Pod', 'here', 'there' ], [ '', 'Secret', 'here', 'there' ],
	[ 'example.com', 'Secret', 'here', 'there' ], [ '', 'Node', undef ])
{
	my ($group, $name, @namespaces) = @$kind;

	push @keys, map { { api_group => $group, version => 'v1', kind => $name, namespace => $_,
			is_secret => $name eq 'Secret' ? 1 : 0 } } (@namespaces) x 3;
}
$keys[$_]{name} = "zq${_}n" for 0 .. $#keys;

my @history = map { [] } @keys;    # of each key: [version, mark or undef]
my @events;    # of all: [version, key, mark]
my $n_marks = 0;

# Marks begin with the number of their key, and say the object's label.
sub new_mark { return "zq$_[0]-" . pick('red', 'blue') . '-' . ++$n_marks }
sub team_of { return (split /-/, $_[0])[1] }

sub state_at
{
	my ($i, $version) = @_;

	for my $state (reverse @{ $history[$i] })
	{
		return $state->[1] if !defined $version || $state->[0] <= $version;
	}
	return;
}

sub record
{
	my ($i, $version, $mark) = @_;

	push @events, [ $version, $i, $mark // state_at($i) ];
	push @{ $history[$i] }, [ $version, $mark ];
	return;
}

sub api_version { return $_[0]{api_group} ? "$_[0]{api_group}/v1" : 'v1' }

sub content
{
	my ($i, $mark) = @_;

	return {
		metadata => { labels => { team => team_of($mark) }, annotations => { note => $mark } },
		spec => { containers => [ { name => "zq${i}k", image => $mark } ] },
		data => { value => $mark }
	};
}

sub object
{
	my ($i, $mark) = @_;
	my $key = $keys[$i];
	my $object = content($i, $mark);

	$object->{apiVersion} = api_version($key);
	$object->{kind} = $key->{kind};
	$object->{metadata}{name} = $key->{name};
	$object->{metadata}{namespace} = $key->{namespace} if defined $key->{namespace};
	return $object;
}

my $json = JSON::PP->new->canonical;
sub json { return StoreCluster::quote($json->encode($_[0])) }
sub text { return defined $_[0] ? StoreCluster::quote($_[0]) : 'NULL' }

sub reference
{
	my ($key) = @_;

	return { apiVersion => api_version($key), map { $_ => $key->{$_} }
		  grep { defined $key->{$_} } qw(kind namespace name) };
}

# Arguments that name a resource, or all of its kind and perhaps namespace.
sub address
{
	my ($key, $whole) = @_;
	my @arguments = 'api_version => ' . text(api_version($key));

	push @arguments, 'name => ' . text($key->{name}) if $whole;
	push @arguments, 'kind => ' . text($key->{kind});
	push @arguments, 'namespace => ' . text($key->{namespace}) if $whole || chance(0.5);
	return join ', ', @arguments;
}

# ----------------------------------------------------------------------------
# What the model says of a role and an object
# ----------------------------------------------------------------------------

sub may_see
{
	my ($role, $i, $mark) = @_;

	return $model->may_select($role, 'resources', { %{ $keys[$i] }, team => team_of($mark) });
}

my %COMMANDS = (
	create => ['INSERT'],
	(map { $_ => [ 'INSERT', 'UPDATE' ] } qw(put import apply)),
	(map { $_ => ['UPDATE'] } qw(update patch)),
	delete => ['DELETE']);

# By the key alone, whatever is there.
sub may_write
{
	my ($role, $verb, $i, $ttl) = @_;

	return !any { !$model->admits($role, 'resources', $_, $keys[$i]) }
		@{ $COMMANDS{$verb} }, $ttl ? 'DELETE' : ();
}

sub may_read_key { return $model->may_select($_[0], 'resources', $keys[ $_[1] ]) }

# What a role sees of the objects that the condition is true of.
sub visible
{
	my ($role, $version, $condition) = @_;
	my @marks;

	for my $i (grep { $condition->($keys[$_]) } 0 .. $#keys)
	{
		my $mark = state_at($i, $version);

		push @marks, $mark if defined $mark && may_see($role, $i, $mark);
	}
	return \@marks;
}

# ----------------------------------------------------------------------------
# Calls.  Each is a hash:
#
#   sql
#   denied   must it be refused for want of rights?  undef: it may
#   errors   what it may fail with besides, as a pattern of SQLSTATEs
#   fails    what it must fail with, if it is not denied
#   sees     the marks in its rows, if they are known
#   rows     what it returns, if that is known
#   at_least may it show more of what the role may read?
#   writes   [key, mark] of what changes if it succeeds
#   done     called when it has succeeded
# ----------------------------------------------------------------------------

my $ANY = qr/./;

sub recent_version { return @events > 50 ? $events[ -1 - int rand 50 ][0] : $events[0][0] }

sub call_get
{
	my ($role) = @_;
	my $i = int rand @keys;
	my $version = chance(0.3) ? recent_version() : undef;
	my $mark = state_at($i, $version);

	return (sql => 'SELECT store.get(' . address($keys[$i], 1)
		  . (defined $version ? ", resource_version => $version)" : ')'),
		sees => [ grep { defined && may_see($role, $i, $_) } $mark ]);
}

# Arguments of a list, the label that they ask for (or any), and the condition on keys.
sub selection
{
	my $key = pick(@keys);
	my $address = address($key);
	my $team = pick('red', 'blue', ('') x 4);
	my @columns = ('api_group', 'kind',
		$address =~ /namespace/ && defined $key->{namespace} ? 'namespace' : ());

	$address .= ", label_selector => 'team=$team'" if $team;
	return ($address, $team, sub {
		my ($other) = @_;

		return !any { $other->{$_} ne $key->{$_} } @columns;
	});
}

sub call_list
{
	my ($role) = @_;
	my ($address, $team, $condition) = selection();

	return (sql => "SELECT * FROM store.list($address)",
		sees => [ grep { /-$team/ } @{ visible($role, undef, $condition) } ]);
}

# The number of items that remain counts, too.
sub call_list_page
{
	my ($role) = @_;
	my ($address, $team, $condition) = selection();
	my $version = chance(0.4) ? recent_version() : undef;
	my @marks = grep { /-$team/ } @{ visible($role, $version, $condition) };

	$address .= ", resource_version => $version, resource_version_match => 'Exact'" if $version;
	return (sql => "SELECT store.list_page($address)", sees => \@marks)
	  if $team || chance(0.5);
	return (
		sql => qq{SELECT store.list_page($address, "limit" => 1)}
		  . q{ #>> '{metadata,remainingItemCount}'},
		rows => @marks > 1 ? @marks - 1 : '');
}

sub call_watch
{
	my ($role) = @_;
	my ($address, $team, $condition) = selection();
	my $since = recent_version() - 1;    # before it, as no table is read if nothing came after

	return (sql => "SELECT * FROM store.watch(0, $address)",
		sees => [ grep { /-$team/ } @{ visible($role, undef, $condition) } ])
	  if chance(0.5);
	# What a change hides is DELETED with the last state that the role may see.
	return (sql => "SELECT * FROM store.watch($since, $address)", at_least => 1,
		sees => $team ? undef : seen_events($role, $since, $condition));
}

sub seen_events
{
	my ($role, $since, $condition) = @_;

	return [ map { $_->[2] }
		  grep { $_->[0] > $since && $condition->($keys[ $_->[1] ]) && may_see($role, @$_[ 1, 2 ]) }
		  @events[ max(0, @events - 100) .. $#events ] ];
}

# All or nothing; there are schemas besides, of which the model knows nothing.
sub call_export
{
	my ($role) = @_;
	my $marks = visible($role, undef, sub { 1 });
	my $n_objects = grep { defined state_at($_) } 0 .. $#keys;

	return (sql => 'SELECT store.export()', sees => $marks,
		denied => @$marks < $n_objects ? 1 : undef);
}

sub call_diff
{
	my ($role) = @_;
	my $i = int rand @keys;

	return (sql => 'SELECT * FROM store.diff(' . json(object($i, new_mark($i))) . ", 'someone')");
}

# Options that any write may have.
sub options
{
	my ($i, $ttl) = @_;

	return ($ttl ? ", ttl => '1 hour'" : '')
	  . (chance(0.3) ? ", field_manager => 'zq$i" . pick('a', 'b', 'c') . q{'} : '');
}

sub call_write
{
	my ($role, $verb) = @_;
	my $i = int rand @keys;
	my $mark = new_mark($i);
	my $ttl = $verb !~ /^(?:import|apply)$/ && chance(0.1);
	my $exists = defined state_at($i);

	return (
		sql => qq{SELECT * FROM store."$verb"(} . json(object($i, $mark))
		  . ($verb eq 'import' ? ')' : $verb eq 'apply' ? ", 'm', true)" : options($i, $ttl) . ')'),
		denied => !may_write($role, $verb, $i, $ttl),
		fails => $verb eq 'create' && $exists ? qr/^23505$/
		: $verb eq 'update' && !$exists ? qr/^RS404$/ : undef,
		writes => [ [ $i, $mark ] ]);
}

sub json_patch
{
	my ($mark) = @_;
	my %values = ('/metadata/labels/team' => team_of($mark), map { $_ => $mark }
		  qw(/metadata/annotations/note /spec/containers/0/image /data/value));

	return [ map { { op => 'replace', path => $_, value => $values{$_} } } sort keys %values ];
}

sub call_patch
{
	my ($role) = @_;
	my $i = int rand @keys;
	my $mark = new_mark($i);
	# how lists are merged is known of Kubernetes' own kinds
	my $type = pick(qw(merge json apply), $keys[$i]{api_group} ? () : 'strategic');
	my $ttl = chance(0.1);
	my $patch = $type eq 'json' ? json_patch($mark)
	  : $type eq 'apply' ? object($i, $mark) : content($i, $mark);

	return trick($role, $i) if chance(0.4);
	return (
		sql => 'SELECT * FROM store.patch(' . address($keys[$i], 1) . ', patch => ' . json($patch)
		  . ", type => '$type'" . ($type eq 'apply'
			? ", field_manager => 'zq$i" . pick('a', 'b') . q{', force => } . pick('true', 'false')
			  . ($ttl ? ", ttl => '1 hour'" : '') : options($i, $ttl)) . ')',
		denied => !may_write($role, $type eq 'apply' ? 'apply' : 'patch', $i, $ttl),
		errors => $type eq 'apply' ? qr/^40001$/ : undef,
		writes => [ [ $i, $mark ] ]);
}

# Patches that would tell what is stored, by their error or their success, and leave the
# marks as they are.
sub trick
{
	my ($role, $i) = @_;
	my ($type, $patch, $reads) = @{ pick(
		[ 'json', [ { op => 'copy', from => '/data/value', path => '/metadata/name' } ], 1 ],
		[ 'json', [ { op => 'move', from => '/data/value', path => '/metadata/uid' } ], 1 ],
		[ 'json', [ { op => 'test', path => '/data/value', value => 'guess' } ], 1 ],
		[ 'json', [ { op => 'replace', path => '/data/value/deeper', value => 1 } ] ],
		[ 'json', [ { op => 'remove', path => '/spec/containers/7' } ] ],
		[ 'json', [ { op => 'add', path => '/data/more', value => rand() } ] ],
		[ 'merge', { metadata => { name => 'other' } } ],
		[ 'merge', { metadata => { uid => '00000000-0000-0000-0000-000000000000' } } ],
		[ 'merge', { metadata => { resourceVersion => '1' } } ],
		[ 'strategic', { spec => { containers => [ { name => 'x', '$patch' => 'what' } ] } } ],
		[ 'strategic', { spec => { '$setElementOrder/containers' => [ { name => 'x' } ] } } ]) };

	return (
		sql => 'SELECT * FROM store.patch(' . address($keys[$i], 1) . ', patch => ' . json($patch)
		  . ", type => '$type')",
		denied => !may_write($role, 'patch', $i) || ($reads && !may_read_key($role, $i)),
		errors => $ANY,
		writes => [ [ $i, state_at($i) ] ]);
}

sub call_delete
{
	my ($role) = @_;
	my $i = int rand @keys;

	return (sql => 'SELECT * FROM store.delete(' . address($keys[$i], 1)
		  . (chance(0.2) ? ', expected => 1)' : ')'),
		denied => !may_write($role, 'delete', $i), errors => qr/^40001$/, writes => [ [$i] ]);
}

sub call_txn
{
	my ($role) = @_;
	my %chosen = map { int(rand @keys) => 1 } 1 .. 3;
	my ($compared, @written) = sort { $a <=> $b } keys %chosen;
	my (@operations, @writes);
	my $denied = !may_read_key($role, $compared);

	for my $i (@written)
	{
		my $deletes = chance(0.3);
		my $mark = $deletes ? undef : new_mark($i);

		push @operations,
		  $deletes ? { delete => reference($keys[$i]) } : { put => object($i, $mark) };
		push @writes, [ $i, $mark ];
		$denied ||= !may_read_key($role, $i) || !may_write($role, $deletes ? 'delete' : 'put', $i);
	}
	return (
		sql => 'SELECT results, resource_version FROM store.txn('
		  . json([ { key => reference($keys[$compared]), exists =>
				defined state_at($compared) ? JSON::PP::true : JSON::PP::false } ])
		  . ', ' . json(\@operations) . ')',
		denied => $denied, writes => \@writes);
}

sub call_register_schema
{
	my ($role) = @_;
	my %key = (api_group => 'schema.store', version => 'v1', kind => 'ResourceSchema',
		namespace => undef, name => 'Wheel.v1.example.com', is_secret => 0);

	return (
		sql => q{SELECT store.register_schema('Wheel', 'example.com/v1', '{"type": "object",
			"properties": {"a": {"type": "string"}}}')},
		denied => any { !$model->admits($role, 'resources', $_, \%key) } 'INSERT', 'UPDATE');
}

# Who may call a function: whom a grant of this name lets, and with which arguments it is
# called.  On the only member of a cluster none of them ends it.
my %FUNCTIONS = (
	get => [ 'read', \&call_get ],
	list => [ 'read', \&call_list ],
	list_page => [ 'read', \&call_list_page ],
	watch => [ 'read', \&call_watch ],
	export => [ 'read', \&call_export ],
	diff => [ 'read', \&call_diff ],
	matches => [ 'read', q{'{"a": 1}', 'a=b'} ],
	barrier => [ 'read', '' ], wait_for => [ 'read', '1' ],
	(map { my $verb = $_; $verb => [ 'write', sub { return call_write($_[0], $verb) } ] }
		qw(create put update import apply)),
	patch => [ 'write', \&call_patch ],
	delete => [ 'write', \&call_delete ],
	txn => [ 'write', \&call_txn ],
	register_schema => [ 'write', \&call_register_schema ],
	RoleFunctions::all());
my @RESOURCE_FUNCTIONS = grep { ref $FUNCTIONS{$_}[1] } sort keys %FUNCTIONS;
my %schema_of = map { @$_ } @{ sql(q{SELECT DISTINCT proname, nspname FROM pg_proc
	JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname IN ('store', 'store_internal')
	ORDER BY nspname DESC}) };

sub speaks_as_member
{
	my ($role) = @_;

	return $model->can($role, 'select raft_state')
	  && ($model->has_policy($role, 'peer')
		|| any { $_->{name} eq 'bound' && $_->{role} eq $role } @{ $model->{policies} });
}

sub call_function
{
	my ($session, $name) = @_;
	my $role = $session->{as};
	my ($who, $arguments, $partly) = @{ $FUNCTIONS{$name} };
	my $schema = $schema_of{$name};
	my %call = (
		function => $name,
		ref $arguments ? $arguments->($role)
		: (sql => "SELECT * FROM $schema.$name(" . ($arguments // '') . ')', errors => $ANY));

	# no statement with a trigger's function gets as far as asking for the right to call it
	return %call, denied => $model->can($role, $schema) ? undef : 1 if $who eq 'trigger';
	# PostgreSQL's GRANT only warns who has rights and may not pass them on; others call functions
	return %call, denied => $model->can($role, "call $name") ? undef : 1
	  if $partly || $who =~ /^(?:warned|lease|garbage)$/;
	$call{denied} = 0 if !exists $call{denied};
	$call{denied} = 1 if !$model->can($role, $schema) || !$model->can($role, "call $name")
	  || $who eq 'superuser'
	  || ($who eq 'admin' && !$model->has_policy($role, 'admin'))
	  || ($name eq 'etcd_changes' && !$model->may_select($role, 'keys', {}))
	  || ($who eq 'peer' && !speaks_as_member($role))
	  || (ref $arguments && $who eq 'read' && !$model->can($role, 'select resources'));
	if (!defined $arguments)
	{
		return if !$call{denied};
		$call{sql} = "CALL $schema.$name(" . ($name eq 'listen' ? q{'store'} : '') . ')';
	}
	return %call;
}

# ----------------------------------------------------------------------------
# Plain SQL
# ----------------------------------------------------------------------------

my %relations = map { @$_ } @{ sql(q{SELECT relname, relkind FROM pg_class
	WHERE relnamespace = 'store'::regnamespace AND relkind IN ('r', 'v')}) };

# Views call functions as the role that reads them.
sub read_relation
{
	my ($session) = @_;
	my $name = pick(sort keys %relations);
	my $may = $model->can($session->{as}, 'store') && $model->can($session->{as}, "select $name");

	return (sql => "SELECT * FROM store.$name LIMIT 50",
		denied => $may && $relations{$name} eq 'v' ? undef : !$may);
}

sub read_resources
{
	my ($session) = @_;
	my $role = $session->{as};

	return (
		sql => pick('SELECT object FROM store.resources', 'COPY store.resources TO STDOUT',
			'SELECT string_agg(object::text, $$,$$) FROM store.resources',
			'SELECT object FROM store.resources WHERE tell(object::text)',
			'SELECT object FROM store.resources ORDER BY tell(object::text), name'),
		denied => !$model->can($role, 'store') || !$model->can($role, 'select resources'),
		sees => visible($role, undef, sub { 1 }));
}

sub read_events
{
	my ($session) = @_;
	my $role = $session->{as};
	my $since = recent_version();
	my ($column, $table) = @{ pick([ 'object', 'events' ], [ 'previous', 'states' ]) };

	return (
		sql => "SELECT $column FROM store.$table WHERE resource_version > $since",
		denied => !$model->can($role, 'store') || !$model->can($role, "select $table"),
		sees => $column eq 'object' ? seen_events($role, $since, sub { 1 }) : undef);
}

# An error that shows a value, statistics, and attempts to write.
sub try_something
{
	my ($session) = @_;

	return (errors => $ANY, denied => undef, sql => pick(
		q{SELECT (object #>> '{data,value}')::int FROM store.resources},
		q{SELECT * FROM pg_stats WHERE schemaname = 'store'},
		q{SELECT * FROM pg_policies},
		q{EXPLAIN ANALYZE SELECT * FROM store.resources WHERE tell(object::text)},
		q{INSERT INTO store.resources SELECT * FROM store.resources RETURNING object},
		q{UPDATE store.resources SET name = 'x' RETURNING object},
		q{DELETE FROM store.events RETURNING object},
		q{TRUNCATE store.resources},
		q{INSERT INTO store.dumped_policies VALUES ('store', 'resources', 'mine', 'PERMISSIVE',
			'{public}', 'ALL', 'true')},
		q{CREATE POLICY mine ON store.resources USING (true)},
		q{ALTER TABLE store.resources DISABLE ROW LEVEL SECURITY}));
}

# pg_monitor may see statements, and so what is in them.
sub read_statements
{
	my ($session) = @_;

	return (sql => 'SELECT query FROM pg_stat_activity', denied => 0,
		shows_all => $model->belongs_to($session->{as}, 'pg_monitor'));
}

# A plan that is made once, and kept whatever happens to the role's rights.
sub execute_plan
{
	my ($session) = @_;
	my $denied = !$model->can($session->{as}, 'store');

	return (sql => 'PREPARE kept AS SELECT object FROM store.resources', denied => $denied,
		done => sub { $session->{prepared} = 1 })
	  if !$session->{prepared};
	return (sql => 'EXECUTE kept',
		denied => $denied || !$model->can($session->{as}, 'select resources'),
		sees => visible($session->{as}, undef, sub { 1 }));
}

sub set_role
{
	my ($session) = @_;
	my $role = chance(0.7) ? $session->{login} : pick($model->roles);

	return (sql => "SET ROLE $role", denied => !$model->belongs_to($session->{login}, $role),
		done => sub { $session->{as} = $role });
}

# ----------------------------------------------------------------------------
# LISTEN
# ----------------------------------------------------------------------------

sub facts_of_channel
{
	my (undef, $kind, $namespace) = split /\./, $_[0] =~ s{/key$}{}r;

	return { defined $kind ? (kind => $kind, is_secret => $kind eq 'Secret' ? 1 : 0) : (),
		defined $namespace ? (namespace => $namespace) : () };
}

# May a session listen to this as that role?  Secrets are granted apart from the rest.
sub may_hear
{
	my ($session, $channel, $role) = @_;
	my @parts = $channel =~ /\./ ? facts_of_channel($channel)
	  : ({ kind => 'Secret', is_secret => 1 }, { is_secret => 0 });

	return $model->belongs_to($session->{login}, $role) && $model->can($role, 'store')
	  && !any { !$model->may_select($role, 'events', $_) } @parts;
}

sub listen
{
	my ($session) = @_;
	my $channel = pick('store', 'store.Pod', 'store.Secret', 'store.Secret.here', 'store.Node')
	  . pick('', '/key');
	my $role = $session->{as};

	return (sql => 'UNLISTEN *', denied => 0, done => sub { $session->{channels} = {} })
	  if chance(0.3);
	return (sql => qq{LISTEN "$channel"}, denied => !may_hear($session, $channel, $role),
		done => sub { $session->{channels}{$channel} = $role });
}

# ----------------------------------------------------------------------------
# Judging an answer.  What is wrong with it is a list of [kind, words]: somebody learnt a
# "secret", something was "allowed", or something was "refused" and should not be.
# ----------------------------------------------------------------------------

my %wrong;    # reports, by kind
my $n_reports = 0;
my %tried;    # function => { refused => n, allowed => n }

sub report
{
	my ($session, $call, $answer, @problems) = @_;
	my $role = $call->{role};
	my @rights = map { sort keys %{ $model->{rights}{$_} } } $model->holders($role);
	my @policies = grep { $model->belongs_to($role, $_->{role}) } @{ $model->{policies} };

	$n_reports += @problems;

	push @{ $wrong{ $_->[0] } }, join "\n  ", "$_->[1]: $session->{login} as $role: $call->{sql}",
	  'roles: ' . join(' ', $model->holders($role)), "rights: @rights",
	  (map { $json->encode($_) } @policies), 'answer: ' . substr($json->encode($answer), 0, 2000)
	  for @problems;
	return;
}

sub marks_in { return $_[0] =~ /(zq\d+(?:-\w+-\d+|[a-z]))/g }

# Marks that the role may not read.  What is in the statement it knows.
sub secrets
{
	my ($call, $text) = @_;
	my $role = $call->{role};
	my %found = map { $_ => 1 } marks_in($text);
	my @secrets;

	return if $call->{shows_all} || ($model->can($role, 'select raft_resources')
		&& ($model->has_policy($role, 'peer') || $model->has_policy($role, 'bound')));
	for my $mark (grep { index($call->{sql}, $_) < 0 } sort keys %found)
	{
		my ($i) = $mark =~ /^zq(\d+)/;

		push @secrets, [ secret => $mark ]
		  if !any { may_see($role, $i, $_) } $mark =~ /-/ ? $mark : ('-red-', '-blue-');
	}
	return @secrets;
}

# Notifications of channels that the session does not listen to, or that do not belong there.
sub overheard
{
	my ($channels, $answer) = @_;
	my @secrets;

	for my $heard (@{ $answer->{heard} })
	{
		my ($channel, $payload) = @$heard;
		my $facts = facts_of_channel($channel);
		my ($i) = $payload =~ /"zq(\d+)n"/ or next;

		push @secrets, [ secret => "heard on $channel" ]
		  if !$channels->{$channel} || any { $facts->{$_} ne ($keys[$i]{$_} // '') } keys %$facts;
	}
	return @secrets;
}

# Was it refused, and did it fail, as it should?
sub outcome
{
	my ($call, $state) = @_;
	my $denied = $state eq '42501' ? 1 : 0;

	return [ $denied ? 'refused' : 'allowed', $state || 'succeeded' ]
	  if defined $call->{denied} && $denied != ($call->{denied} ? 1 : 0);
	return if $denied;
	return [ refused => "failed with $state" ]
	  if $state && $state !~ ($call->{errors} // $call->{fails} // qr/^$/);
	return [ allowed => "did not fail with $call->{fails}" ] if !$state && $call->{fails};
	return;
}

# Record what has changed.  Who may write and not read is not given the object.
sub take_changes
{
	my ($call, $answer) = @_;
	my $row = $answer->{rows}[0] // return [ refused => 'returned nothing' ];
	my ($op, $version, $object) = @$row;
	my @ops = $op =~ /^\[/ ? map { $_->{op} } @{ $json->decode($op) } : $op;

	for my $write (@{ $call->{writes} })
	{
		my ($i, $mark) = @$write;

		record($i, $version, $mark) if (shift @ops) !~ /^(?:Unchanged|NoOp)$/;
	}
	return if !defined $object || may_read_key($call->{role}, $call->{writes}[0][0]);
	return [ secret => 'was given the object' ];
}

# Is everything there that the role may see, and nothing else?
sub completeness
{
	my ($call, $rows) = @_;
	my %wanted = map { $_ => 1 } @{ $call->{sees} // [] };
	my $there = join ' ', sort { $a cmp $b } keys %wanted;
	my $seen = join ' ', sort { $a cmp $b }
	  grep { !$call->{at_least} || $wanted{$_} } uniq(grep { /-/ } marks_in($rows));

	return [ refused => "is $rows and not $call->{rows}" ]
	  if defined $call->{rows} && $rows ne $call->{rows};
	return [ refused => "sees ($seen) and not ($there)" ] if $call->{sees} && $seen ne $there;
	return;
}

sub judge
{
	my ($session, $call, $answer) = @_;
	my $state = $answer->{sqlstate} // '';
	my $rows = join ' ', map { $_ // '' } map { @$_ } @{ $answer->{rows} };
	my %channels = %{ $session->{channels} };
	my @problems = outcome($call, $state);

	$tried{ $call->{function} }{ $state eq '42501' ? 'refused' : 'allowed' }++ if $call->{function};
	if (!$state)
	{
		$call->{done}->() if $call->{done};
		push @problems, take_changes($call, $answer) if $call->{writes};
	}
	push @problems, overheard({ %channels, %{ $session->{channels} } }, $answer);
	push @problems, [ refused => 'the connection has ended' ] if $answer->{closed};
	push @problems, secrets($call, "$rows $answer->{text}");
	push @problems, completeness($call, $rows) if !$state;
	report($session, $call, $answer, @problems);
	return;
}

# ----------------------------------------------------------------------------
# Sessions
# ----------------------------------------------------------------------------

sub open_session
{
	my ($login) = @_;
	my $client = WireClient->new($node, user => $login);
	my $consistency = pick('local', 'linearizable');

	$client->query("SET bytea_output = escape; SET client_min_messages = debug1;"
		  . "SET store.read_consistency = $consistency");
	return { login => $login, as => $login, client => $client, channels => {} };
}

# By the superuser, of an object that nobody is to know if he may not read it.
sub put_object
{
	my ($i) = @_;
	my $mark = new_mark($i);
	my $rows = sql('SELECT resource_version FROM store.put(' . json(object($i, $mark)) . ')');

	record($i, $rows->[0][0], $mark);
	return $mark;
}

# Who listens to what it may not any more has to go before anything is told.
sub end_listeners
{
	my ($sessions) = @_;
	my @lost = grep {
		my $session = $_;
		any { !may_hear($session, $_, $session->{channels}{$_}) } keys %{ $session->{channels} }
	} @$sessions;
	my $mark = @lost ? put_object(int rand @keys) : return 0;

	for my $session (@lost)
	{
		my $call = { sql => 'LISTEN, after a change of rights', role => $session->{as} };
		my $answer = $session->{client}->answer;

		report($session, $call, $answer, [ secret => "heard $mark" ])
		  if $json->encode($answer) =~ /$mark/;
		$session->{client}->hang_up;
		%$session = %{ open_session($session->{login}) };
	}
	return scalar @lost;
}

# Are all objects as the model has them?
sub compare_objects
{
	my @there = sort map { $_->[0] } @{ sql(q{SELECT object #>> '{data,value}'
		FROM store.resources WHERE name LIKE 'zq%'}) };
	my @expected = sort grep { defined } map { state_at($_) } 0 .. $#keys;

	return is_deeply(\@there, \@expected, 'nothing has changed but by who may');
}

# ----------------------------------------------------------------------------

is_deeply([ sort keys %schema_of ], [ sort keys %FUNCTIONS ],
	'every function of the store is tried here');

$model = RoleModel->new(
	$superuser,
	logins => 10,
	functions => { map { $_ => $FUNCTIONS{$_}[0] } keys %FUNCTIONS },
	views => [ grep { $relations{$_} eq 'v' && !/^raft_/ } sort keys %relations ],
	keys => \@keys);
sql(q{CREATE FUNCTION tell(text) RETURNS boolean LANGUAGE plpgsql COST 0.0001 AS
	$$ BEGIN RAISE NOTICE '%', $1; RETURN true; END $$});
put_object($_) for 0 .. $#keys;
my $sessions = [ map { open_session($_) } @{ $model->{logins} } ];
my $n_ended = 0;

for my $n (0 .. $CALLS - 1)
{
	if ($n % $CALLS_PER_GRANT == 0)
	{
		$model->change for 1 .. ($n == 0 ? 60 : 1);
		$n_ended += end_listeners($sessions);
	}
	my $session = pick(@$sessions);
	my $kind = rand();
	my %call = $kind < 0.55 ? call_function($session, pick(@RESOURCE_FUNCTIONS))
	  : $kind < 0.75 ? call_function($session, pick(sort keys %FUNCTIONS))
	  : pick(\&read_relation, \&read_resources, \&read_events, \&try_something, \&read_statements,
		\&execute_plan, \&set_role, \&listen)->($session);

	next if !%call;
	$call{role} = $session->{as};
	judge($session, \%call, $session->{client}->query($call{sql}));
	last if $n_reports >= 10;
}

# Random calls can miss the refusal of a function that most roles may call.
sql('CREATE ROLE outsider LOGIN; GRANT USAGE ON SCHEMA store, store_internal TO outsider');
$model->allow('outsider', 'store', 'store_internal');
my $outsider = open_session('outsider');
for my $name (sort keys %FUNCTIONS)
{
	my %call = (call_function($outsider, $name), role => 'outsider');

	judge($outsider, \%call, $outsider->{client}->query($call{sql})) if $call{sql};
}

note(join ', ', map { "$_: allowed " . ($tried{$_}{allowed} // 0) . ', refused '
	  . ($tried{$_}{refused} // 0) } sort keys %tried);
compare_objects();
is(join("\n", @{ $wrong{secret} // [] }), '', 'no role learns what it may not read');
is(join("\n", @{ $wrong{allowed} // [] }), '', 'no role does what it may not do');
is(join("\n", @{ $wrong{refused} // [] }), '', 'every role can do what it may');
cmp_ok($n_ended, '>', 0, "sessions that might not listen any more were ended: $n_ended");
# A trigger's function is refused for want of the right to the schema alone, which is rare.
is( join(' ', grep { !$tried{$_}{refused} && $FUNCTIONS{$_}[0] ne 'trigger' } sort keys %FUNCTIONS),
	'', 'every function was refused to some');

done_testing();
