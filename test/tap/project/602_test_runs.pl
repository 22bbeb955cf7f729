# scripts/check-runs finds every kind of test file that nothing runs.

use strict;
use warnings;

use File::Basename;
use File::Path qw(make_path);
use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $PERL = "use Test::More;\n";
my $WRAPPER = 'test/tap/wrapper.pl';
my $TABLE = 'test/tap/python.txt';
my $PYTHON = join '', map { "class $_(TestCase):\n    def test_it(self): ...\n" } qw(One Two);

# The exit status and the orphans of a tree with these files, in which $WRAPPER is run.
sub orphans
{
	my (%files) = @_;
	my $top = PostgreSQL::Test::Utils::tempdir;

	$files{$WRAPPER} //= $PERL;
	$files{$TABLE} //= '';
	for my $path (keys %files)
	{
		make_path(dirname("$top/$path"));
		append_to_file("$top/$path", $files{$path});
	}
	my ($status, $out) = capture('env', '-C', $top, "$ENV{TESTDIR}/scripts/check-runs", $WRAPPER);
	return join ', ', $status, $out =~ /^ +(.*)/mg;
}

is(orphans('test/tap/lib/Helper.pm' => $PERL), '0', 'a module is no test');
is(orphans($_ => $PERL), "1, $_", "nothing runs $_") for qw(
  test/tap/too/deep/a.pl test/tap/a.t test/long/a.pl test/unit/a_test.c test/fuzz/fuzz_a.c
  test/raft/traces/a.trace sql_tests/a.sql contrib/test_a.py test/client/a_test.go);
is(orphans('test/long/a.pl' => $PERL, 'test/long/long.mk' => "long:\n\tprove test/long/a.pl\n"),
	'0', 'a long run counts');

my @python = ('test/a.py' => $PYTHON);
is(orphans(@python, $WRAPPER => 'run("a.py")'), '0', 'a TAP file runs a Python file');
is(orphans(@python, $WRAPPER => '# run("a.py")'), '1, test/a.py', 'a comment does not');
is(orphans(@python, $WRAPPER => 'run("a.py", "One")'), '1, test/a.py: Two', 'a class is left out');
is(orphans(@python, $TABLE => "t/1_a\n\ta.py One\n\ta.py Two\n"), '0', 'the table runs a file');
is(orphans(@python, $TABLE => "t/1_a\n\ta.py One\n"), '1, test/a.py: Two', 'or only a class');

done_testing();
