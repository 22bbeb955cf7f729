# A membership that is copied to PostgreSQL 15 gives no more access than the original.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $PROGRAM = <<'END';
import sys
from storectl.cluster.portability import Dialect

row = {"kind": "membership", "name": "app", "statement": sys.argv[2]}
row = Dialect(int(sys.argv[1]), {"pg_monitor"}, set()).translate(row)
print(row["statement"] if row else "omitted", end="")
END
my $GRANT = 'GRANT readers TO app';

local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";
for (
	[ 15, $GRANT, $GRANT ],
	[ 15, "$GRANT WITH SET false", 'omitted' ],
	[ 15, "$GRANT WITH INHERIT false", 'omitted' ],
	[ 15, "$GRANT WITH ADMIN OPTION, INHERIT true, SET false", 'omitted' ],
	[ 15, "$GRANT WITH ADMIN OPTION, INHERIT true", "$GRANT WITH ADMIN OPTION" ],
	[ 15, 'GRANT "SET false" TO app', 'GRANT "SET false" TO app' ],
	[ 15, 'GRANT pg_maintain TO app', 'omitted' ],
	[ 16, "$GRANT WITH SET false", "$GRANT WITH SET false" ])
{
	my ($major, $statement, $expected) = @$_;
	my (undef, $out, $err) = capture(qw(/usr/bin/python3 -Bc), $PROGRAM, $major, $statement);

	is("$out$err", $expected, "$statement, on PostgreSQL $major");
}

done_testing();
