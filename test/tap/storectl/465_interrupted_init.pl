# storectl init can be killed while it creates a server; see test/storectl/test_creation.py.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};

plan skip_all => 'needs postgresql-common' unless -x '/usr/bin/pg_createcluster';
plan skip_all => 'needs user namespaces'
  unless run_log([qw(unshare --user --map-root-user --mount --net true)]);

delete @ENV{qw(PGAPPNAME PGUSER PGHOST PGPORT PGDATA)};
local $ENV{PYTHONPATH} = "$top/contrib/storectl";
for my $class (qw(Guards Interruptions))
{
	my ($status, undef, $report) = capture(
		"$top/test/upgrade/with_installations", Installation::config('bindir'),
		qw(-- /usr/bin/python3 -B), "$top/test/storectl/test_creation.py", '--failfast', $class);

	is($status, 0, join ' ', $class, $report =~ /^(?:FAIL|ERROR): (\w+)/mg) or die $report;
}

done_testing();
