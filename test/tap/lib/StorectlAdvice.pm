# Interrupts storectl, and reads what "storectl status" advises.

package StorectlAdvice;

use strict;
use warnings;

use Exporter qw(import);
use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl);
use Test::More;
use Text::ParseWords qw(shellwords);

our @EXPORT_OK = qw(await_code await_health killed_after);

sub status
{
	my (@options) = @_;
	my ($exit, $out) =
	  storectl(qw(status --json --timeout), $PostgreSQL::Test::Utils::timeout_default, @options);

	return ($exit, decode_json($out || '[]'));
}

# Wait for a finding.  Return the arguments of its repair, the codes of all findings, and the
# arguments of the command with which its advice ends.
sub await_code
{
	my ($code, @options) = @_;
	my %found;

	StoreCluster::poll(
		$code,
		sub {
			my (undef, $members) = status(@options);
			%found = map { $_->{code} => $_ } map { @{ $_->{findings} } } @$members;
			return $found{$code};
		});
	my (undef, @words) = shellwords($found{$code}{command} // '');
	my ($last) = ($found{$code}{advice} // '') =~ /.*: storectl (.*)/s;
	return (\@words, [ sort keys %found ], [ shellwords($last // '') ]);
}

# Return the members once the status succeeds.
sub await_health
{
	my (@options) = @_;

	return StoreCluster::poll('a healthy cluster',
		sub { my ($exit, $members) = status(@options); return $exit eq '0' && $members });
}

# Run storectl, and kill it after the first statement that matches a pattern.
sub killed_after
{
	my ($pattern, @arguments) = @_;
	my $program = (capture(qw(sh -c), 'command -v storectl'))[1] =~ s/\n//r;
	my ($python) = slurp_file($program) =~ /^#!(.*)/;
	my ($exit, undef, $err) = capture(split(q{ }, $python),
		"$ENV{TESTDIR}/test/tap/lib/kill_after.py", $pattern, @arguments);

	return is($exit, 'signal 9', "killed after $pattern") || diag($err);
}

1;
