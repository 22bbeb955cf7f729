# scripts/release-check, with stand-in suites in a repository of its own.  It needs no server.

use strict;
use warnings;

use Carp;
use File::Temp qw(tempdir);
use IPC::Run;
use POSIX qw(mkfifo);
use Test::More;

my $top = $ENV{TESTDIR};
my $home = tempdir(CLEANUP => 1);
my $repository = "$home/repository";

local @ENV{qw(HOME STORE_CACHE TMPDIR)} = ($home, "$home/cache", "$home/tmp");
mkfifo("$home/pid", 0600) or croak "could not create a pipe: $!";

sub capture
{
	my (@command) = @_;

	IPC::Run::run(\@command, '<', \undef, '>&', \my $output);
	return $output . 'exit ' . ($? >> 8);
}

sub shell
{
	my ($script, @arguments) = @_;
	my $output = capture('bash', '-ec', "cd '$repository'; $script", '-', @arguments);

	$output =~ s/exit 0\z// or croak "$script: $output";
	return $output;
}

sub commit
{
	return shell('git add -A; git -c user.name=test -c user.email=test@localhost commit -q '
		  . '--allow-empty -m test');
}

# Commit these suites, each given as "name=Suite(...)" in Python.
sub define
{
	my (@suites) = @_;

	shell('printf %s "$1" >test/release/suites.py; : >~/ran', <<"PYTHON");
from counting import count_prove, count_tap, count_unittest
from running import Suite
def good(name, first=":"):
    return Suite(f"echo {name} >>~/ran; {first}; echo 2 passed, 0 failed")
SUITES = dict(@{[ join ', ', @suites ]})
PYTHON
	return commit();
}

# Return the output with "|" between the table's columns, followed by the exit status.
sub check
{
	my (@arguments) = @_;

	return capture("$repository/scripts/release-check", @arguments) =~ s/(?<=\S)  +/|/gr;
}

# Return the suites that have started since the last call.
sub ran
{
	return shell('xargs <~/ran; : >~/ran') =~ s/\n//r;
}

sub daemon_pid
{
	return shell('cat ~/pid') =~ s/\n//r;
}

mkdir "$home/$_" for qw(repository tmp);
shell('git init -q; printf "%s\n" ignored build >.gitignore');
shell('tar -c -C "$1" "${@:2}" | tar -x', $top,
	qw(.python-version scripts test/release test/operator/processes.py));

# All suites, and named ones.
define('a=good("a")', 'b=good("b")');
my $output = check();
like($output, qr/^a\|passed\|2\|0\|0\|\d+\.\d\|\d+$/m, 'a suite has a row in the table');
like($output, qr/^2 of 2 suites passed\.\nexit 0/m, 'the run passes if all suites do');
is(ran(), 'a b', 'each suite ran once');
is(shell('ls ~/tmp'), '', 'suites that pass leave no files');
is(shell('cat build/release-check/a.log'), "2 passed, 0 failed\n", 'apart from their log');
like(check('b') . ran(), qr/^1 of 1 suites passed\.\nexit 0b\z/m, 'a suite runs alone');
like(check('a', 'c') . ran(), qr/\Arelease-check: no suite "c".*^exit 1\z/ms, 'an unknown name');
like(check('--list') . ran(), qr/^b\techo b.*^exit 0\z/ms, '--list runs nothing');

for my $change ('touch new', 'echo >>.gitignore', 'touch new; git add new')
{
	shell("rm -f new; git checkout -q .; $change");
	like(check(), qr/\Arelease-check: commit or remove.*^exit 1/ms, "refused after: $change");
}

define(q{a=Suite('test ! -e ignored -a -z "$PROVE_TESTS" && touch own && echo ok', count_tap)});
shell('touch ignored');
{
	local $ENV{PROVE_TESTS} = 'one.pl';
	like(check(), qr/^exit 0/m, 'a suite is isolated from the checkout and its variables');
}
is(shell('git status --porcelain'), '', 'and does not change the checkout');

# Verdicts: the command of a suite, and the verdict with the passed, failed and skipped tests.
my %TAP = (
	passes => 'ok(1); ok(1); done_testing',
	fails => 'ok(1); ok(0); done_testing',
	skips_all => 'plan skip_all => "no tool"',
	skips_one => 'ok(1); SKIP: { skip("no client", 1) } done_testing');
