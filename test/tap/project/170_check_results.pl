# scripts/check counts and names every failed or skipped test file.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my %TESTS = (
	passes => 'ok(1); ok(1); done_testing',
	fails => 'ok(0); ok(0); done_testing',
	traces => 'ok(0); diag("frame\n" x 40, "ValueError: empty"); done_testing',
	dies => 'ok(1); die "no quorum"',
	bails_out => 'BAIL_OUT("no server")',
	exits_badly => 'ok(1); done_testing; exit 3',
	skips_all => 'plan skip_all => "no tool"',
	skips_one => 'ok(1); SKIP: { skip("no client", 1) } done_testing');

my $directory = PostgreSQL::Test::Utils::tempdir;
append_to_file("$directory/$_.pl", "use Test::More; $TESTS{$_};") for keys %TESTS;

# Run a command as a part; return the output followed by the exit status.
sub check
{
	my ($ci, @command) = @_;
	my $script = '. scripts/lib.sh; . scripts/results.sh; part Title "$@"; sum_up; echo exit $?';

	local @ENV{qw(WORKSHOP TESTDATADIR CI PARTS)} = ($directory, $directory, $ci, '');
	unlink "$directory/results";
	IPC::Run::run([ 'bash', '-c', $script, '-', @command ], '>&', \my $output);
	return $output;
}

sub prove
{
	my ($ci, @names) = @_;

	return check($ci, 'scripts/prove-each', map { "$directory/$_.pl" } @names);
}

like(prove('true', 'passes'), qr/^2 passed, 0 failed, 0 skipped\nexit 0$/m, 'a passing run');

my $output = prove('', qw(bails_out dies exits_badly fails passes));
like($output, qr/^4 passed, 5 failed, 0 skipped\nexit 1$/m, 'each failure is counted');
like($output, qr/^not ok - $_\.pl/m, "$_ is named") for qw(bails_out dies exits_badly fails);
like($output, qr/^not ok - dies\.pl did not finish: no quorum/m, 'with the cause of its death');
like(prove('', 'traces'), qr/^not ok - traces\.pl.*ValueError: empty/ms, 'or its last error');

$output = prove('', qw(skips_all skips_one));
like($output, qr/^1 passed, 0 failed, 2 skipped\nexit 0$/m, 'skips do not count as passed');
like($output, qr/skips_all\.pl.*no tool/, 'a skipped file is named with its reason');
like($output, qr/skips_one\.pl.*no client/, 'so is a skipped test');
like(prove('true', 'skips_one'), qr/^exit 1$/m, 'a skip fails the run in CI');

like(check('', 'true'), qr/no test was run.*^exit 1$/ms, 'a part without tests fails');
like(check('', 'sh', '-c', 'echo ok; exit 2'), qr/^1 passed, 1 failed/m, 'so does one that aborts');

done_testing();
