# A cutover keeps versions and revisions, and a second one never succeeds with stale data.

use strict;
use warnings;

use MirrorSuite qw(run_suite);
use Test::More;

run_suite('migration.py');

done_testing();
