# Text stays text in configuration files and commands of storectl init.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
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

done_testing();
