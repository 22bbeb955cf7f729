# A mirror repairs its copy when its source is restored, compacted or tampered with.

use strict;
use warnings;

use MirrorSuite qw(run_suite);
use Seed qw(seed);
use Test::More;

seed();
run_suite('faults.py');

done_testing();
