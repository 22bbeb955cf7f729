
=pod

=head1 NAME

Releases - earlier releases of store, built from git history

=head1 DESCRIPTION

test/upgrade/releases lists them.  Each is unpacked and built on first use, in
$STORE_RELEASES (default: build/releases).  Without git history the test is skipped.

Concurrent runs of different checkouts share that directory, so tests must not write to it.

=cut

package Releases;

use strict;
use warnings;
use feature qw(state);

use Carp;
use Digest::MD5 qw(md5_hex);
use Fcntl       qw(:flock);
use File::Basename;
use File::Path qw(make_path remove_tree);
use File::Temp ();
use Installation;
use PostgreSQL::Test::Utils;
use Test::More;

my $TOP = $ENV{TESTDIR};
my $CONFIG = $ENV{SERVER_CONFIG} // 'pg_config';
my $CACHE = $ENV{STORE_RELEASES} // "$TOP/build/releases";

# Earlier releases do not compile as C23, the compiler's default.
my @BUILD_FLAGS = ('with_llvm=no', 'WERROR=', 'COPT=-std=gnu17 -O0 -g0 -U_FORTIFY_SOURCE');
my $CATALOG = slurp_file("$TOP/test/upgrade/catalog.sql");
my %COMMITS = slurp_file("$TOP/test/upgrade/releases") =~ /^(\S+) ([0-9a-f]{40})$/mg;

# The release under test.
sub current
{
	my ($name) = slurp_file("$TOP/store.control") =~ /^default_version = '(.*)'$/m;

	return $name;
}

# The numbered releases, oldest first.
sub names
{
	my @names = sort grep { /^\d/ } keys %COMMITS;

	return @names;
}

# The release from which a rolling upgrade is supported.
sub previous
{
	return (names())[-1];
}

# The numbered releases that need the migration.
sub older
{
	return grep { $_ ne previous() } names();
}

# Return a directory of the cache.  If it is missing, $fill gets an empty one to fill.
#
# The directory gets its name only when it is complete.  Until then it has a unique one, because
# the compiler of a test that was killed can still be writing.
sub cached
{
	my ($key, $fill) = @_;
	my $directory = "$CACHE/$key";

	make_path($CACHE);
	open(my $lock, '>', "$directory.lock") or croak "could not open $directory.lock: $!";
	flock($lock, LOCK_EX) or croak "could not lock $directory.lock: $!";
	create($key, $fill) unless -d $directory;
	close($lock) or croak "could not close $directory.lock: $!";
	return $directory;
}

sub create
{
	my ($key, $fill) = @_;

	remove_tree("$CACHE/$_") for grep { /^\Q$key\E\.new-/ } slurp_dir($CACHE);
	my $new = File::Temp::tempdir("$key.new-XXXXXX", DIR => $CACHE);
	$fill->($new);
	rename $new, "$CACHE/$key" or croak "could not rename $new: $!";
	return;
}

sub unpack_into
{
	my ($commit, $directory) = @_;
	my $archive = PostgreSQL::Test::Utils::tempdir() . '/sources.tar';

	plan skip_all => "needs commit $commit from the git history"
	  unless run_log([ 'git', '-C', $TOP, 'cat-file', '-e', $commit ]);
	system_or_bail('git', '-C', $TOP, 'archive', '-o', $archive, $commit);
	system_or_bail('tar', '-xmf', $archive, '-C', $directory);
	return;
}

# Return the directory with the sources of a release.
sub sources
{
	my ($name) = @_;

	return cached($COMMITS{$name}, sub { unpack_into($COMMITS{$name}, @_) });
}

# Return a directory with the sources of a release, in which a make target is built.
sub build
{
	my ($name, $target) = @_;

	# Not the path of pg_config, which can be temporary, and stays the same in a server update.
	my ($server, $error) = run_command([ $CONFIG, '--version', '--configure' ]);
	croak "could not run $CONFIG: $error" unless $server;

	delete local @ENV{qw(MAKEFLAGS MAKELEVEL PGXS)};
	return cached(
		"$COMMITS{$name}-" . md5_hex("$server $target @BUILD_FLAGS"),
		sub {
			my ($directory) = @_;

			unpack_into($COMMITS{$name}, $directory);
			run_log([ qw(make -s -j2 -C), $directory, $target, "PG_CONFIG=$CONFIG", @BUILD_FLAGS ])
			  or croak "could not build release $name";
		});
}

# Return an install_path with the library, program and scripts of a release.
sub installation
{
	my ($name) = @_;
	state %made;

	return $made{$name} //= install($name);
}

sub install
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

# Take stopped or running members of an older release to this one, as doc/upgrades.md says.
sub migrate
{
	my (@nodes) = @_;

	$_->safe_psql('postgres', 'SELECT store.barrier()') for grep { $_->{_pid} } @nodes;
	$_->stop for @nodes;
	Installation::change($_, undef) for @nodes;
	$_->safe_psql('postgres', 'ALTER EXTENSION store UPDATE') for @nodes;
	return;
}

# Return the definitions and privileges of the extension's objects, as an array of lines.
sub catalog
{
	my ($node) = @_;

	return [ split /\n/, $node->safe_psql('postgres', $CATALOG) ];
}

1;
