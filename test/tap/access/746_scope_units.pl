# The decisions of storectl about grants and recordings, without a server.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";

my ($status, undef, $err) =
  capture('/usr/bin/python3', '-B', "$ENV{TESTDIR}/test/storectl/test_scopes.py");
is($status, 0, join ' ', 'test_scopes.py', $err =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($err);

done_testing();
