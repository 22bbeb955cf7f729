# The checked-in SQL scripts are exactly those that the commits of the releases build.

use strict;
use warnings;

use File::Basename;
use File::Compare;
use PostgreSQL::Test::Utils;
use Releases;
use Test::More;

# The previous release has built all the older ones too.
my $built = Releases::build(Releases::previous(), 'all') . '/sql';
my @scripts = grep { !-e "$_.in" } glob 'sql/store--*.sql sql/migration/store--*.sql';

ok((grep { $_ eq 'sql/store--' . Releases::previous() . '.sql' } @scripts),
	'the previous release can be installed');
is(compare("$built/" . basename($_), $_), 0, "$_ is as it was released") for @scripts;

done_testing();