shell('echo "use Test::More; $2" >"$1.pl"', $_, $TAP{$_}) for keys %TAP;
my %VERDICTS = (
	silent => [ '"true"', 'TOO FEW TESTS|0|0|0' ],
	empty => [ '"echo 0 passed, 0 failed"', 'TOO FEW TESTS|0|0|0' ],
	short => [ '"echo 2 passed, 0 failed", min_tests=3', 'TOO FEW TESTS|2|0|0' ],
	no_tool => [ '"echo 2 passed, 0 failed; ./missing"', 'FAILED|2|0|0' ],
	killed => [ '"echo 2 passed, 0 failed; kill -9 $$"', 'FAILED|2|0|0' ],
	lying => [ '"echo 9 passed, 0 failed; echo 2 passed, 1 failed"', 'FAILED|2|1|0' ],
	skipping => [ '"echo 2 passed, 0 failed, 1 skipped"', 'SKIPPED TESTS|2|0|1' ],
	untried => [ '"echo 2 caught, 0 missed, 1 not tried"', 'SKIPPED TESTS|2|0|1' ],
	tap_fails => [ '"echo ok; echo not ok", count_tap', 'FAILED|1|1|0' ],
	tap_skips => [ q{"echo ok; echo 'ok - a # SKIP b'", count_tap}, 'SKIPPED TESTS|1|0|1' ],
	prove_passes => [ '"prove passes.pl", count_prove', 'passed|2|0|0' ],
	prove_fails => [ '"prove -v passes.pl fails.pl", count_prove', 'FAILED|3|1|0' ],
	prove_nothing => [ '"prove skips_all.pl", count_prove', 'SKIPPED TESTS|0|0|1' ],
	prove_skips =>
	  [ '"prove -v skips_all.pl skips_one.pl", count_prove', 'SKIPPED TESTS|1|0|2' ],
	python_passes => [ q{"echo '# Ran 2 tests in 1s'", count_unittest}, 'passed|2|0|0' ],
	python_empty => [ q{"echo Ran 0 tests in 0s; echo OK", count_unittest}, 'TOO FEW TESTS|0|0|0' ],
	python_skips => [
		q{"echo Ran 2 tests in 1s; echo 'OK (skipped=1)'", count_unittest}, 'SKIPPED TESTS|1|0|1'
	],
	hangs => [
		q{"trap 'exit 0' TERM; echo 2 passed, 0 failed; tail -f /dev/null", limit_minutes=0.01},
		'TIMED OUT|'
	]);
define(map { "$_=Suite($VERDICTS{$_}[0])" } sort keys %VERDICTS);
$output = check();
like($output, qr/^$_\|\Q$VERDICTS{$_}[1]/m, "verdict: $_") for sort keys %VERDICTS;
like(check($_), qr/^exit 1/m, "the run fails for: $_") for qw(lying skipping empty);

my $needs = '. scripts/lib.sh; . scripts/prerequisites.sh; cannot_run no tool';
define(qq{a=good("a", "$needs")}, 'b=Suite("echo not ok; exit 77", count_tap)');
like(check('a'), qr/not run: Cannot run: no tool.*^a\|not run\|.*^exit 1/ms,
	'a suite without its prerequisite is not run, and fails the run');
like(check('b'), qr/^b\|FAILED\|/m, 'a missing prerequisite does not hide a failed test');

define('a=good("$SEED", "exit 1")', 'b=good("b")');
{
	local $ENV{SEED} = '';
	$output = check();
}
my ($seed) = $output =~ /^a\|FAILED\|.*\|(\d+)$/m;
my ($files) = $output =~ /its files are in (\S+)/;
is(ran(), "$seed b", 'the table has the seed, and the run continues after a failure');
like($output, qr/SUITES='a'\nexit 1/, 'it ends with the command that repeats the failure');
is(shell('ls "$1"', $files), "src\ntmp\n", 'whose files are kept');
{
	local $ENV{SEED} = 7;
	check('a');
	is(ran(), 7, 'SEED repeats a run');
}

# The second suite starts a daemon, as pg_ctl does, and hangs.
my $daemon = q{setsid -f sh -c 'echo $$ >~/pid; exec tail -f /dev/null'};
for my $signal (qw(INT TERM KILL))
{
	define('a=good("a")', qq{b=good("b", "$daemon; tail -f /dev/null")}, 'c=good("c")');
	shell('rm -rf ~/tmp/*');
	my $run = IPC::Run::start(["$repository/scripts/release-check"], '>&', \my $printed);
	my $pid = daemon_pid();

	# The output ends only when the process that cleans up has exited too.
	$run->signal($signal);
	$run->finish;
	isnt($run->full_result(0), 0, "$signal: the run fails");
	like($printed, qr/SUITES='b c'/, "$signal: it says how to continue") if $signal ne 'KILL';
	is(kill('KILL', $pid), 0, "$signal: the daemon has ended");
	is(shell('ls ~/tmp'), '', "$signal: its files are removed");
}

define(qq{a=good("a", "$daemon; cat ~/pid >~/leaked")});
check();
is(kill('KILL', shell('cat ~/leaked') + 0), 0, 'no daemon outlives a suite that passes');

done_testing();
