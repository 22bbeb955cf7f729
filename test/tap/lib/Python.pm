# Runs the tests of a Python file with the distribution's interpreter, as one TAP test.
package Python;

use strict;
use warnings;

use Exporter qw(import);
use IPC::Run;
use Test::More;

our @EXPORT_OK = qw(run_python);

# A command that starts the interpreter.
our @WRAPPER;

# Run a file below test/, or some of its classes, up to the first failure.
sub run_python
{
	my ($file, @classes) = @_;
	my $top = $ENV{TESTDIR};

	local $ENV{PYTHONPATH} = join ':', "$top/contrib/storectl", $ENV{PYTHONPATH} || ();
	my $passed =
	  IPC::Run::run([ @WRAPPER, qw(/usr/bin/python3 -B), "$top/test/$file", '-f', @classes ],
		'<', \undef, '>&', \my $report);
	my $name = join ' ', $file, @classes, $report =~ /^(?:FAIL|ERROR):[ ](\w+)/mgx;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($passed && $report =~ /^Ran[ ][1-9]/mx, $name) ? note($report) : diag($report);
	return;
}

1;
