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

alarm 300;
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
from counting import count_prove, count_tap
from running import Part
def good(name, first=":"):
    return Part(f"echo {name} >>~/ran; {first}; echo 2 passed, 0 failed")
def suites():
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

sub daemon_pid
{
	return shell('cat ~/pid') =~ s/\n//r;
}

mkdir "$home/$_" for qw(repository tmp);
shell('git init -q; echo ignored >.gitignore; tar -c -C "$1" "${@:2}" | tar -x', $top,
	qw(scripts/release-check scripts/lib.sh scripts/tools.sh),
	qw(test/release test/operator/processes.py));

# Named suites, resuming, and the source that results belong to.
define('a=[good("a1"), good("a2")]', 'b=[good("b1")]');
my $output = check('a.2');
like($output, qr{^\|a\|incomplete\|1/2\|2\|0\|0\|}m, 'a suite with a missing part is incomplete');
$output = check('a');
like($output, qr{^\|a\|passed\|2/2\|4\|0\|0\|\d+\.\d\|0\|$}m, 'a suite adds up its parts');
like($output, qr{^\|b\|not run\|0/1\|.*^exit 1}ms, 'a suite that was not named fails the run');
like(check('--table'), qr/^\|b\|not run\|.*^exit 1/ms, '--table runs nothing');
like(check(), qr/^2 of 2 suites passed\.\nexit 0/m, 'the run passes once all suites have');
is(ran(), 'a2 a1 b1', 'each part ran once');
is(shell('ls ~/tmp'), '', 'parts that pass leave no files');
like(check('c'), qr/\Arelease-check: no suite or part "c".*^exit 1/ms, 'an unknown name');

my $first = shell('git rev-parse --short=12 HEAD') =~ s/\n//r;
shell('touch README.md test/new.pl');
commit();
like(check() . ran(), qr/^Some parts ran on the same source in $first\..*^exit 0\z/ms,
	'a change to tests or documentation keeps the results, and names their commit');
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
like(check('--table'), qr/^0 of 2 suites passed\.\nexit 1/m, 'another source has no results');

check('b');
shell('for file in ~/cache/release-check/*/b.1.json; do echo "[[" >"$file"; done');
like(check('b'), qr/\Arelease-check: \S+ is corrupt.*^exit 1/ms, 'a corrupt result is an error');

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

# Verdicts: the output of a part, and the result, parts, passed, failed and skipped tests.
my %TAP = (
	passes => 'ok(1); ok(1); done_testing',
	fails => 'ok(1); ok(0); done_testing',
	skips_all => 'plan skip_all => "no tool"',
	skips_one => 'ok(1); SKIP: { skip("no client", 1) } done_testing');
shell('echo "use Test::More; $2" >"$1.pl"', $_, $TAP{$_}) for keys %TAP;
my %VERDICTS = (
	silent => [ '"true"', 'TOO FEW TESTS|0/1|0|0|0' ],
	empty => [ '"echo 0 passed, 0 failed"', 'TOO FEW TESTS|0/1|0|0|0' ],
	short => [ '"echo 2 passed, 0 failed", min_tests=3', 'TOO FEW TESTS|0/1|2|0|0' ],
	no_tool => [ '"echo 2 passed, 0 failed; ./missing"', 'FAILED|0/1|2|0|0' ],
	killed => [ '"echo 2 passed, 0 failed; kill -9 $$"', 'FAILED|0/1|2|0|0' ],
	lying => [ '"echo 9 passed, 0 failed; echo 2 passed, 1 failed"', 'FAILED|0/1|2|1|0' ],
	skipping => [ '"echo 2 passed, 0 failed, 1 skipped"', 'SKIPPED TESTS|0/1|2|0|1' ],
	untried => [ '"echo 2 caught, 0 missed, 1 not tried"', 'SKIPPED TESTS|0/1|2|0|1' ],
	tap_fails => [ '"echo ok; echo not ok", count_tap', 'FAILED|0/1|1|1|0' ],
	tap_skips => [ q{"echo ok; echo 'ok - a # SKIP b'", count_tap}, 'SKIPPED TESTS|0/1|1|0|1' ],
	prove_passes => [ '"prove passes.pl", count_prove', 'passed|1/1|2|0|0' ],
	prove_fails => [ '"prove -v passes.pl fails.pl", count_prove', 'FAILED|0/1|3|1|0' ],
	prove_nothing => [ '"prove skips_all.pl", count_prove', 'SKIPPED TESTS|0/1|0|0|1' ],
	prove_skips =>
	  [ '"prove -v skips_all.pl skips_one.pl", count_prove', 'SKIPPED TESTS|0/1|1|0|2' ],
	hangs => [
		q{"trap 'exit 0' TERM; echo 2 passed, 0 failed; tail -f /dev/null", limit_minutes=0.01},
		'TIMED OUT|0/1'
	]);
