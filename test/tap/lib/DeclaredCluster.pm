# Three servers with the same store.initial_cluster and a least-privilege peer role.  They
# use verified TLS, or else a Network, whose proxy has to read the startup packets.

package DeclaredCluster;

use strict;
use warnings;

use parent qw(EtcdCluster);

use File::Path qw(remove_tree);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;

# The nodes are stopped and empty when this returns.  Parameters: network, conf.
sub new
{
	my ($class, %params) = @_;
	my $self = bless { nodes => [], directory => PostgreSQL::Test::Utils::tempdir() }, $class;
	my @entries;

	$self->certify('ca', issuer => '', is_ca => 1);
	$self->certify('server');
	for my $name (qw(a b c))
	{
		# The ports are not known yet; until then the node waits for nobody.
		my $unused = PostgreSQL::Test::Cluster::get_free_port();
		my $node = $self->add_server($name,
			conf => "store.node_name = '$name'\nstore.initial_cluster = 'x=127.0.0.1:$unused'\n");
		my $port = $node->port;

		if ($params{network})
		{
			my $passfile = $node->basedir . '/passfile';

			($port) = $params{network}->settings($node) =~ /port=(\d+)/;
			$node->append_conf('postgresql.conf',
				"store.peer_options = 'user=peer sslmode=disable passfile=$passfile'");
		}
		push @entries, "$name=127.0.0.1:$port";
	}
	$self->add_role('app', write => '');
	$self->{list} = join ', ', @entries;
	for my $node ($self->nodes)
	{
		$node->stop;
		$node->append_conf('postgresql.conf',
			"store.initial_cluster = '$self->{list}'\n" . ($params{conf} // ''));
		system_or_bail('cp', '-RPp', $node->data_dir, $node->basedir . '/empty');
	}
	return $self;
}

# Stop a node and replace its data directory with an empty one.
sub wipe
{
	my ($self, $node) = @_;

	$node->stop('immediate');
	remove_tree($node->data_dir);
	system_or_bail('cp', '-RPp', $node->basedir . '/empty', $node->data_dir);
	return;
}

1;
