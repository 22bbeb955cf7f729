
=pod

=head1 NAME

EtcdCluster - a StoreCluster with TLS and the etcd endpoint on every member

=head1 SYNOPSIS

  use EtcdCluster qw(b64);

  my $cluster = EtcdCluster->new;
  my ($follower) = $cluster->others($cluster->wait_for_leader);
  $cluster->request($follower, 'kv/put', { key => b64('a'), value => b64('1') });
  is($cluster->etcdctl($follower, [qw(get a --print-value-only)]), "1\n");

=head1 DESCRIPTION

Members connect to each other over TLS as C<peer>, which has only the privileges of
store.grant_peer().  The endpoint connects as C<endpoint>, which is no superuser either.
Requests present the certificate of C<app>, which can write all keys, unless the option
C<as> names another certificate, or is '' for none.  The password of a client role is
C<secret>.

=over

=cut

package EtcdCluster;

use strict;
use warnings;

use parent qw(StoreCluster Exporter);

use Borrowed;
use Carp;
use IPC::Run;
use JSON::PP;
use MIME::Base64;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;

our @EXPORT_OK = qw(b64);

my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;

sub b64
{
	my ($bytes) = @_;

	return encode_base64($bytes, '');
}

=item EtcdCluster->new(%params)

Start C<nodes> members (3) and wait until all endpoints are ready.  C<conf> is extra
configuration text.  C<beside> is a first cluster, whose certificates this one shares.  The
other parameters are those of StoreCluster->server().

=cut

