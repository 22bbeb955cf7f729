# The checked-in SQL scripts are exactly those that the commits of the releases build.

use strict;
use warnings;

use File::Basename;
use File::Compare;
use PostgreSQL::Test::Utils;
use Releases;
use Test::More;

my %is_released;

for my $release (Releases::names())
{
	for my $built (glob Releases::build($release, 'all') . '/sql/*.sql')
	{
		my $script = 'sql/' . basename($built);

		is(compare($built, $script), 0, "$script equals that of release $release");
		$is_released{$script} = 1;
	}
}

is_deeply(
	[ grep { !-e "$_.in" && $_ ne 'sql/store_host_check.sql' } sort glob 'sql/*.sql' ],
	[ sort keys %is_released ],
	'a script is either released or built from a template');

done_testing();
