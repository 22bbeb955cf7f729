
=pod

=head1 NAME

RoleModel - what roles may do with the store, as doc/security.md says it

=head1 SYNOPSIS

  my $model = RoleModel->new($client, logins => 3, functions => { get => 'read' }, ...);
  $model->change;
  $model->may_select('role0', 'resources', { kind => 'Secret', name => 'a' });

=head1 DESCRIPTION

A role has rights and policies, its own and those of the groups it belongs to.  A
right is a word: "store" and "store_internal" to use these schemas, "select TABLE",
"call FUNCTION"; with "*" as the name it is for all of them.  A policy holds for rows
whose columns have certain values, or, if it is restrictive, forbids them.  What is
known of a row is a hash; a policy that looks at anything else does not admit it.

=cut

package RoleModel;

use strict;
use warnings;

use StoreCluster;

=pod

=over

=item RoleModel->new(client, %params)

C<logins> roles that can log in, and groups; the client is a superuser's.  C<functions>
says by which grant each function may be called, C<views> what is for monitoring, and
C<keys> which resources there are.

=back

=cut

sub new
{
	my ($class, $client, %params) = @_;
	my $self = bless {
		%params,
		client => $client,
		logins => [ map { "role$_" } 0 .. $params{logins} - 1 ],
		groups => [qw(group0 group1 group2 pg_monitor pg_read_all_data)],
		belongs => {},
		rights => {},
		policies => [],
		exempt => {},
		known => {}
	}, $class;

	$self->sql("CREATE ROLE $_ LOGIN") for @{ $self->{logins} };
	$self->sql("CREATE ROLE $_") for qw(group0 group1 group2);
	$self->sql('GRANT group1 TO group0');
	$self->join_group('group0', 'group1', 1);
	$self->allow_grant('pg_monitor', 'monitor');
	$self->allow('pg_read_all_data', 'store', 'store_internal', 'select *');
	return $self;
}

sub roles
{
	my ($self) = @_;

	return @{ $self->{logins} }, @{ $self->{groups} };
}

# Everything that was worked out holds until something changes.
sub changed
{
	my ($self) = @_;

	$self->{known} = {};
	return;
}

sub allow
{
	my ($self, $role, @rights) = @_;

	$self->{rights}{$role}{$_} = 1 for @rights;
	return $self->changed;
}

# Take away all rights that match.
sub deny
{
	my ($self, $role, $pattern) = @_;

	delete $self->{rights}{$role}{$_}
	  for grep { /$pattern/ } keys %{ $self->{rights}{$role} };
	return $self->changed;
}

sub join_group
{
	my ($self, $role, $group, $yes) = @_;

	$self->{belongs}{$role}{$group} = $yes;
	return $self->changed;
}

# BYPASSRLS
sub exempt
{
	my ($self, $role, $yes) = @_;

	$self->{exempt}{$role} = $yes;
	return $self->changed;
}

=pod

=over

=item add_policy(role, table, command, when, %more)

C<restrictive> forbids what matches; C<name> tells policies apart that are alike.

=item drop_policies(role, %like)

Those that have all of these; returns how many there were.

=back

=cut

sub add_policy
{
	my ($self, $role, $table, $command, $when, %more) = @_;

	push @{ $self->{policies} },
	  { role => $role, table => $table, command => $command, when => $when, name => '', %more };
	return $self->changed;
}

sub drop_policies
{
	my ($self, $role, %like) = @_;
	my @rest = grep {
		my $policy = $_;
		$policy->{role} ne $role || grep { $policy->{$_} ne $like{$_} } keys %like
	} @{ $self->{policies} };
	my $count = @{ $self->{policies} } - @rest;

	$self->{policies} = \@rest;
	$self->changed;
	return $count;
}

# The role, and all that it belongs to.
sub holders
{
	my ($self, $role) = @_;

	return @{ $self->{known}{"holders $role"} //= [
		$role, map { $self->holders($_) }
		  grep { $self->{belongs}{$role}{$_} } sort keys %{ $self->{belongs}{$role} } ] };
}

