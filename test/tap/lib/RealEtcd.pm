# An etcd of one member on loopback, which ends with the test.  ETCD names the program.

package RealEtcd;

use strict;
use warnings;

use Carp;
use File::Path qw(remove_tree);
use IPC::Run;
use MirrorSuite;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Storectl qw(capture);

my @instances;

END
{
	local $? = $?;
	$_->stop for @instances;
}

sub is_installed { return scalar grep { -x "$_/etcdutl" } split /:/x, $ENV{PATH} }

sub new
{
	my ($class) = @_;
	my ($url, $peer) =
	  map { 'http://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
	my $data = PostgreSQL::Test::Utils::tempdir() . '/etcd';
	my @member = ("--data-dir=$data", "--initial-advertise-peer-urls=$peer",
		"--initial-cluster=default=$peer");
	my $self = bless { url => $url, peer => $peer, data => $data, member => \@member }, $class;

	push @instances, $self;
	return $self->start;
}

sub url { my ($self) = @_; return $self->{url} }

sub start
{
	my ($self) = @_;
	my @flags = (qw(--unsafe-no-fsync --log-level=error --bcrypt-cost=4 --auth-token-ttl=3600),
		"--listen-client-urls=$self->{url}", "--advertise-client-urls=$self->{url}",
		"--listen-peer-urls=$self->{peer}");

	$self->{process} = IPC::Run::start([ $ENV{ETCD} || 'etcd', @{ $self->{member} }, @flags ],
		'<', \undef, '>>', "$PostgreSQL::Test::Utils::log_path/etcd.log", '2>&1');
	MirrorSuite::await_health($self->{url});
	return $self;
}

sub stop
{
	my ($self) = @_;
	my $process = delete $self->{process};

	return $process && $process->kill_kill(grace => 0.1);
}

sub run
{
	my (@command) = @_;
	my ($status, $out, $err) = capture(@command);

	croak "@command: $err" if $status;
	return $out;
}

sub etcdctl { my ($self, @words) = @_; return run('etcdctl', "--endpoints=$self->{url}", @words) }

# Replace the data with that of a snapshot.  The flags are those of "etcdutl snapshot restore".
sub restore
{
	my ($self, $file, @flags) = @_;

	$self->stop;
	remove_tree($self->{data});
	run(qw(etcdutl snapshot restore), $file, @{ $self->{member} }, @flags);
	return $self->start;
}

1;
