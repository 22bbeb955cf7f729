# Helpers for tests of refusals.  Each server gets one session, because these tests consist of
# many short statements and run once for each of their mutants.

package Guards;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use IPC::Run;
use List::Util qw(pairs);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

our @EXPORT_OK = qw(server outcome sql await disconnect configure start finish pb etcd etcd_ok);

my %sessions;

# Start a server without the extension.
sub server
{
	my ($name, $conf, %params) = @_;

	return StoreCluster->server($name, %params, conf => "fsync = off\njit = off\n" . ($conf // ''));
}

# Return the output of statements, or "SQLSTATE: message" of the first error.
sub outcome
{
	my ($node, $sql, $role) = @_;
	my $session = $sessions{ $node->name } //= do
	{
		my $new = $node->background_psql('postgres', on_error_stop => 0,
			extra_params => [ '-v', 'VERBOSITY=verbose' ]);
		$new->set_query_timer_restart;
		$new;
	};

	$session->{stderr} = '';
	my $output = $session->query($role ? "SET ROLE $role; $sql; RESET ROLE" : $sql);
	return $session->{stderr} =~ /ERROR:\ \ (.*)/x ? $1 : $output;
}

# Return the output of statements that must succeed.
sub sql
{
	my ($node, $sql, $role) = @_;
	my $output = outcome($node, $sql, $role);

	croak "$sql: $output" if $sessions{ $node->name }{stderr} =~ /ERROR:/x;
	return $output;
}

# Wait until a query returns true.
sub await
{
	my ($node, $what, $query) = @_;

	return StoreCluster::poll($what, sub { outcome($node, $query) eq 't' });
}

# End the sessions, which is required before their servers stop.
sub disconnect
{
	my (@nodes) = @_;

	$_->quit for grep { defined } delete @sessions{ map { $_->name } @nodes };
	return;
}

# Change a setting, and wait until the server has reloaded it.
sub configure
{
	my ($node, $name, $value) = @_;

	sql($node, "ALTER SYSTEM SET $name = '$value'; SELECT pg_reload_conf()");
	return await($node, $name, "SELECT current_setting('$name') = '$value'");
}

# Start a statement in a session of its own.
sub start
{
	my ($node, $sql) = @_;
	my $job = { messages => '' };

	$job->{run} = IPC::Run::start([ 'psql', '-X', '-d', $node->connstr('postgres'), '-c', $sql ],
		'>&', \$job->{messages}, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	return $job;
}

# Wait for such a statement, and return its output and messages.
sub finish
{
	my ($job) = @_;

	$job->{run}->finish;
	return $job->{messages};
}

sub varint
{
	my ($number) = @_;

	return $number < 128 ? chr $number : chr($number % 128 + 128) . varint($number >> 7);
}

# Encode pairs of protobuf field numbers and values.  A reference is a number, the rest bytes.
sub pb
{
	my (@fields) = @_;
	my $message = '';

	for my $pair (pairs @fields)
	{
		my ($field, $value) = @$pair;

		$message .= varint($field * 8 + (ref $value ? 0 : 2))
		  . (ref $value ? varint($$value) : varint(length $value) . $value);
	}
	return $message;
}

# Make an etcd request as store-etcd would, or from the session of a role.  The credentials are
# a role, "cert:NAME" or "token:TOKEN".  Returns the status byte and the response or error text.
sub etcd
{
	my ($node, $credentials, $method, $request, $role) = @_;
	my $hex = unpack 'H*', $request;

	return pack 'H*', sql($node,
		"SELECT encode(store_internal.etcd_call('$method', '\\x$hex', '$credentials'), 'hex')",
		$role);
}

# Make an etcd request as a superuser, which must succeed.
sub etcd_ok
{
	my ($node, $method, @fields) = @_;
	my $response = etcd($node, 'postgres', $method, pb(@fields));

	croak "$method: $response" if ord $response != 0;
	return $response;
}

1;
