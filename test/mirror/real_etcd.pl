# The faults of test 541 with a real etcd; see mirror.mk.

use strict;
use warnings;

use MirrorSuite qw(run_suite);
use PostgreSQL::Test::Cluster;
use Seed qw(seed);
use Test::More;

seed();
local $ENV{ETCD_PORTS} = join ' ', map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
run_suite('faults.py', 'Faults');

done_testing();
