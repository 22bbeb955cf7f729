# Random requests to an etcd and to the store's endpoint, whose answers must be equal:
# "make etcd-compare".  The work is done by test/etcd/compare and gateway.py; this starts the
# servers.  The store is new, then restored from a snapshot of the etcd, and then migrated from it.
#
# ETCD: the program etcd, one on the PATH by default.  COMPARE_REQUESTS (100000), SEED.

use strict;
use warnings;

use IPC::Run;
use MirrorSuite qw(start_store);
use Python qw(run_python);
use PostgreSQL::Test::Utils;
use RealEtcd;
use Seed qw(seed);
use Storectl qw(succeeds);
use Test::More;

my $seed = seed();
my $file = PostgreSQL::Test::Utils::tempdir() . '/etcd.db';

sub compare
{
	my (@arguments) = @_;

	s{^http://}{}x for @arguments;
	return IPC::Run::run([ 'build/etcd_compare', '--seed', $seed, @arguments ],
		'<', \undef, '>&', sub { note($_[0]); });
}

# Return an etcd, and a store and its URL, which have the same keys and no history.
sub prepare
{
	my ($origin, $name) = @_;
	my ($etcd, $node, $url) = (RealEtcd->new, start_store($name));
	my @store = ('--yes', '--dsn', $node->connstr('postgres'));

	return ($etcd, $node, $url) if $origin eq 'new';
	ok(compare('--fill', '--etcd', $etcd->url, '--requests', 2000), 'etcd is filled');
	$etcd->etcdctl(qw(snapshot save), $file);
	succeeds([ $origin eq 'restored' ? (qw(snapshot restore), $file)
			: ('mirror', $etcd->url, qw(--prefix= --cutover)), @store ], "the store is $origin");
	MirrorSuite::await_health($url);
	$etcd->restore($file, qw(--bump-revision 1000000000 --mark-compacted));
	return ($etcd, $node, $url);
}

for my $origin (qw(new restored migrated))
{
	my ($etcd, $node, $url) = prepare($origin, "${origin}_gateway");

	for my $endpoint ($etcd->url, $url)
	{
		local $ENV{ENDPOINT} = $endpoint;
		run_python('etcd/gateway.py', qw(AroundTheRevision Clients));
	}
	$_->stop for $etcd, $node;

	($etcd, $node, $url) = prepare($origin, $origin);
	if ($origin eq 'migrated')
	{
		succeeds([ qw(mirror --remove --prefix= --yes --dsn), $node->connstr('postgres') ],
			"the mirror's records are removed");
		$node->safe_psql('postgres', 'SELECT store.compact(store.barrier())');
	}
	ok(compare('--etcd', $etcd->url, '--store', $url,
			'--requests', $ENV{COMPARE_REQUESTS} || 100_000),
		"a $origin store answers like an etcd");
	is($node->safe_psql('postgres', 'SELECT agrees FROM store.verify()'),
		't', 'its keys and history are consistent afterwards');
	$_->stop for $etcd, $node;
}

done_testing();
