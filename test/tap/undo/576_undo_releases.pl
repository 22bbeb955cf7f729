# storectl undo and undelete keep the records of Helm right.

use strict;
use warnings;

use Recorded;
use Test::More;

Recorded::run(Recorded::start_cluster('/registry', 3), 'test_undo_change.py',
	qw(Releases WithoutValues));

done_testing();
