# What storectl undo refuses, keeps and repeats.

use strict;
use warnings;

use Recorded;
use Test::More;

local $ENV{OTHER_KUBECONFIG} = Recorded::start_cluster('/other')->kubeconfig;
Recorded::run(Recorded::start_cluster('/registry'), 'test_undo_change.py', qw(Fields Resources));

done_testing();
