# The seed of a test's random choices: SEED, or a fresh one if that is unset or empty.
package Seed;

use strict;
use warnings;

use Exporter qw(import);
use Test::More;

our @EXPORT_OK = qw(seed);

# Print the seed, pass it to rand() and, as SEED, to child processes, and return it.
#
# This does not happen at "use", because PostgreSQL::Test::Cluster draws its first port
# after that, and concurrent tests should not compete for the same ports.
sub seed
{
	my $is_fresh = !length $ENV{SEED};
	my $seed = $is_fresh ? 1 + int rand 999_999_999 : $ENV{SEED};

	die "SEED must be an integer from 1 to 2147483647, not \"$seed\"\n"
	  if $seed !~ /\A[1-9]\d*\z/a || $seed >= 2**31;
	$is_fresh ? diag("SEED=$seed") : note("SEED=$seed");
	$ENV{SEED} = $seed;    ## no critic (RequireLocalizedPunctuationVars)
	srand $seed;
	return $seed;
}

1;
