# Properties and fuzzing of storectl's reader and writer of etcd's snapshot files.

use strict;
use warnings;

use MirrorSuite qw(run_python);
use Seed qw(seed);
use Test::More;

local $ENV{SEED} = seed();
run_python('storectl/test_etcd_format.py');

done_testing();
