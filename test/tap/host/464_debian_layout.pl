# "storectl modernize" moves the files of a Debian member that storectl 0.2 set up.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use Releases;
use Storectl qw(capture);
use Test::More;

my $scripts = "$ENV{TESTDIR}/test/upgrade";

plan skip_all => 'needs postgresql-common' unless -x '/usr/bin/pg_createcluster';
plan skip_all => 'needs user namespaces'
  unless run_log([qw(unshare --user --map-root-user --mount --net true)]);

my $old = Releases::sources('0.2') . '/contrib/storectl';
delete @ENV{qw(PGAPPNAME PGUSER PGHOST PGPORT)};
my ($status, $out, $err) = capture("$scripts/with_installations", Installation::config('bindir'),
	'--', "$scripts/debian_layout.sh", $old);
is($status, 0, 'the member serves from the new layout') or diag("$out$err");

done_testing();
