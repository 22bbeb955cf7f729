# Runs the SQL tests of an earlier release against the current build, both
# with the SQL objects of that release and with the current ones.
# sql_tests/corrections/README describes which differences are accepted.

package ReleasedSql;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use File::Basename;
use Installation;
use List::Util qw(uniq);
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Test::More;

our @EXPORT_OK = qw(check_release);

my $WORDING = qr/^(?:message|detail|hint)$/;

sub read_corrections
{
	my @files = @_;
	my @corrections;

	for my $line (map { split /\n/, slurp_file($_) } @files)
	{
		next if $line =~ /^(?:#|$)/;
		my ($test, $sign, $text) = $line =~ /^(\w+) ([-+!]) (.*)/ or croak "bad correction: $line";
		my $pattern = join '.*', map { quotemeta } split /\*/, $text, -1;

		push @corrections, { test => $test, sign => $sign, pattern => $pattern, line => $line };
	}
	return @corrections;
}

# Split psql output into lines that do not depend on column widths or row counts.
sub lines_of
{
	my ($output) = @_;

	return map { s/^\(\d+ rows?\)$/(rows)/r =~ s/^-[-+]*-$|^-\[ RECORD .*/---/r }
	  map { s/\s+/ /gr =~ s/^ | $//gr } split /\n/, $output;
}

# Blank out messages, both those of psql and those in result columns.
sub without_wording
{
	my @lines = @_;
	my (@result, @columns);

	for my $i (0 .. $#lines)
	{
		my @cells = split / ?\| ?/, $lines[$i], -1;

		@columns = () if $lines[$i] eq '(rows)';
		next if $lines[$i] =~ /^(?:DETAIL:|HINT:|CONTEXT:|---$|\(rows\)$|$)/;
		if (($lines[ $i + 1 ] // '') eq '---')
		{
			@columns = @cells;
		}
		elsif (@cells == @columns)
		{
			$cells[$_] = '...' for grep { $columns[$_] =~ $WORDING } 0 .. $#cells;
		}

		# Without a header, take sentences that follow an SQLSTATE for messages.
		if (my ($state) = grep { $cells[$_] =~ /^(?:\d\w|RS|XX)\w{3}$/ } 0 .. $#cells)
		{
			s/^[^{[].* .* .*/.../ for @cells[ $state + 1 .. $#cells ];
		}
		$cells[1] = '...' if @cells == 2 && $cells[0] =~ $WORDING;
		push @result, join(' | ', @cells) =~ s/^(ERROR|WARNING|NOTICE):.*/$1/r =~ s/^ +| +$//gr;
	}
	return join "\n", @result, '';
}

sub differences
{
	my ($test, $expected, $actual) = @_;
	my $directory = PostgreSQL::Test::Utils::tempdir;
	my @actual = lines_of($actual);

	append_to_file("$directory/old", without_wording(lines_of($expected)));
	append_to_file("$directory/new", without_wording(@actual));
	my ($diff, $trouble) = run_command([ 'diff', "$directory/old", "$directory/new" ]);
	croak $trouble if $trouble;

	# A different message is only a rewording if the current tests expect it.
	my %known = map { $_ => 1 } map { lines_of($_) } $expected,
	  map { slurp_file($_) } glob "expected/$test*.out";
	return ((map { s/^</-/r =~ s/^>/+/r } grep { /^[<>]/ } split /\n/, $diff),
		map { "+ $_" } grep { /^(?:ERROR|WARNING|NOTICE):/ && !$known{$_} } @actual);
}

sub unlisted
{
	my ($test, $corrections, @differences) = @_;
	my @unlisted;

	for my $line (@differences)
	{
		my @matches = grep { $_->{test} eq $test && $line =~ /^\Q$_->{sign}\E $_->{pattern}$/ }
		  @$corrections;

		$_->{used} = 1 for @matches;
		push @unlisted, "$test $line" unless @matches;
	}
	return @unlisted;
}

sub run_sql_tests
{
	my ($release, $objects, @corrections) = @_;
	my $sources = Releases::sources($release);
	my $work = "$PostgreSQL::Test::Utils::tmp_check/released_${release}_$objects";
	my %files = $objects eq 'old' ? ('store.control' => slurp_file("$sources/store.control")) : ();
	my @names = map { basename($_, '.sql') } glob "$sources/sql_tests/sql/*.sql";
	my @first = grep { -e "$sources/sql_tests/sql/$_.sql" } qw(setup crud guard verify);
	my @tests = uniq(@first, @names);    # as in the Makefile
	my $node = StoreCluster->server("regress_${release}_$objects",
		install_path => Installation::make(files => \%files),
		conf => "cluster_name = 'node1'\nautovacuum = off\nwal_level = replica\n");

	# This test waits for store.health() to be OK, which it is only after the update.
	@tests = grep { $_ ne 'shape' } @tests if $objects eq 'old';

	mkdir $work or croak "could not create $work: $!";
	system_or_bail('cp', '-R', (map { "$sources/$_" } qw(sql_tests expected examples)), $work);
	for my $cut (grep { $_->{sign} eq '!' } @corrections)
	{
		my ($from, $to) = $cut->{line} =~ / ! (.*) -> (.*)/ or croak "bad input: $cut->{line}";

		s/\\n/\n/g for $from, $to;
		for my $file ("$work/sql_tests/sql/$cut->{test}.sql", "$work/expected/$cut->{test}.out")
		{
			my $text = slurp_file($file);

			$cut->{used} = $text =~ s/\Q$from\E/$to/ or croak "no match: $cut->{line}";
			unlink $file;
			append_to_file($file, $text);
		}
	}

	# pg_regress fails on any difference, so its results are compared here instead.
	run_log(
		[
			$ENV{PG_REGRESS}, qw(--bindir= --use-existing --dbname=postgres),
			'--host=' . $node->host, '--port=' . $node->port,
			"--inputdir=$work/sql_tests", "--outputdir=$work", @tests
		],
		init => sub { chdir $work or croak "could not enter $work: $!" });
	$node->stop;
	for my $test (@tests)
	{
		my $actual = slurp_file("$work/results/$test.out");
		my ($closest) = sort { @$a <=> @$b } map { [ differences($test, slurp_file($_), $actual) ] }
		  glob "$work/expected/$test.out $work/expected/${test}_[0-9].out";
		my @unlisted = unlisted($test, \@corrections, @$closest);

		ok(!@unlisted, "$test of release $release, $objects objects") or diag(join "\n", @unlisted);
	}
	return;
}

sub check_release
{
	my ($release) = @_;
	my @files = glob "sql_tests/corrections/$release/*";
	my %corrections = (
		old => [ read_corrections(grep { /\.old$/ } @files) ],
		new => [ read_corrections(grep { /\.new$/ } @files) ],
		both => [ read_corrections(grep { !/\.(?:old|new)$/ } @files) ]);

	run_sql_tests($release, $_, @{ $corrections{$_} }, @{ $corrections{both} }) for qw(old new);
	is(join("\n", map { $_->{line} } grep { !$_->{used} } map { @$_ } values %corrections),
		'', 'every listed correction is needed');
	return;
}

1;
