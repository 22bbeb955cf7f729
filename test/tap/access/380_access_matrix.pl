# Every entry point, as every documented role.  data/access_matrix.txt has the expectations
# and describes its format.  The entry points come from the catalog and from storectl's parser,
# so a new one fails this test until it has a row.

use strict;
use warnings;

use Carp;
use IPC::Open2;
use JSON::PP;
use KeyObjects;
use List::Util qw(any uniq);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $STORECTL_REFUSAL = qr/permission denied|requires a superuser|this role can read/;

# ----------------------------------------------------------------------------
# The table
# ----------------------------------------------------------------------------

my (%sets, @roles, %internal, @rows);

sub expand
{
	my ($words) = @_;

	return map { @{ $sets{$_} // [$_] } } split ' ', $words // '';
}

sub read_table
{
	my $text = slurp_file("$ENV{TESTDIR}/test/tap/data/access_matrix.txt");

	$text =~ s/^#.*\n//mg;
	$text =~ s/\n\t\t\s*/ /g;
	for my $stanza (grep { /\S/ } split /^(?=\S)/m, $text)
	{
		my ($head, @lines) = split /\n+/, $stanza;
		my %row = (allow => []);

		for my $line (@lines)
		{
			if ($line =~ /^\tallow +([\w ]+): (.+)/) { push @{ $row{allow} }, [ $1, $2 ] }
			elsif ($line =~ /^\t(run|before|effect|until|sees) +(.+)/ && !$row{$1})
			{
				$row{$1} = $2;
			}
			else { croak "$head: invalid line \"$line\"" }
		}
		if ($head =~ /^set (\w+) += (.+)/) { $sets{$1} = [ expand($2) ] }
		elsif ($head =~ /^role (\w+)$/) { push @roles, { %row, name => $1 } }
		elsif ($head =~ /^internal ([\w ]+): (.+)/)
		{
			my ($names, @allowed) = ($2, expand($1));

			push @{ $internal{"store_internal.$_"} }, @allowed for split ' ', $names;
		}
		else
		{
			push @rows, map { +{ %row, entry => $_ } }
			  map { /^(.+_)0\.\.(\d)$/ ? map { "$1$_" } 0 .. $2 : $_ } split /, /, $head;
		}
	}
	return;
}

read_table();
my %is_role = map { $_->{name} => 1 } @roles;

# ----------------------------------------------------------------------------
# Two members, the first of which also serves as the source of mirrors
# ----------------------------------------------------------------------------

my $directory = PostgreSQL::Test::Utils::tempdir();
my $etcd = 'http://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $cluster = StoreCluster->new(nodes => 0);

system_or_bail('storectl', 'certs', '--dir', "$directory/certs", 'other=127.0.0.1');
my ($node, $second) = map {
	StoreCluster->server($_, steady => 1, conf => <<"CONF")
store.node_name = '$_'
max_connections = 60
jit = off
bytea_output = escape
ssl = on
ssl_cert_file = '$directory/certs/other/server.crt'
ssl_key_file = '$directory/certs/other/server.key'
store.etcd_anonymous_role = 'postgres'
CONF
} qw(node1 node2);

for my $member ($node, $second)
{
	$member->safe_psql(
		'postgres', join ";\n",
		q{CREATE EXTENSION store; ALTER ROLE postgres PASSWORD 'not-a-secret'; DROP ROLE peer},
		map {
			("CREATE ROLE $_->{name} LOGIN PASSWORD 'not-a-secret'", $_->{run} // ())
		} @roles);
}
$cluster->join_node($second, $node);
$node->append_conf('postgresql.conf', "store.etcd_listen = '$etcd'");
$node->reload;
KeyObjects::install($node);

my @objects = expand('objects');
my %variables = (
	dir => $directory,
	etcd => $etcd,
	data => $node->data_dir,
	socket => $node->host,
	port1 => $node->port,
	port2 => $second->port);

my ($agent, $from_agent, $to_agent);
{
	local @ENV{qw(PGHOST PGPORT PGDATABASE PGPASSWORD PGSSLMODE)} =
	  ('127.0.0.1', $node->port, 'postgres', 'not-a-secret', 'disable');
	$agent = open2($from_agent, $to_agent,
		'/usr/bin/python3', "$ENV{TESTDIR}/test/tap/lib/role_agent.py");
}
my $commands = decode_json(scalar <$from_agent>);

sub request
{
	my (%request) = @_;

	print {$to_agent} encode_json(\%request), "\n";
	return decode_json(<$from_agent> // croak 'role_agent.py has exited');
}

sub as_owner
{
	my ($sql) = @_;
	my $result = request(role => 'postgres', sql => $sql);

	croak "$sql: $result->{messages}" if $result->{status};
	return $result->{output};
}

sub wait_until
{
	my ($query) = @_;

	return StoreCluster::poll($query, sub { as_owner($query) eq 'True' });
}

# ----------------------------------------------------------------------------
# The table names exactly the entry points that exist
# ----------------------------------------------------------------------------

# The name and arguments of each function and relation, and the roles that can use it.
my @catalog = map { [ split /\|/, $_, -1 ] } split /\n/, as_owner(<<"SQL");
WITH roles AS (SELECT unnest('{public,@{[ join ',', keys %is_role ]}}'::text[]) AS role)
SELECT pronamespace::regnamespace || '.' || proname,
	'(' || pg_get_function_identity_arguments(oid) || ')',
	array_to_string(ARRAY(SELECT role FROM roles
		WHERE has_function_privilege(role, oid, 'EXECUTE')), ' ')
FROM pg_proc WHERE pronamespace::regnamespace::text IN ('store', 'store_internal')
UNION ALL
SELECT oid::regclass::text, '', array_to_string(ARRAY(SELECT role FROM roles
	WHERE has_any_column_privilege(role, oid, 'SELECT, INSERT, UPDATE, REFERENCES')
		OR has_table_privilege(role, oid, 'DELETE, TRUNCATE, TRIGGER')), ' ')
FROM pg_class WHERE relnamespace::regnamespace::text IN ('store', 'store_internal')
	AND relkind NOT IN ('i', 'I', 'c')
SQL

# No catalog lists the forms of channels, so they come from the manual.
my ($notifications) =
  slurp_file("$ENV{TESTDIR}/doc/watching.md") =~ /^## Notifications$(.*?)^#/ms;
my @channels = map { 'LISTEN ' . tr/"//dr }
  uniq $notifications =~ m{`(store|"store.+?"|store\.channel\([^)]+\)|/\w+|\[\w+\])`}g;
my @entry_points = ((map { $_->[0] . $_->[1] } @catalog), @$commands, @channels);
my (%has_row, @unknown);

for my $entry (grep { $_ ne 'setup' } uniq map { $_->{entry} } @rows)
{
	my ($name, $argument) = $entry =~ /^(.+?)(?:\((.+)\))?$/;
	my $arguments = $argument ? qr/\(.*\b\Q$argument\E\b.*/ : qr/(?:\(.*)?/;
	my @found = grep { /^\Q$name\E$arguments$/ } @entry_points;

	if (@found == 1) { $has_row{ $found[0] } = 1 }
	else { push @unknown, $entry }
}
my %exists = map { $_->[0] => 1 } @catalog;
push @unknown, grep { !$exists{$_} } sort keys %internal;
push @unknown, grep { !$is_role{$_} } uniq map { @$_ } values %internal;

is(join(', ', grep { !$has_row{$_} && !/^store_internal\./ } @entry_points),
	'', 'every entry point has a row');
is(join(', ', @unknown), '', 'every row names exactly one entry point');
is(join(', ', map { $_->[0] } grep { $_->[2] =~ /\bpublic\b/ } @catalog),
	'', 'PUBLIC has no privilege');

my @surplus;
for my $object (grep { $_->[0] =~ /^store_internal\./ } @catalog)
{
	my ($name, $is_function, $users) = @$object;
	my %is_allowed = map { $_ => 1 } 'superuser', @{ $internal{$name} // [] };

	# pg_read_all_data can select from everything, so rows must show what that returns.
	$is_allowed{all_data} = $has_row{$name} if !$is_function;
	push @surplus, map { "$_: $name" } grep { !$is_allowed{$_} } split ' ', $users;
}
is(join("\n", @surplus), '', 'roles can use only the internal objects that they need');

# ----------------------------------------------------------------------------
# Each row, as each role
# ----------------------------------------------------------------------------

sub objects_in
{
	my ($text) = @_;

	return grep { index($text, $_) >= 0 } @objects;
}

sub common
{
	my ($first, $other) = @_;
	my %is_in_other = map { $_ => 1 } @$other;

	return grep { $is_in_other{$_} } @$first;
}

# Run a row's statement or command.  A listener gets a change of each object.
sub attempt
{
	my ($role, %row) = @_;

	return request(role => $role, command => $row{run}, until => $row{until})
	  if $row{run} =~ /^storectl /;

	my $result = request(role => $role, sql => $row{run});
	return $result if $row{entry} !~ /^LISTEN / || $result->{status};

	my $revision = as_owner('SELECT write_fixture()');
	wait_until("SELECT notified_index >= $revision FROM store.status");
	$result = request(role => $role, sql => 'SELECT WHERE false');
	$result->{output} .= request(role => $role, sql => 'UNLISTEN *')->{output};
	return $result;
}

sub has_outcome
{
	my ($result, $outcome, $role, $row) = @_;
	my ($status, $output, $messages) = @$result{qw(status output messages)};
	my $is_refused =
		$row->{run} =~ /^storectl /
	  ? $status eq ($row->{run} =~ /^storectl diff / ? '2' : '1')
	  && $messages =~ $STORECTL_REFUSAL && $messages !~ /Traceback/
	  : $status eq '42501';

	return $is_refused if $outcome eq 'refused';
	return $is_refused || "$status$output" eq '' if $outcome eq 'nothing';
	return 0 if $is_refused;
	return $status eq ($row->{until} ? '130' : '') if $outcome eq 'done' && $row->{effect};
	if (my ($pattern) = $outcome =~ m{^/(.+)/$})
	{
		return !$status && $output =~ /$pattern/m;
	}
	if (my ($code, $pattern) = $outcome =~ m{^fails (\w+) /(.+)/$})
	{
		return $status eq $code && "$messages$output" =~ /$pattern/m;
	}
	my ($names) = $outcome =~ /^shows (.+)/ or croak "$row->{entry}: invalid outcome \"$outcome\"";
	my @visible = common([ expand($names) ], [ expand($role->{sees}) ]);

	return !$status && join(' ', objects_in($output)) eq join(' ', common(\@objects, \@visible));
}

my $serial = 0;

# The ways in which a role's attempt differs from the table.
sub faults
{
	my ($template, $role, $outcome) = @_;
	my %value = (%variables, entry => $template->{entry}, id => 'id' . ++$serial);
	my %row = (run => 'SELECT t::text FROM $entry AS t', %$template);
	my @faults;

	$row{outcome} = $outcome;
	for my $part (grep { $row{$_} } qw(before run effect until outcome))
	{
		$row{$part} =~ s{\$([a-z]\w+)}{$value{$1} // croak "unknown variable \"$1\""}ge;
		$value{before} = as_owner($row{before}) if $part eq 'before';
	}

	my $result = attempt($role->{name}, %row);
	my %is_known = map { $_ => 1 } expand($role->{sees}), objects_in($row{run});
	my $text = "$result->{messages}$result->{output}";

	push @faults, "expected $outcome, got status \"$result->{status}\": " . substr($text, 0, 300)
	  if !has_outcome($result, $row{outcome}, $role, \%row);
	push @faults, map { "was shown $_" } grep { !$is_known{$_} } objects_in($text);
	if ($row{effect})
	{
		my $is_expected = $outcome !~ /^(?:refused|nothing|fails)/;

		push @faults, $is_expected ? 'had no effect' : 'had an effect'
		  if $is_expected xor as_owner($row{effect}) eq 'True';
	}
	return map { "$role->{name}: $_" } @faults;
}

for my $row (@rows)
{
	my ($word) = lc($row->{entry}) =~ /^(listen|[^(]+)/;
	my %outcome;

	if ($row->{entry} eq 'setup')
	{
		as_owner($row->{run});
		wait_until($row->{until}) if $row->{until};
		next;
	}
	croak "$row->{entry} is not what its row runs"
	  if $row->{run} && !any { index(lc $row->{run}, $_) >= 0 } $word, '$entry';
	for my $allow (@{ $row->{allow} })
	{
		for my $name (expand($allow->[0]))
		{
			croak "$row->{entry}: unknown role \"$name\"" if !$is_role{$name};
			$outcome{$name} = $allow->[1];
		}
	}
	my @faults = map { faults($row, $_, $outcome{ $_->{name} } // 'refused') } @roles;
	ok(!@faults, $row->{entry}) or diag(join "\n", $row->{run} // (), @faults);
}

close $to_agent or croak "could not close the pipe: $!";
waitpid $agent, 0;
done_testing();
