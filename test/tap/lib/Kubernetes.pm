
=pod

=head1 NAME

Kubernetes - a real kube-apiserver and controller manager on an EtcdCluster

=head1 SYNOPSIS

  my $kubernetes = Kubernetes->new($cluster, prefix => '/source');
  $kubernetes->start_controllers;
  $kubernetes->kubectl(qw(create -f -), \$yaml);
  storectl('undelete', 'namespace/shop', '--kubeconfig', $kubernetes->kubeconfig);

=head1 DESCRIPTION

The programs must be on the PATH.  They log to the test's log directory, and end with the test.

=over

=cut

package Kubernetes;

use strict;
use warnings;

use Carp;
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture);

my @instances;

END
{
	local $? = 0;
	for my $self (@instances)
	{
		$self->stop($_) for keys %{ $self->{programs} };
	}
}

=item Kubernetes->new(cluster, %params)

Start an API server with RBAC.  C<prefix> is its etcd prefix (/registry), and C<flags> an array
of further arguments.  C<as> names its etcd certificate (app), and C<urls> other endpoints than the
cluster's.  The users C<admin> and C<nobody>, who has no role, have static tokens.

With C<urls> and C<files>, the cluster may be undefined.  C<files> is a directory with ca.crt, and
with a .crt and a .key file each for C<server> and for the name in C<as>.

=cut

sub new
{
	my ($class, $cluster, %params) = @_;
	my $self = bless {
		cluster => $cluster,
		prefix => $params{prefix} // '/registry',
		as => $params{as} // 'app',
		urls => $params{urls},
		files => $params{files} // $cluster->file('.'),
		directory => PostgreSQL::Test::Utils::tempdir(),
		port => PostgreSQL::Test::Cluster::get_free_port(),
		programs => {},
	}, $class;

	push @instances, $self;
	append_to_file("$self->{directory}/tokens",
		"admin-token,admin,1,system:masters\nnobody-token,nobody,2\n");
	$self->write_kubeconfig($_, "{token: $_-token}") for qw(admin nobody);
	$self->start_api(@{ $params{flags} // [] });
	return $self;
}

=item $kubernetes->write_kubeconfig(name, user), $kubernetes->kubeconfig(name)

Write a kubeconfig whose C<user> field is this YAML text; return its path (of C<admin>).

=cut

sub write_kubeconfig
{
	my ($self, $name, $user) = @_;
	my $ca = "$self->{files}/ca.crt";

	unlink $self->kubeconfig($name);
	append_to_file($self->kubeconfig($name), <<"YAML");
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
users: [{name: test, user: $user}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:$self->{port}",
  certificate-authority: $ca}}]
YAML
	return $self->kubeconfig($name);
}

sub kubeconfig
{
	my ($self, $name) = @_;

	return "$self->{directory}/" . ($name // 'admin') . '.kubeconfig';
}

sub start
{
	my ($self, @command) = @_;
	my $log = "$PostgreSQL::Test::Utils::log_path/$command[0]-$self->{port}.log";

	$self->{programs}{ $command[0] } =
	  IPC::Run::start(\@command, '<', '/dev/null', '>>', $log, '2>&1');
	return $self->{programs}{ $command[0] };
}

=item $kubernetes->start_api(flags), $kubernetes->start_controllers(flags), $kubernetes->stop(name)

Start kube-apiserver and wait until it is ready; start kube-controller-manager; kill either.

=cut

sub start_api
{
	my ($self, @flags) = @_;
	my $cluster = $self->{cluster};
	my $files = $self->{files};
	my $urls = $self->{urls} // [ map { $cluster->url($_) } $cluster->nodes ];
	my $process = $self->start(
		'kube-apiserver', '--etcd-servers=' . join(',', @$urls),
		"--etcd-cafile=$files/ca.crt", "--etcd-certfile=$files/$self->{as}.crt",
		"--etcd-keyfile=$files/$self->{as}.key", "--etcd-prefix=$self->{prefix}",
		"--tls-cert-file=$files/server.crt", "--tls-private-key-file=$files/server.key",
		"--secure-port=$self->{port}", "--token-auth-file=$self->{directory}/tokens",
		"--service-account-key-file=$files/server.crt",
		"--service-account-signing-key-file=$files/server.key",
		qw(--bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none
		  --service-account-issuer=test --service-cluster-ip-range=10.96.0.0/16
		  --authorization-mode=RBAC), @flags);
	my @probe = $self->curl_command('/readyz', qw(--fail --max-time 5));

	return StoreCluster::poll('kube-apiserver', sub {
		croak 'kube-apiserver exited; see its log' unless $process->pumpable;
		return IPC::Run::run(\@probe, '>', \my $output);
	});
}

sub start_controllers
{
	my ($self, @flags) = @_;

	$self->start('kube-controller-manager', '--kubeconfig=' . $self->kubeconfig,
		qw(--secure-port=0 --leader-elect=false --kube-api-qps=200 --kube-api-burst=400), @flags);
	return;
}

sub stop
{
	my ($self, $name) = @_;
	my $process = delete $self->{programs}{$name};

	$process->signal('KILL');
	$process->finish;
	return;
}

=item $kubernetes->curl_command(path, arguments)

Return a command that sends a request as C<admin>.  It costs far less than kubectl.

=cut

sub curl_command
{
	my ($self, $path, @arguments) = @_;

	return (
		qw(curl --silent --no-buffer --noproxy * --oauth2-bearer admin-token --cacert),
		"$self->{files}/ca.crt", @arguments, "https://127.0.0.1:$self->{port}$path");
}

=item $kubernetes->await_kind(plural.group)

Wait until a new custom kind can be used.  C<kubectl wait> fails on a definition that has no
conditions yet, and does not wait for discovery.

=cut

sub await_kind
{
	my ($self, $name) = @_;

	return StoreCluster::poll($name, sub { ($self->try_kubectl('get', $name))[0] == 0 });
}

=item $kubernetes->try_kubectl(arguments), $kubernetes->kubectl(arguments), $kubernetes->get(...)

Run kubectl as C<admin>; a reference at the end is its input.  Return (status, output, errors);
return the output, or die; return the decoded output of C<kubectl get -o json>.

=back

=cut

sub try_kubectl
{
	my ($self, @arguments) = @_;

	return capture('kubectl', '--kubeconfig=' . $self->kubeconfig,
		"--cache-dir=$self->{directory}/cache", @arguments);
}

sub kubectl
{
	my ($self, @arguments) = @_;
	my ($status, $out, $err) = $self->try_kubectl(@arguments);

	croak "kubectl @arguments: $err" if $status;
	return $out;
}

sub get
{
	my ($self, @arguments) = @_;

	return decode_json($self->kubectl('get', '-ojson', @arguments));
}

1;
