# The server refuses other clients' writes to a mirrored prefix.

use strict;
use warnings;

use MirrorSuite qw(run_suite);
use Test::More;

run_suite('refusal.py');

done_testing();
