# A short sequence of "make operator-torture", and the tests of its rules; see test/operator.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Python qw(run_python);
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};

run_python('operator/test_checks.py');

# Some builds of PostgreSQL, such as those of conda-forge, have no translations.
my $build = (capture(qw(pg_config --configure)))[1];
my @language = $build =~ /--enable-nls/ ? qw(--language de_DE) : ();

my ($status, $out, $err) = capture(
	qw(/usr/bin/python3 -B), "$top/test/operator/main.py",
	'--preload' => "$top/build/operator_preload.so",
	'--artifacts' => "$PostgreSQL::Test::Utils::log_path/operator",
	@language,
	qw(--seed 1 --episodes grow wipe_first));
is($status, 0, 'a cluster grows, and its first member is wiped') or diag("$out$err");

done_testing();
