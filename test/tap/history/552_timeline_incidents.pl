# The timeline of ten incidents in a real cluster.

use strict;
use warnings;

use Recorded;
use Test::More;

Recorded::run(Recorded::start_cluster('/registry'), 'test_incidents.py', qw(Quiet Incidents));

done_testing();
