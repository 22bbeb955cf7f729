# scripts/release-check, with stand-in suites in a repository of its own.  It needs no server.

use strict;
use warnings;

use Carp;
use File::Temp qw(tempdir);
use IPC::Run;
use JSON::PP;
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

# Commit a new source with these suites, each given as a name and its parts in Python.
sub define
{
	my (@suites) = @_;

	shell('printf %s "$1" >test/release/suites.py; echo >>source.c; : >~/ran', <<"PYTHON");
from counting import caught_mutants, count_prove, count_tap, count_unittest
from inputs import Inputs
from running import Part
UNRELATED = ("*.md", "test/release/*")
def good(name, first=":", **options):
    return Part(f"echo {name} >>~/ran; {first}; echo 2 passed, 0 failed", **options)
def suites(checkout):
    return dict(@{[ join ', ', @suites ]})
PYTHON
	return commit();
}

# Return the output without the table's padding, followed by the exit status.
sub check
{
	my (@arguments) = @_;

	return capture("$repository/scripts/release-check", @arguments) =~ s/ *\| */|/gr;
}

# Return the parts that have started since the last call.
sub ran
{
	return shell('xargs <~/ran; : >~/ran') =~ s/\n//r;
}

sub last_attempt
{
	my ($part) = @_;

	return decode_json(shell("tail -n 1 ~/cache/release-check/$part.jsonl"));
}

# Commit a change, and return what runs because of it.
sub rerun_after
{
	my ($change) = @_;

	shell($change);
	commit();
	check();
	return ran();
}

sub daemon_pid
{
	return shell('cat ~/pid') =~ s/\n//r;
}

mkdir "$home/$_" for qw(repository tmp);
shell('git init -q; echo ignored >.gitignore');
shell('tar -c --exclude=saved --exclude=fixes.txt -C "$1" "${@:2}" | tar -x', $top,
	qw(.python-version scripts test/release test/operator/processes.py));

# Named suites, resuming, and the source that results belong to.
define('a=[good("a1"), good("a2")]', 'b=[good("b1")]');
my $output = check('a.2');
like($output, qr{^\|a\|incomplete\|1\|0\|1\|}m, 'a suite with a missing part is incomplete');
$output = check('a');
like($output, qr{^\|a\|passed\|2\|0\|0\|\d+\.\d\|0\|$}m, 'a suite adds up its parts');
like($output, qr{^\|b\|not run\|0\|0\|1\|.*^exit 1}ms, 'a suite that was not named fails the run');
like(check('--table'), qr/^\|b\|not run\|.*^exit 1/ms, '--table runs nothing');
like(check(), qr/^2 of 2 suites passed\.\nexit 0/m, 'the run passes once all suites have');
is(ran(), 'a2 a1 b1', 'each part ran once');
is(shell('ls ~/tmp'), '', 'parts that pass leave no files');
like(check('c'), qr/\Arelease-check: no suite or part "c".*^exit 1/ms, 'an unknown name');

my $first = shell('git rev-parse --short=12 HEAD') =~ s/\n//r;
shell('touch README.md');
commit();
like(check() . ran(), qr/^Some results are from $first\..*^exit 0\z/ms,
	'a change to an unrelated file keeps the results, and names their commit');
shell('sed -i s/b1/b2/ test/release/suites.py');
commit();
like(check() . ran(), qr/^exit 0b2\z/m, 'a part whose command has changed runs again');
check('--save');
commit();
shell('rm -r ~/cache');
like(check() . ran(), qr/^2 of 2 suites passed\.\nexit 0\z/m, 'saved results count elsewhere');
check('--save');
is(shell('git status --porcelain'), '', 'and saving there keeps them');
for my $change ('touch new', 'echo >>.gitignore', 'touch new; git add new')
{
	shell("rm -f new; git checkout -q .; $change");
	like(check(), qr/\Arelease-check: commit or remove.*^exit 1/ms, "refused after: $change");
}
commit();
like(check('--table'), qr/\AEvery result depends on .* new .*^0 of 2 suites passed\.\nexit 1/ms,
	'a file that nobody has listed discards all results');
check('--save');
is(shell('ls test/release/saved'), '', 'saving removes results that no longer apply');
commit();