define(map { "$_=[Part($VERDICTS{$_}[0])]" } sort keys %VERDICTS);
$output = check();
like($output, qr/^\|$_\|\Q$VERDICTS{$_}[1]\E\|/m, "verdict: $_") for sort keys %VERDICTS;
like($output, qr/^exit 1/m, 'any of these fails the run');

# Failures stay until they are retried, and then stay visible.
define('a=[good("a1", "test -e ~/fixed || exit"), good("a2")]');
like(check(), qr{^\|a\|FAILED\|1/2\|.*^Did not pass: a\.1\. .*^exit 1}ms, 'one part fails a suite');
is(ran(), 'a1 a2', 'the run continues after a failure');
shell('touch ~/fixed');
like(check() . ran(), qr/^exit 1\z/m, 'a failure is not repeated unasked');
is(shell('ls ~/cache/release-check/*/a.1.files/'), "src\ntmp\n", 'its files are kept');
shell('mkdir ~/precious; ln -sfn ~/precious ~/cache/release-check/*/a.1.files');
like(check('--retry'), qr{^\|a\|passed\|2/2\|4\|0\|0\|\S+\|1\|$}m, 'the table counts retries');
is(ran(), 'a1', 'only the failed part is retried');
ok(-d "$home/precious", 'a link to a foreign directory does not get it removed');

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
	like(check('--table'), qr{^\|a\|incomplete\|1/3\|.*^exit 1}ms, "$signal: no pass is recorded");
	like(check(), qr/^exit 0/m, "$signal: the run resumes");
	is(ran(), 'a1 a2 a2 a3', "$signal: with the interrupted part");
	is(kill('KILL', $pid), 0, "$signal: whose daemon has ended");
	is(shell('ls ~/tmp'), '', "$signal: and whose files are removed");
}

define(qq{a=[good("a1", "$daemon; cat ~/pid >~/leaked")]});
check();
is(kill('KILL', shell('cat ~/leaked') + 0), 0, 'no daemon outlives a part that passes');

# The real suites leave nothing out.
my %commands = capture("$top/scripts/release-check", '--list') =~ /^(\S+)\t(.*)$/mg;

sub words_of
{
	my ($suite, $pattern) = @_;

	return join ' ', sort map { $commands{$_} =~ /$pattern/g } grep { /^$suite\./ } keys %commands;
}

is( words_of('mutants', qr/ (\w+)(?= |$)/),
	join(' ', sort(capture("$top/test/mutants/mutate.pl", 'list') =~ /^(\w+)\t/mg)),
	'each mutant is in one part');
delete local @ENV{qw(MAKEFLAGS MAKELEVEL TAP_SHORT)};
my @long = capture(qw(make -n -C), $top, qw(tap-long MAKE=echo PG_CONFIG=true)) =~ /(\w+\.pl)/g;
my %is_long = map { $_ => 1 } @long;
my @tests = grep { !$is_long{$_} } sort map { /(\w+\.pl)$/ } glob "$top/test/tap/{,*/}*.pl";
is(words_of('postgresql-assert', qr/(\w+\.pl)/), "@tests", 'each cluster test is in one part');
is(words_of("postgresql-$_", qr/(\w+\.pl)/), join(' ', grep { !/^083_/ } @tests),
	"on $_ too, but for pg_repack")
  for 15 .. 18;

done_testing();
