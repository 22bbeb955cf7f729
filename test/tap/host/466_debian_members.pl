# init does not wait for former members that a Debian member's configuration still lists.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $tests = "$ENV{TESTDIR}/test";

plan skip_all => 'needs postgresql-common' unless -x '/usr/bin/pg_createcluster';
plan skip_all => 'needs user namespaces'
  unless run_log([qw(unshare --user --map-root-user --mount --net true)]);

delete @ENV{qw(PGAPPNAME PGUSER PGHOST PGPORT PGDATA)};
my ($status, $out, $err) = capture("$tests/upgrade/with_installations",
	Installation::config('bindir'), '--', "$tests/storectl/debian_members.sh");
is($status, 0, 'a cluster that has shrunk can be founded again') or diag("$out$err");

done_testing();
