# The network between the nodes of a test, as bad as somebody wants it: test/torture/proxy.c.

package Network;

use strict;
use warnings;

use IO::Socket::UNIX;
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;

my $proxy;

# It ends with this process, however that ends.
END
{
	local $?;
	$proxy->kill_kill if $proxy && $proxy->pumpable;
}

sub new
{
	my ($class, $seed) = @_;

	# A socket's path must be short.
	my $control = PostgreSQL::Test::Utils::tempdir_short() . '/proxy';
	$proxy = IPC::Run::start([ 'build/torture_proxy', $control, $seed ], '<', \undef);

	StoreCluster::poll('the proxy', sub { -S $control });
	return bless { control => $control }, $class;
}

# Give the proxy an order; proxy.c lists them.
sub tell
{
	my ($self, $line) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $self->{control})
	  or die "could not reach the proxy: $@";

	print $socket "$line\n";
	$socket->flush;
	my $reply = <$socket>;
	$reply =~ /^ok/ or die "the proxy refuses: $line";
	return;
}

# Return a port that leads to another, for any protocol, with a delay in each direction.
sub delayed_port
{
	my ($self, $target, $delay_ms) = @_;
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	$self->tell("link port$target $port $target $delay_ms");
	return $port;
}

# The settings by which others reach a node through the proxy, which knows it by its
# name, whoever starts it.
sub settings
{
	my ($self, $node) = @_;
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	$self->tell('add ' . $node->name . " $port " . $node->port);
	return "store.node_name = '@{[$node->name]}'\n"
	  . "store.advertise = 'host=127.0.0.1 port=$port dbname=postgres'\n";
}

# Nothing gets to a node any more, nor away from it, until heal().
sub cut_off
{
	my ($self, $node) = @_;

	$self->tell('rule ' . $node->name . ' * cut=1');
	$self->tell('rule * ' . $node->name . ' cut=1');
	return;
}

sub heal
{
	my ($self) = @_;

	$self->tell('heal');
	return;
}

1;
