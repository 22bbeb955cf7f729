# The diffs, noise rules and page of the timeline, without a server or a browser.

use strict;
use warnings;

use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};
local $ENV{PYTHONPATH} = "$top/contrib/storectl";

for my $file (map { "$top/test/storectl/$_" } qw(test_history_diff.py test_history_timeline.py))
{
	my ($status, undef, $err) = capture('/usr/bin/python3', '-B', $file);
	is($status, 0, join ' ', $file =~ /(\w+)\.py$/, $err =~ /^(?:FAIL|ERROR): (\w+)/mg)
	  or diag($err);
}

done_testing();
