# The real suites of the release check leave nothing out, and a change repeats the right checks.

use strict;
use warnings;

use IPC::Run;
use Test::More;

local $ENV{PYTHONPATH} = 'test/release:test/operator';
IPC::Run::run([qw(/usr/bin/python3 -B test/release/test_suites.py)], '>&', \my $output);
is($?, 0, join ' ', 'test_suites.py', $output =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($output);

done_testing();
