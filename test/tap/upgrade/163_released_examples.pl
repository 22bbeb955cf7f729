# The example programs of the previous release pass their own tests on the current build.

use strict;
use warnings;

use Carp;
use File::Spec;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Releases;
use Test::More;

my @perl = ($^X, map { '-I' . File::Spec->rel2abs($_) } @INC);

my $release = Releases::previous();
my $sources = Releases::build($release, 'build/watch_example');

for my $test (qw(042_examples 151_operators))
{
	# Keep its files apart from those of the current test with the same name.
	my $work = "$PostgreSQL::Test::Utils::tmp_check/released_${release}_$test";
	my $script = "$work.pl";

	mkdir $work or croak "could not create $work: $!";
	append_to_file($script,
		slurp_file("$sources/test/tap/$test.pl") =~
		  s/\$PostgreSQL::Test::Utils::tmp_check/$work/gr);

	# The test finds the examples relative to its working directory.
	my $passed = IPC::Run::run([ @perl, $script ],
		'>&', \my $output, init => sub { chdir $sources or croak "could not chdir: $!" });
	ok($passed && $output !~ /# skip/i, "$test of release $release") or diag($output);
}

done_testing();
