# The SQL tests of the releases before the latest one pass with the current build.

use strict;
use warnings;

use ReleasedSql qw(check_release);
use Releases;
use Test::More;

my @releases = Releases::in_depth();

check_release($_) for @releases[ 0 .. $#releases - 1 ];

done_testing();