check('b');
shell('echo "[[" >~/cache/release-check/b.1.jsonl');
like(check('b'), qr/^release-check: \S+ is corrupt.*^exit 1/ms, 'a corrupt result is an error');
shell('rm -r ~/cache');

# What a part can see and change.
define(q{a=[Part('test ! -e ignored -a -z "$PROVE_TESTS" && touch new && echo ok', count_tap)]});
shell('touch ignored');
{
	local $ENV{PROVE_TESTS} = 'one.pl';
	like(check(), qr/^exit 0/m, 'a part is isolated from the checkout and its variables');
}
define(qq{a=[good("a", "touch $repository/late")]});
like(check(), qr/commit or remove.*^exit 1/ms, 'an edit during the run fails it');
define(qq{a=[good("a", "cd $repository; git checkout -q HEAD^")]});
like(check(), qr/the checkout has changed.*^exit 1/ms, 'so does a switch to another commit');

# Verdicts: the output of a part, and the verdict with the passed, failed and skipped tests.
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
define(map { "$_=[Part($VERDICTS{$_}[0])]" } sort keys %VERDICTS);
$output = check();
for my $suite (sort keys %VERDICTS)
{
	my ($verdict) = $output =~ /^\|$suite\|([^|]*)/m;
	my @tests = @{ last_attempt("$suite.1")->{tests} }{qw(passed failed skipped)};

	like(join('|', $verdict, @tests), qr/^\Q$VERDICTS{$suite}[1]/, "verdict: $suite");
}
like($output, qr/^exit 1/m, 'any of these fails the run');

# A part that lacks a prerequisite has no result.
my $needs = '. scripts/lib.sh; . scripts/prerequisites.sh; test -e ~/tool || cannot_run no tool';
define(qq{a=[good("a", "$needs")]}, 'b=[Part("echo not ok; exit 77", count_tap)]');
like(check('a'), qr/not run \(Cannot run: no tool\).*^\|a\|not run\|0\|0\|1\|.*^exit 1/ms,
	'a part without its prerequisite is not run, and fails the run');
shell('touch ~/tool');
$output = check();
like($output, qr/^\|a\|passed\|1\|0\|0\|\S+\|0\|$/m, 'the next run tries it again');
like($output, qr/^\|b\|FAILED\|/m, 'a missing prerequisite does not hide a failed test');

# Failures stay until they are retried, and then stay visible.
define('a=[good("a1", "test -e ~/fixed || exit"), good("a2")]');
like(check(), qr{^\|a\|FAILED\|1\|1\|.*^Did not pass: a\.1 .*^exit 1}ms, 'one part fails a suite');
is(ran(), 'a1 a2', 'the run continues after a failure');
shell('touch ~/fixed');
like(check() . ran(), qr/^exit 1\z/m, 'a failure is not repeated unasked');
is(shell('ls ~/cache/release-check/a.1.files/'), "src\ntmp\n", 'its files are kept');
shell('mkdir ~/precious; ln -sfn ~/precious ~/cache/release-check/a.1.files');
like(check('--retry'), qr{^\|a\|passed\|2\|0\|0\|\S+\|1\|$}m, 'the table counts retries');
is(ran(), 'a1', 'only the failed part is retried');
ok(-d "$home/precious", 'a link to a foreign directory does not get it removed');

# Seeds.
define('seeded=[good("$SEED", "test -e fix || exit")]', 'fixed=[good("$SEED", seed=7)]');
$output = check();
my $seed = last_attempt('seeded.1')->{seed};
is(ran(), "$seed 7", 'the seed of a run is recorded');
like($output, qr/^Did not pass: seeded\.1 \(SEED=$seed\)/m, 'a failure names it');
check('--retry');
is(ran(), $seed, 'a retry repeats it');
is(rerun_after('touch fix'), "$seed 7", 'so does the run after a fix');
{
	local $ENV{SEED} = $seed;
	like(rerun_after('echo >>fix'), qr/^(?!$seed )\d+ 7$/, 'after a pass, the seed is fresh');
}

