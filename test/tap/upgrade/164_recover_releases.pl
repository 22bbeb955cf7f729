# storectl recover during an upgrade: with the previous library, and with only its SQL objects.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my $CONTENTS = q{SELECT store.barrier() \gset
	SELECT count(*), (SELECT count(*) FROM store.leases) FROM store.resources};

sub put
{
	my ($node, $name) = @_;

	return $node->safe_psql('postgres',
		'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')');
}

# Return the two survivors of four members.  The second lacks an object and a lease.
sub survivors
{
	my ($release, $library) = @_;
	my %params = (steady => 1, install_path => Releases::installation($release));
	my @nodes =
	  map { StoreCluster->server($_, %params, conf => "store.node_name = '$_'\nfsync = off") }
	  map { "$library-$release-$_" =~ tr/.//dr } qw(a b c d);
	my ($ahead, $behind, @lost) = @nodes;

	$_->safe_psql('postgres', 'CREATE EXTENSION store') for @nodes;
	StoreCluster->join_node($_, $ahead) for $behind, @lost;
	put($behind, 'common');
	$behind->stop;
	put($ahead, 'missed');
	$ahead->safe_psql('postgres',
		q{SELECT store_internal.etcd_call('Lease/LeaseGrant', '\x08901c1001')});
	$_->stop('immediate') for @lost;
	$ahead->restart;
	$behind->start;
	Installation::change($_, undef) for $library eq 'new' ? ($ahead, $behind) : ();
	return ($ahead, $behind);
}

my $release = Releases::previous();
for my $library (qw(old new))
{
	my ($ahead, $behind) = survivors($release, $library);
	my $case = "$release, $library library";
	my $passfile = $behind->basedir . '/passfile';
	my @recover = (
		'recover', '--timeout', $PostgreSQL::Test::Utils::timeout_default, '--dsn',
		StoreCluster->address($behind) . " user=peer passfile=$passfile");

	my $out = succeeds([ @recover, '--dry-run' ], "$case: dry run");
	like($out, qr/-a loses nothing/, 'one member has all writes');
	like($out, qr/-b loses 2 acknowledged.*\n +etcd lease.*\n.*missed/, 'the other lacks two');
	fails([ @recover, '--yes' ], 4, qr/founding a new cluster on ".*-a"/, "$case: recovery");
	put($behind, 'later');
	is($_->safe_psql('postgres', $CONTENTS), '3|1', 'nothing is lost') for $ahead, $behind;
	$_->stop('immediate') for $ahead, $behind;
}

done_testing();
