# An API mirror of a simulated API server that is restored, compacted, tampered with or replaced.
# MIRROR_ROUNDS=n runs the seeded faults longer.  STORE_TESTS selects classes or tests.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Storectl qw(capture fails);
use Test::More;

my $top = $ENV{TESTDIR};
my $node = StoreCluster->server('node');
$node->safe_psql('postgres', 'CREATE EXTENSION store; SELECT store.barrier()');
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);
local $ENV{PYTHONPATH} = "$top/contrib/storectl";
seed();

for my $group (split ' ', $ENV{STORE_TESTS} // 'Guards Faults')
{
	my ($status, undef, $err) =
	  capture('/usr/bin/python3', '-B', "$top/test/storectl/test_api_mirror.py", '-f', $group);
	is($status, 0, join ' ', $group, $err =~ /^(?:FAIL|ERROR): (\w+)/mg)
	  or diag($err);
}

fails([qw(mirror --kubeconfig missing)], 2, qr/requires an --origin/, 'no default origin');
fails([qw(mirror --kubeconfig missing --origin /a --prefix /b)],
	2, qr/--prefix does not apply/, 'an option for etcd');

done_testing();
