# storectl's Kubernetes client: parsers and credentials.  FUZZ_ROUNDS=n runs the properties longer.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};
local $ENV{PYTHONPATH} = "$top/contrib/storectl";
local $ENV{STORE_SEED} = $ENV{STORE_SEED} // int(rand(1_000_000));

my ($status, undef, $err) = capture('/usr/bin/python3', '-B', "$top/test/storectl/test_kube.py");
is($status, 0, join ' ', 'test_kube.py', $err =~ /^(?:FAIL|ERROR): (\w+)/mg)
  or diag("STORE_SEED=$ENV{STORE_SEED}\n$err");

done_testing();
