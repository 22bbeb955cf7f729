# The parsers of storectl, without a server.  FUZZ_ROUNDS=n runs the properties for longer.

use strict;
use warnings;

use Seed qw(seed);
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};
local $ENV{PYTHONPATH} = "$top/contrib/storectl";
seed();

for my $group (qw(Examples Limits Properties))
{
	my ($status, undef, $err) =
	  capture('/usr/bin/python3', '-B', "$top/test/storectl/test_parsers.py", $group);
	is($status, 0, $group) or diag($err);
}

done_testing();
