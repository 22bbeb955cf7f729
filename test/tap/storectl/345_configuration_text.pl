# Text stays text in configuration files and commands of storectl init and of the container.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use Test::More;

my $top = $ENV{TESTDIR};
my $directory = PostgreSQL::Test::Utils::tempdir;

local $ENV{PYTHONPATH} = "$top/contrib/storectl";
my ($status, undef, $err) =
  capture('/usr/bin/python3', '-B', "$top/test/storectl/test_configuration.py");
is($status, 0, 'settings, bundles and paths') or diag($err);

# Without programs in --bindir, no server can start even if the path is accepted.
succeeds([ qw(certs a=127.0.0.1 -d), "$directory/certs" ], 'certs');
fails([ 'init', "$directory/certs/a", '--bindir', $directory, '-D', "$directory/\$(true)" ],
	2, qr/pg_ctl cannot start/, 'init gives a shell no path to expand');

# The container's script, with stand-ins for the programs that it runs.
my %PROGRAMS = (
	initdb => 'mkdir "$2" && cat "${!#/--pwfile=}" >"$PGDATA/initdb"',
	openssl => '',
	postgres => '',
	psql => 'echo "$PGOPTIONS $*"  >>"$PGDATA/psql"; [[ $* == *" -c "* ]] || cat >>"$PGDATA/psql"');
mkdir "$directory/bin" or die "could not create a directory: $!";
for my $name (keys %PROGRAMS)
{
	append_to_file("$directory/bin/$name", "#!/bin/bash\n$PROGRAMS{$name}\n");
	chmod 0755, "$directory/bin/$name" or die "could not make $name executable: $!";
}

sub start
{
	my (%variables) = @_;

	local %ENV = (PATH => "$directory/bin:/usr/bin:/bin", PGDATA => $directory,
		PGPASSFILE => "$directory/password", STORE_NAME => 'a', POSTGRES_PASSWORD => '-n',
		%variables);
	return join ' ', capture("$top/contrib/container/start");
}

like(start(STORE_NAME => "a'\nfsync = 'off"), qr/^2 .*must be a host name/, 'an invalid name');
like(start(POSTGRES_PASSWORD => "a\nb"), qr/^2 .*single line/, 'an invalid password');
like(start(STORE_JOIN => "b'); --"), qr/^0 /, 'the container starts');
is(slurp_file("$directory/initdb"), "-n\n", 'a password is no option');
is((stat "$directory/password")[2] & oct('777'), oct('600'), 'the password file is private');
StoreCluster::poll('the join',
	sub { -e "$directory/psql" && slurp_file("$directory/psql") =~ /store\.join/ });
like(slurp_file("$directory/psql"),
	qr/search_path=pg_catalog.* -v contact=host=b'\); --\nSELECT store.join\(:'contact'\)$/,
	'psql quotes the address');

done_testing();