sub new
{
	my ($class, %params) = @_;
	my $first = $params{beside};
	my $directory = $first ? $first->{directory} : PostgreSQL::Test::Utils::tempdir();
	my $self = bless { nodes => [], directory => $directory }, $class;

	if (!$first)
	{
		$self->certify('ca', issuer => '', is_ca => 1);
		$self->certify('server');
	}
	for my $i (1 .. $params{nodes} // 3)
	{
		my $node = $self->add_server(($first ? 'other' : 'node') . $i, %params);

		$self->join_node($node, $self->{nodes}[0]) if $i > 1;
	}
	$self->add_role('app', write => '');
	$self->start_endpoint($_) for $self->nodes;
	$self->wait_ready($_) for $self->nodes;
	return $self;
}

=item $cluster->add_server(name, %params), $cluster->start_endpoint(node)

Start a server with the extension that has not joined yet; set its store.etcd_listen.

=cut

sub add_server
{
	my ($self, $name, %params) = @_;
	my $directory = $self->{directory};
	my $conf = sub {
		my $login = 'user=peer passfile=' . $_[0]->basedir . '/passfile';

		return <<"CONF" . (ref $params{conf} ? $params{conf}->(@_) : $params{conf} // '');
max_connections = 60
ssl = on
ssl_cert_file = '$directory/server.crt'
ssl_key_file = '$directory/server.key'
store.peer_options = '$login sslmode=verify-full sslrootcert=$directory/ca.crt'
store.etcd_client_ca = '$directory/ca.crt'
store.etcd_role = 'endpoint'
CONF
	};
	my $node = StoreCluster->server($name, %params, conf => $conf);

	$node->safe_psql('postgres', <<'SQL');
CREATE EXTENSION store;
ALTER ROLE peer NOSUPERUSER;
SELECT store.grant_peer('peer');
CREATE ROLE endpoint LOGIN BYPASSRLS;
GRANT USAGE ON SCHEMA store, store_internal TO endpoint;
GRANT SELECT ON store.keys TO endpoint;
GRANT EXECUTE ON FUNCTION store_internal.etcd_calls, store_internal.etcd_changes TO endpoint;
SQL
	push @{ $self->{nodes} }, $node;
	return $node;
}

sub start_endpoint
{
	my ($self, $node) = @_;

	$self->configure($node, "store.etcd_listen = '127.0.0.1:" . $self->etcd_port($node) . "'");
	return;
}

=item $cluster->configure(node, lines), $cluster->sql_everywhere(sql)

Append to postgresql.conf and reload; run SQL on every running member.

=cut

sub configure
{
	my ($self, $node, @lines) = @_;

	$node->append_conf('postgresql.conf', join "\n", @lines);
	$node->reload;
	return;
}

sub sql_everywhere
{
	my ($self, $sql) = @_;

	$_->safe_psql('postgres', $sql) for $self->running;
	return;
}

=item $cluster->add_role(name, access => prefix, ...)

Create a client role on every member, with a certificate and these key privileges.

=cut

sub add_role
{
	my ($self, $name, %prefixes) = @_;

	$self->certify($name);
	$self->sql_everywhere(
		join ';',
		"CREATE ROLE $name LOGIN PASSWORD 'secret' ROLE endpoint",
		map { "SELECT store.grant_keys('$name', '$_', '$prefixes{$_}')" } sort keys %prefixes);
	return;
}

=item $cluster->certify(name, %options), $cluster->file(name)

Write NAME.key and NAME.crt, valid for 127.0.0.1; return the path of such a file.  Options:
C<issuer> ('ca'; '' for self-signed), C<common_name> (NAME), C<days> (365) and C<is_ca>.

=cut

sub certify
{
	my ($self, $name, %options) = @_;
	my $issuer = $options{issuer} // 'ca';

	run_log(
		[
			qw(openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1),
			-days => $options{days} // 365,
			-subj => '/CN=' . ($options{common_name} // $name),
			-addext => 'subjectAltName=IP:127.0.0.1',
			-addext => 'basicConstraints=critical,CA:' . ($options{is_ca} ? 'TRUE' : 'FALSE'),
			-keyout => $self->file("$name.key"),
			-out => $self->file("$name.crt"),
			$issuer ? (-CA => $self->file("$issuer.crt"), -CAkey => $self->file("$issuer.key")) : ()
		]) or croak "could not create certificate $name";
	return;
}

sub file
{
	my ($self, $name) = @_;

	return "$self->{directory}/$name";
}

=item $cluster->etcd_port(node), $cluster->url(node), $cluster->wait_ready(node)

The address of a member's endpoint; wait until its /readyz succeeds.

=cut

sub etcd_port
{
	my ($self, $node) = @_;

	return $self->{ports}{ $node->name } //= PostgreSQL::Test::Cluster::get_free_port();
}

sub url
{
	my ($self, $node) = @_;

	return 'https://127.0.0.1:' . $self->etcd_port($node);
}

sub wait_ready
{
	my ($self, $node) = @_;

	return StoreCluster::poll('the endpoint of ' . $node->name,
		sub { ($self->http($node, '/readyz'))[0] == 200 });
}

# curl and etcdctl spell these options alike.
sub tls_arguments
{
	my ($self, %options) = @_;
	my $name = $options{as} // 'app';

	return ('--cacert', $self->file('ca.crt'),
		$name ? ('--cert', $self->file("$name.crt"), '--key', $self->file("$name.key")) : ());
}

sub curl_command
{
	my ($self, $node, $path, %options) = @_;

	return (
		qw(curl --silent --no-buffer --noproxy * --max-time), $TIMEOUT,
		$self->tls_arguments(%options),
		defined $options{token} ? ('-H', "Authorization: $options{token}") : (),
		@{ $options{curl} // [] }, ($options{url} // $self->url($node)) . $path);
}

=item $cluster->http(node, path, %options)

Return (HTTP status, body); the status is 0 without a response.  Options: C<body> to POST,
C<as>, C<token>, C<url> instead of the node's, and C<curl>, an array of further arguments.

=item $cluster->request(node, method, message, %options)

Send a JSON request such as 'kv/put' and return the decoded response.  An error has C<code>
and C<message>; the message is 'no response' if there was none.

=cut

sub http
{
	my ($self, $node, $path, %options) = @_;
	my @command = ($self->curl_command($node, $path, %options), '-w', '%{http_code}');

	push @command, '--data-binary', '@-' if defined $options{body};
	IPC::Run::run(\@command, '<', \($options{body} // ''), '>', \my $output);
	my $status = substr $output, -3, 3, '';
	return ($status + 0, $output);
}

sub request
{
	my ($self, $node, $method, $message, %options) = @_;
	my (undef, $body) =
	  $self->http($node, "/v3/$method", %options, body => encode_json($message // {}));

	return eval { decode_json($body) } // { message => 'no response' };
}

=item $cluster->stream(node, method, message, %options), $cluster->await(stream, pattern)

Start a JSON request, such as 'watch', in the background; wait until C<< $stream->{output} >>
matches (true) or the request ends without a match (false).  C<< $stream->{run}->kill_kill >>
cancels the request.  The message is a hash or JSON text.

=cut

sub stream
{
	my ($self, $node, $method, $message, %options) = @_;
	my $body = ref $message ? encode_json($message) : $message;
	my @command = ($self->curl_command($node, "/v3/$method", %options), -d => $body);
	my $stream = { output => '' };

	$stream->{run} = IPC::Run::start(\@command, '<', \undef, '>', \$stream->{output});
	return $stream;
}

sub await
{
	my ($self, $stream, $pattern) = @_;

	$stream->{run}->pump while $stream->{output} !~ $pattern && $stream->{run}->pumpable;
	return scalar($stream->{output} =~ $pattern);
}

=item $cluster->etcdctl(node, arguments, %options)

Run etcdctl and return its output, followed by its error output.  Options: C<as>, C<stdin>.

=back

=cut

sub etcdctl
{
	my ($self, $node, $arguments, %options) = @_;
	my @command = (
		Borrowed::program('etcdctl'), '--endpoints=' . $self->url($node),
		"--dial-timeout=${TIMEOUT}s", "--command-timeout=${TIMEOUT}s",
		$self->tls_arguments(%options), @$arguments);

	IPC::Run::run(\@command, '<', \($options{stdin} // ''), '>', \my $output, '2>', \my $errors);
	return $output . $errors;
}

1;
