# storectl's entry point, its global options, and the log of --verbose.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";

my ($status, undef, $err) =
  capture('/usr/bin/python3', '-B', "$ENV{TESTDIR}/test/storectl/test_options.py");
is($status, 0, join ' ', 'test_options.py', $err =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($err);

done_testing();
