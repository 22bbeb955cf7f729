# The cache of built releases survives concurrent and killed runs.  It needs no server.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my $work = PostgreSQL::Test::Utils::tempdir;
my $cache = "$work/cache";

sub write_program
{
	my ($name, $text) = @_;

	unlink "$work/$name";
	append_to_file("$work/$name", "#!/bin/bash\n$text\n");
	return chmod 0755, "$work/$name";
}

# Build for the server of a pg_config, in a test program of its own.
sub start_build
{
	my ($config) = @_;

	local $ENV{PATH} = "$work:$ENV{PATH}";
	local @ENV{qw(SERVER_CONFIG STORE_RELEASES)} = ("$work/$config", $cache);
	return IPC::Run::start([ $^X, (map { "-I$_" } @INC), "$work/167_builder" ], '>&', '/dev/null');
}

sub n_builds { return -s "$work/builds" }

append_to_file("$work/167_builder", <<'PERL');
use FindBin;
use PostgreSQL::Test::Utils;
use Releases;
append_to_file("$FindBin::Bin/descriptors", "/proc/$$/fd\n");
exit !-e Releases::build('preview', 'all') . '/complete';
PERL
write_program($_, 'echo PostgreSQL 15.1') for qw(pg_config same_server);

write_program('make', 'kill -KILL $PPID');
ok(!start_build('pg_config')->finish, 'a test is killed during the build');
write_program('make', 'exit 2');
ok(!start_build('pg_config')->finish, 'a build fails');

# This one ends only when two processes have opened the lock file, or have started a build.
write_program('make', <<"SH");
printf . >>$work/builds
. scripts/lib.sh
wait_until $PostgreSQL::Test::Utils::timeout_default eval '[ \$(wc -c <$work/builds) -gt 1 ] ||
	[ \$(find \$(cat $work/descriptors) -lname "*.lock" | wc -l) -gt 1 ]' || exit
touch "\$4/complete"
SH
my @runs = map { start_build($_) } qw(pg_config same_server);
ok($_->finish, 'a concurrent test gets a complete build') for @runs;
is(n_builds(), 1, 'it is built once, although the paths of pg_config differ');
is(join(' ', glob "$cache/*.new-*"), '', 'unfinished builds are removed');

write_program('pg_config', 'echo PostgreSQL 15.2');
ok(start_build('pg_config')->finish, 'the server is updated in place');
is(n_builds(), 2, 'and gets a new build');

done_testing();
