# A cutover keeps the order of locks, and a second one never succeeds with stale data.

use strict;
use warnings;

use MirrorSuite qw(run_suite);
use Test::More;

run_suite('migration.py');

done_testing();
