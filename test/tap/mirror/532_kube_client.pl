# storectl's Kubernetes client: parsers and credentials.  FUZZ_ROUNDS=n runs the properties longer.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};
local $ENV{PYTHONPATH} = "$top/contrib/storectl";
seed();

my ($status, undef, $err) = capture('/usr/bin/python3', '-B', "$top/test/storectl/test_kube.py");
is($status, 0, join ' ', 'test_kube.py', $err =~ /^(?:FAIL|ERROR): (\w+)/mg)
  or diag($err);

done_testing();
