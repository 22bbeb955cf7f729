
=pod

=head1 NAME

Releases - earlier releases of store, built from git history

=head1 DESCRIPTION

test/upgrade/releases lists them.  Each is unpacked and built on first use, in
$STORE_RELEASES (default: build/releases).  Without git history the test is skipped.

=cut

package Releases;

use strict;
use warnings;

use Carp;
use Digest::MD5 qw(md5_hex);
use Fcntl       qw(:flock);
use File::Basename;
use File::Path qw(make_path);
use Installation;
use PostgreSQL::Test::Utils;
use Test::More;

my $TOP = $ENV{TESTDIR};
my $CONFIG = $ENV{SERVER_CONFIG} // 'pg_config';
my $CACHE = ($ENV{STORE_RELEASES} // "$TOP/build/releases") . '/' . md5_hex($CONFIG);
my $CATALOG = slurp_file("$TOP/test/upgrade/catalog.sql");
my %COMMITS = slurp_file("$TOP/test/upgrade/releases") =~ /^(\S+) ([0-9a-f]{40})$/mg;

# The releases from which a rolling upgrade is supported.
sub names
{
	my @names = sort grep { /^\d/ } keys %COMMITS;

	return @names;
}

# The releases that get the long tests: the latest, or all of them in "make upgrades".
sub in_depth
{
	my @names = $ENV{STORE_ALL_RELEASES} ? names() : (names())[-1];

	return @names;
}

# Tests run in parallel and share the cache.
sub exclusively
{
	my ($name, $code) = @_;

	make_path($CACHE);
	open(my $lock, '>', "$CACHE/$name.lock") or croak "could not open lock file: $!";
	flock($lock, LOCK_EX) or croak "could not lock: $!";
	$code->();
	close($lock) or croak "could not close lock file: $!";
	return;
}

# Return the directory with the sources of a release.
sub sources
{
	my ($name) = @_;
	my $commit = $COMMITS{$name};
	my $directory = "$CACHE/$commit";

	exclusively(
		$name,
		sub {
			return if -d $directory;
			plan skip_all => "needs commit $commit from the git history"
			  unless run_log([ 'git', '-C', $TOP, 'archive', '-o', "$directory.tar", $commit ]);
			make_path("$directory.new");
			system_or_bail('tar', '-xf', "$directory.tar", '-C', "$directory.new");
			unlink "$directory.tar";
			rename "$directory.new", $directory or croak "could not rename: $!";
		});
	return $directory;
}

# Build a make target of a release, and return the directory.
sub build
{
	my ($name, $target) = @_;
	my $directory = sources($name);
	my @make = (
		qw(make -s -j2 -C), $directory, $target, "PG_CONFIG=$CONFIG",
		'with_llvm=no', 'WERROR=', 'COPT=-O0 -g0 -U_FORTIFY_SOURCE');

	delete local @ENV{qw(MAKEFLAGS MAKELEVEL PGXS)};
	exclusively($name, sub { run_log(\@make) or croak "could not build release $name" });
	return $directory;
}

# Return an install_path with the library, program and scripts of a release.
sub installation
{
	my ($name) = @_;
	my $directory = build($name, 'all');
	my %files = map { basename($_) => slurp_file($_) } "$directory/store.control",
	  glob "$directory/sql/*.sql";

	return Installation::make(
		library => "$directory/store.so",
		program => -e "$directory/store-etcd" ? "$directory/store-etcd" : undef,
		files => \%files);
}

# Return the definitions and privileges of the extension's objects, as an array of lines.
sub catalog
{
	my ($node) = @_;

	return [ split /\n/, $node->safe_psql('postgres', $CATALOG) ];
}

1;
