# doc/storectl.md follows from the parser, and doc/host-server.md names what the sources do.

use strict;
use warnings;

use List::Util qw(uniq);
use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $top = $ENV{TESTDIR};

my ($status, $page, $error) = capture("$top/scripts/storectl-reference");
is($status, 0, 'the reference of storectl can be generated') or diag($error);
is_deeply(
	[ split /\n/, slurp_file("$top/doc/storectl.md") ],
	[ split /\n/, $page ],
	'doc/storectl.md is current') or diag('Run: scripts/storectl-reference >doc/storectl.md');

# The generator itself must not drop anything that a usage message shows.
my %section = $page =~ /^#+ (storectl [a-z ]+)\n\nUsage:(.*?)(?=^#|\z)/msg;
my (undef, $help) = capture("$top/contrib/storectl/bin/storectl", '--help');
my @commands = $help =~ /^ {4}(\w+)/mg;
my ($common) = $page =~ /^## Common options\n(.*?)^#/ms;
ok(scalar @commands, 'storectl lists its commands');
while (my $command = shift @commands)
{
	(undef, $help) = capture("$top/contrib/storectl/bin/storectl", split(' ', $command), '--help');
	my ($usage) = $help =~ /\A(usage: .*?)\n\n/s or die "no usage message for $command";
	my ($actions) = $help =~ /^actions:\n(.*)/ms;
	my $text = $section{"storectl $command"} // '';
	my @options = grep { $_ ne '-h' } $usage =~ /[\s\[(](--?\w[\w-]*)/g;

	push @commands, map { "$command $_" } ($actions // '') =~ /^ {4}(\w+)/mg;
	my @missing = grep { "$common$text" !~ /^\| `[^`]*(?<![\w-])\Q$_\E[ ,`]/m } @options;
	is($text ? "@missing" : 'the section', '', "storectl $command: nothing is missing");
}

my $host = slurp_file("$top/doc/host-server.md");
my $sources = join '', map { slurp_file($_) } glob "$top/src/{,*/,*/*/}*.c";

sub table_rows
{
	my ($heading) = @_;
	my ($text) = $host =~ /^## \Q$heading\E\n(.*?)(?=^## |\z)/ms or die "no section $heading";
	my (undef, @rows) = $text =~ /^\| (.*?) \|/mg;

	return @rows;
}

# A hook that PostgreSQL has renamed is defined by its former name, too.
my @hooks = uniq grep { !/^prev_/ } ($sources . slurp_file("$top/src/base/compat.h")) =~
  /^(?:\t+|\tINSTALL\(|\#define \w+_hook\t+)(\w+_hook\w*)(?: = |, |$)/mg;
is_deeply(
	[ sort map { /`(.+?)`/g } table_rows('Hooks') ],
	[ sort @hooks ],
	'the hooks are those that the library installs');

my @workers = slurp_file("$top/src/workers/launcher.c") =~ /"(store [a-z ]+)", "store_\w+_main"/g;
is_deeply(
	[ sort map { /`(.+?)`/g } table_rows('Background workers') ],
	[ sort @workers ],
	'the workers are those that the launcher starts');

# store.read_only_if_down ends its session without an EndReason.
my @reasons = slurp_file("$top/src/ipc/end_session.c") =~ /^\t\[(END_\w+)\] =/mg;
my @rows = table_rows('Canceled and terminated sessions');
is(scalar @rows, @reasons + 1, 'each reason to end a session has a row');

done_testing();