# Parts with several checks.  The file of each check says whether it passes.
shell('echo caught | tee x y z; printf %s "$1" >judge', <<'SH');
echo "$@" >>~/ran
for check; do echo "$check test $(head -n 1 $check) first"; done
echo "$(cat "$@" | grep -c caught) caught, $(cat "$@" | grep -c MISSED) missed"
SH
my $batch = '"sh judge %s", checks={name: Inputs(checkout.files(name)) for name in "xyz"}';
define("batch=[Part($batch)]");
is(rerun_after('echo MISSED >y'), 'x y z', 'checks share a run');
is(rerun_after('echo caught >y'), 'x y z', 'those that failed together are repeated together');
is(rerun_after('echo >>y'), 'y', 'otherwise only a changed check runs');
is(rerun_after('echo caught >y'), '', 'reverting the change brings its result back');
rerun_after('echo >>x; echo skipped >y');
like(check(), qr/^\|batch\|TOO FEW TESTS\|1\|2\|0\|/m, 'each check must count');

define("batch=[Part($batch, passed_checks=caught_mutants)]");
rerun_after('echo MISSED >y');
like(check(), qr/^\|batch\|FAILED\|2\|1\|0\|.*^exit 1/ms, 'a mutant fails alone');
is(rerun_after('echo >>z'), 'z', 'a change to another one runs that');
like(check(), qr/^\|batch\|FAILED\|2\|1\|0\|/m, 'and does not hide the failure');
is(rerun_after('echo caught >y'), 'y', 'the fix repeats only that mutant');
check('--save');
is(shell(q{grep -Eo '"[0-9a-f]{12}"' test/release/saved/* | wc -l}), "3\n", 'only 3 keys stay');

# The second part starts a daemon, as pg_ctl does, and hangs on its first run.
my $daemon = q{setsid -f sh -c 'echo $$ >~/pid; exec tail -f /dev/null'};
for my $signal (qw(INT TERM KILL))
{
	my $hang = "test -e ~/$signal || { touch ~/$signal; $daemon; tail -f /dev/null; }";

	define(qq{a=[good("a1"), good("a2", "$hang"), good("a3")]});
	shell('rm -rf ~/tmp/*');
	my $run = IPC::Run::start(["$repository/scripts/release-check"], '>&', "$home/output");
	my $pid = daemon_pid();

	$run->signal($signal);
	$run->finish;
	like(check('--table'), qr{^\|a\|incomplete\|1\|0\|2.*^exit 1}ms, "$signal: no pass is kept");
	like(check(), qr/^exit 0/m, "$signal: the run resumes");
	is(ran(), 'a1 a2 a2 a3', "$signal: with the interrupted part");
	is(kill('KILL', $pid), 0, "$signal: whose daemon has ended");
	is(shell('ls ~/tmp'), '', "$signal: and whose files are removed");
}

define(qq{a=[good("a1", "$daemon; cat ~/pid >~/leaked")]});
check();
is(kill('KILL', shell('cat ~/leaked') + 0), 0, 'no daemon outlives a part that passes');

# A fix repeats only what its line names.
shell('mkdir -p src; echo 1 >src/a.c; echo 1 >own');
define(map { "$_=[good('$_', checks={'whole': Inputs(checkout.files('src/*', 'own'))})]" } qw(f g));
check();
ran();

sub rerun_after_fix
{
	my ($change, $affected) = @_;

	shell($change);
	commit();
	return rerun_after("echo \$(git rev-parse HEAD) '$affected # why' >>test/release/fixes.txt");
}
is(rerun_after_fix('echo 2 >src/a.c; touch src/new.c', 'f'), 'f', 'a fix repeats what it affects');
is(rerun_after_fix('echo 3 >src/a.c', 'g:wh*'), 'g', 'so does a second one in that file');
like(check(), qr/^The fix \w+ repeats only f$/m, 'the table names the fixes');
is(rerun_after_fix('echo 2 >own', 'f'), 'f g', 'a changed test is repeated all the same');
is(rerun_after('echo 4 >src/a.c'), 'f g', 'and so is everything after an unlisted change');
rerun_after_fix('echo 5 >src/a.c', 'typo');
like(check(), qr/"typo" of \w+ matches no suite or check.*^exit 1/ms, 'a mistyped pattern');

done_testing();
