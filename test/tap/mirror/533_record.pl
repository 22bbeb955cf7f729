# storectl record: its local store, its process, and users with little access.

use strict;
use warnings;

use Recorded;
use Test::More;

local $ENV{OTHER_KUBECONFIG} = Recorded::start_cluster('/other')->kubeconfig;
Recorded::run(Recorded::start_cluster('/registry'), 'test_record.py', 'Recording');

done_testing();