sub belongs_to
{
	my ($self, $role, $group) = @_;

	return scalar grep { $_ eq $group } $self->holders($role);
}

sub can
{
	my ($self, $role, $right) = @_;
	my $any = $right =~ s/ .*/ */r;
	my @rights = map { $self->{rights}{$_} } $self->holders($role);

	return scalar grep { $_->{$right} || $_->{$any} } @rights;
}

sub judge
{
	my ($policy, $facts) = @_;
	my $when = $policy->{when};

	return 0 if grep { !exists $facts->{$_} } keys %$when;
	my $matches = !grep { ($facts->{$_} // '-') ne ($when->{$_} // '-') } keys %$when;
	return $policy->{restrictive} ? !$matches : $matches;
}

# Those of a table that hold for a role and a command.
sub policies_for
{
	my ($self, $role, $table, $command) = @_;

	return $self->{known}{"policies $role $table $command"} //= [
		grep {
				 $_->{table} eq $table
			  && ($_->{command} eq $command || $_->{command} eq 'ALL')
			  && $self->belongs_to($role, $_->{role})
		} @{ $self->{policies} } ];
}

# Do the policies of a table admit a row for this command?
sub admits
{
	my ($self, $role, $table, $command, $facts) = @_;
	my $permitted = 0;

	return 1 if $self->{exempt}{$role};
	for my $policy (@{ $self->policies_for($role, $table, $command) })
	{
		my $admits = judge($policy, $facts);

		return 0 if $policy->{restrictive} && !$admits;
		$permitted ||= $admits && !$policy->{restrictive};
	}
	return $permitted ? 1 : 0;
}

sub may_select
{
	my ($self, $role, $table, $facts) = @_;

	return $self->can($role, "select $table") && $self->admits($role, $table, 'SELECT', $facts);
}

# Does a policy of this name hold for the role, or for one it belongs to?
sub has_policy
{
	my ($self, $role, $name) = @_;

	return 1 if $self->{exempt}{$role};
	return scalar grep { $_->{name} eq $name && $self->belongs_to($role, $_->{role}) }
	  @{ $self->{policies} };
}

=pod

=head1 CHANGES

Each is made on the server and in the model.

=over

=item change()

A random one, of a random role.

=back

=cut

sub sql
{
	my ($self, $statement) = @_;
	my $answer = $self->{client}->query($statement);

	die "$statement: $answer->{text}" if defined $answer->{sqlstate};
	return $answer->{rows};
}

sub pick { return $_[ rand @_ ] }
sub chance { return rand() < $_[0] }
sub text { return defined $_[0] ? StoreCluster::quote($_[0]) : 'NULL' }

my %LETS_CALL = (
	read => [qw(read check)],
	write => [qw(read check write lease)],
	monitor => [qw(monitor)],
	admin => [qw(read check write lease monitor admin)],
	peer => [qw(peer identity check)]);

# The rights that come with store.grant_...()
sub allow_grant
{
	my ($self, $role, $grant) = @_;
	my %calls = map { $_ => 1 } @{ $LETS_CALL{$grant} };
	my @tables = $grant eq 'peer' ?
	  qw(raft_state raft_resources raft_events raft_keys raft_leases raft_key_events) : ();

	push @tables, qw(resources events states keys key_events objects object_events object_states
	  mirror_gaps mirror_kinds) if $grant =~ /read|write|admin/;
	push @tables, 'writable_resources' if $grant =~ /^(?:write|admin)$/;
	push @tables, @{ $self->{views} } if $grant =~ /monitor|admin/;
	push @tables, qw(retained_events retained_states retained_key_events event_history
	  state_history key_history retention) if $grant =~ /read|write|admin|keys/;
	push @tables, qw(member_config raft_cluster_data) if $grant eq 'peer';
	$self->allow($role, 'store', ($grant =~ /peer|write|admin/ ? 'store_internal' : ()),
		(map { "select $_" } @tables),
		map { "call $_" } grep { $calls{ $self->{functions}{$_} } } keys %{ $self->{functions} });
	return;
}

# Some of a resource's key.
sub scope
{
	my ($self) = @_;
	my $key = pick(@{ $self->{keys} });

	return { map { $_ => $key->{$_} } grep { chance(0.3) } qw(api_group kind namespace) };
}

# The policies of a grant are named after it, to be found when it is revoked.  One that
# names no kind is of all but Secrets.
sub grant_in_scope
{
	my ($self, $role, $verb, $when) = @_;
	my $arguments = join ', ', text($role),
	  map { "$_ => " . text($when->{$_} // '') } sort keys %$when;
	my $command = $verb eq 'read' ? 'SELECT' : 'ALL';

	$self->sql("SELECT store.grant_$verb($arguments)");
	$when = { %$when, is_secret => 0 } if !exists $when->{kind};
	$self->add_policy($role, 'resources', $command, $when, name => "$verb($arguments)");
	$self->add_policy($role, 'events', 'SELECT', $when, name => "$verb($arguments)");
	return $self->allow_grant($role, $verb);
}

# One that there is, or none.
sub revoke_in_scope
{
	my ($self, $role) = @_;
	my ($policy) = grep { $_->{role} eq $role && $_->{name} =~ /\(/ } @{ $self->{policies} };
	my $name = $policy ? $policy->{name} : "read('$role')";
	# A role with BYPASSRLS also loses privileges; sql_tests/sql/revoke.sql tests that.
	return if $self->{exempt}{$role};
	my $answer = $self->{client}->query("SELECT store.revoke_$name");

	die "revoke_$name: $answer->{text}"
	  if ($answer->{sqlstate} // '') ne ($policy ? '' : '42704');
	return $self->drop_policies($role, name => $name);
}

sub condition
{
	my ($table, $when) = @_;
	my %columns = map { $_ => $_ } keys %$when;

	$columns{team} = q{labels->>'team'};
	$columns{team} = q{object #>> '{metadata,labels,team}'} if $table eq 'events';
	return join ' AND ', 'true', map {
		$columns{$_} . (defined $when->{$_} ? ' = ' . text($when->{$_}) : ' IS NULL')
	} sort keys %$when;
}

sub create_policy
{
	my ($self, $role) = @_;
	my $command = pick(qw(SELECT SELECT INSERT UPDATE DELETE ALL));
	my $restrictive = chance(0.2);
	my $when = $self->scope;
	my $name = 'own' . ++$self->{n_policies};

	$when->{team} = pick(qw(red blue)) if chance(0.3);
	for my $table ('resources', $command =~ /SELECT|ALL/ ? 'events' : ())
	{
		my $condition = condition($table, $when);

		$self->sql("CREATE POLICY $name ON store.$table"
			  . ($restrictive ? ' AS RESTRICTIVE' : '') . " FOR $command TO $role "
			  . ($command eq 'INSERT' ? 'WITH CHECK' : 'USING')
			  . " (($condition) " . ($restrictive ? 'IS NOT TRUE)' : 'IS TRUE)'));
		$self->add_policy($role, $table, $command, $when,
			name => $name, restrictive => $restrictive);
	}
	return;
}

sub drop_policy
{
	my ($self, $role) = @_;
	my ($policy) = grep { $_->{role} eq $role && $_->{name} =~ /^own/ } @{ $self->{policies} };

	return if !$policy;
	$self->sql("DROP POLICY IF EXISTS $policy->{name} ON store.$_") for qw(resources events);
	return $self->drop_policies($role, name => $policy->{name});
}

sub grant_peer
{
	my ($self, $role) = @_;
	my $bound = chance(0.5);

	$self->sql("SELECT store.grant_peer('$role'" . ($bound ? ', member => 3)' : ')'));
	$self->drop_policies($role, table => 'raft_state', name => $_) for qw(peer bound);
	$self->add_policy($role, 'raft_state', 'SELECT', {}, name => $bound ? 'bound' : 'peer');
	return $self->allow_grant($role, 'peer');
}

# An admin may write everything but Secrets, and is known by a policy that shows nothing.
sub grant_admin
{
	my ($self, $role) = @_;

	$self->grant_in_scope($role, 'write', {});
	$self->sql("SELECT store.grant_admin('$role')");
	$self->add_policy($role, 'raft_state', 'SELECT', { nothing => 1 }, name => 'admin');
	return $self->allow_grant($role, 'admin');
}

sub grant_monitor
{
	my ($self, $role) = @_;

	$self->sql("SELECT store.grant_monitor('$role')");
	return $self->allow_grant($role, 'monitor');
}

# PostgreSQL's own ways.
sub change_privileges
{
	my ($self, $role) = @_;
	my %privileges = (
		'store' => 'USAGE ON SCHEMA store',
		'store_internal' => 'USAGE ON SCHEMA store_internal',
		'select *' => 'SELECT ON ALL TABLES IN SCHEMA store',
		'call *' => 'EXECUTE ON ALL ROUTINES IN SCHEMA store, store_internal');
	my $right = pick(sort keys %privileges);

	if (chance(0.6))
	{
		$self->sql("GRANT $privileges{$right} TO $role");
		return $self->allow($role, $right);
	}
	$self->sql("REVOKE $privileges{$right} FROM $role");
	return $self->deny($role, '^' . $right =~ s/ \*//r . '\b');
}

# Before these minor releases, PostgreSQL keeps cached plans when a role changes
# (CVE-2026-14666).  A change of any schema discards them in all sessions.
my %FIXED_IN = (15 => 19, 16 => 15, 17 => 11, 18 => 5);

sub alter_role
{
	my ($self, $statement) = @_;
	my $version = $self->sql('SHOW server_version_num')->[0][0];

	$statement .= '; CREATE SCHEMA replan; DROP SCHEMA replan'
	  if $version % 10_000 < ($FIXED_IN{ int($version / 10_000) } // 0);
	return $self->sql($statement);
}

sub change_group
{
	my ($self, $role) = @_;
	my $group = pick(@{ $self->{groups} });
	my $yes = chance(0.5);

	return if grep { $_ eq $role } @{ $self->{groups} };
	$self->alter_role($yes ? "GRANT $group TO $role" : "REVOKE $group FROM $role");
	return $self->join_group($role, $group, $yes);
}

sub change_exemption
{
	my ($self, $role) = @_;
	my $yes = !$self->{exempt}{$role} && chance(0.3);

	$self->alter_role("ALTER ROLE $role " . ($yes ? 'BYPASSRLS' : 'NOBYPASSRLS'));
	return $self->exempt($role, $yes);
}

sub drop_owned
{
	my ($self, $role) = @_;

	$self->sql("DROP OWNED BY $role");
	$self->drop_policies($role);
	return $self->deny($role, '');
}

my @CHANGES = (
	(sub { return $_[0]->grant_in_scope($_[1], 'read', $_[0]->scope) }) x 5,
	(sub { return $_[0]->grant_in_scope($_[1], 'write', $_[0]->scope) }) x 4,
	(\&revoke_in_scope) x 3,
	(\&create_policy) x 5,
	(\&drop_policy) x 3,
	\&grant_peer, \&grant_admin, \&grant_monitor,
	(\&change_privileges) x 4,
	(\&change_group) x 4,
	(\&change_exemption) x 2,
	(\&drop_owned) x 2);

sub change
{
	my ($self) = @_;
	my @roles = grep { !/^pg_/ } $self->roles;

	pick(@CHANGES)->($self, pick(@roles));
	return;
}

1;
