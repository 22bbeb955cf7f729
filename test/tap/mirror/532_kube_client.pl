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

for my $file (qw(test_kube.py test_kubeconfig.py))
{
	my ($status, undef, $err) = capture('/usr/bin/python3', '-B', "$top/test/storectl/$file");

	is($status, 0, join ' ', $file, $err =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($err);
}

done_testing();
