# The SQL tests of the latest release pass with the current build.

use strict;
use warnings;

use ReleasedSql qw(check_release);
use Releases;
use Test::More;

check_release((Releases::in_depth())[-1]);

done_testing();
