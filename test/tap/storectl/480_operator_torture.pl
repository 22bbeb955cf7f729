# A short sequence of "make operator-torture", and the tests of its rules; see test/operator.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};
my @python = ('/usr/bin/python3', '-B');

my ($status, $out, $err) = capture(@python, "$top/test/operator/test_checks.py");
is($status, 0, 'each rule rejects what breaks it') or diag($err);

# Some builds of PostgreSQL, such as those of conda-forge, have no translations.
my $build = (capture(qw(pg_config --configure)))[1];
my @language = $build =~ /--enable-nls/ ? qw(--language de_DE) : ();

($status, $out, $err) = capture(
	@python, "$top/test/operator/main.py",
	'--preload' => "$top/build/operator_preload.so",
	'--artifacts' => "$PostgreSQL::Test::Utils::log_path/operator",
	@language,
	qw(--seed 1 --episodes grow wipe_first));
is($status, 0, 'a cluster grows, and its first member is wiped') or diag("$out$err");

done_testing();
