# A few rounds of "make storage-torture"; see test/storage.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};

delete @ENV{qw(PGUSER PGHOST PGPORT)};
my ($status, $out, $err) = capture(
	'/usr/bin/python3', '-B', "$top/test/storage/main.py",
	'--preload' => "$top/build/volatile_disk.so",
	'--artifacts' => "$PostgreSQL::Test::Utils::log_path/storage",
	'--seed' => seed(),
	'--rounds' => 3,
	'--relations' => '^(keys|resources)$',
	'--kinds' => qw(zero power flip));
is($status, 0, 'the cluster survives, and gives no wrong answer') or diag("$out$err");
like($out, qr/lost \s [1-9]\d* \s sectors/x, 'the power cut takes back unflushed writes');

done_testing();
