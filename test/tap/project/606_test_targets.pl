# Every test target of the makefiles belongs to CI or to the release check.

use strict;
use warnings;

use IPC::Run;
use Test::More;

local $ENV{PYTHONPATH} = 'test/release:test/operator';
IPC::Run::run([qw(/usr/bin/python3 -B test/release/test_targets.py)], '>&', \my $output);
is($?, 0, join ' ', 'test_targets.py', $output =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($output);

done_testing();
