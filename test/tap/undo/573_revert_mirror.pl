# storectl revert and undelete, from a mirror that is late, stopped or has gaps.

use strict;
use warnings;

use StoreCluster;
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};
my $node = StoreCluster->server('node', conf => 'fsync = off');
$node->safe_psql('postgres', 'CREATE EXTENSION store; SELECT store.barrier()');
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);
local $ENV{PYTHONPATH} = "$top/contrib/storectl";

for my $class (qw(Revert Undelete))
{
	my ($status, undef, $err) =
	  capture('/usr/bin/python3', '-B', "$top/test/storectl/test_revert_mirror.py", $class);

	is($status, 0, join ' ', $class, $err =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($err);
}

done_testing();
