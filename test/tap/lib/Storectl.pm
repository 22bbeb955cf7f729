
=pod

=head1 NAME

Storectl - run the installed storectl

=head1 SYNOPSIS

  my ($status, $stdout, $stderr) = storectl('apply', '-f', '-', \$stdin);
  my $stdout = succeeds([ 'status' ], 'name of the test');
  fails([ 'get', 'nothing' ], 1, qr/no resource type/, 'name of the test');

=cut

package Storectl;

use strict;
use warnings;

use Exporter 'import';
use IPC::Run;
use Test::More;

our @EXPORT_OK = qw(capture storectl succeeds fails);

# A reference at the end of the command is its standard input.
sub capture
{
	my (@command) = @_;
	my $input = ref $command[-1] ? pop @command : \'';
	my ($out, $err) = ('', '');

	IPC::Run::run(\@command, '<', $input, '>', \$out, '2>', \$err);
	my $status = $? & 127 ? "signal $?" : $? >> 8;
	note("@command\n" . substr("$err$out", 0, 2000));
	return ($status, $out, $err);
}

sub storectl
{
	my (@arguments) = @_;

	return capture('storectl', @arguments);
}

sub succeeds
{
	my ($arguments, $name) = @_;
	my ($status, $out, $err) = storectl(@$arguments);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($status, 0, $name) or diag("$err$out");
	return $out;
}

sub fails
{
	my ($arguments, $expected, $pattern, $name) = @_;
	my ($status, $out, $err) = storectl(@$arguments);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	like("$status $err", qr/^$expected (?!.*Traceback).*$pattern/s, $name);
	return $out;
}

1;
