# The plans of undo, undelete and revert, without a server.

use strict;
use warnings;

use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};
local $ENV{PYTHONPATH} = "$top/contrib/storectl";

for my $group (qw(Volumes Secrets NewerKubernetes Redirection Revert))
{
	my ($status, undef, $err) =
	  capture('/usr/bin/python3', '-B', "$top/test/storectl/test_undo.py", $group);
	is($status, 0, join ' ', $group, $err =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($err);
}

my ($status, undef, $err) = capture('/usr/bin/python3', '-B', "$top/test/storectl/test_changes.py");
is($status, 0, join ' ', 'changes', $err =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($err);

done_testing();
