# The decisions of storectl recover, without a server.  FUZZ_ROUNDS=n runs the properties longer.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Storectl qw(capture succeeds);
use Test::More;

my $top = $ENV{TESTDIR};
local $ENV{PYTHONPATH} = "$top/contrib/storectl";
my $seed = seed();
local $ENV{CA_DIRECTORY} = PostgreSQL::Test::Utils::tempdir;

succeeds([ 'certs', '-d', $ENV{CA_DIRECTORY}, 'a=127.0.0.1' ], 'a CA to corrupt');
for my $group (qw(Surveys Damage Choice Records Waiting Neighbors Backups Directory Fuzzing))
{
	my ($status, undef, $err) =
	  capture('/usr/bin/python3', '-B', "$top/test/storectl/test_recovery.py", $group);
	is($status, 0, join ' ', $group, $err =~ /^(?:FAIL|ERROR): (\w+)/mg)
	  or diag("SEED=$seed\n$err");
}

done_testing();
