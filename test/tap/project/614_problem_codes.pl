# doc/monitoring.md lists exactly the member states and problem codes that the server has.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Test::More;

sub text_of
{
	my (@patterns) = @_;

	return join '', map { slurp_file($_) } map { glob "$ENV{TESTDIR}/$_" } @patterns;
}

my $manual = text_of('doc/monitoring.md');
my $table = text_of('src/base/problem_codes.h');
my @codes = $table =~ /^PROBLEM_CODE\(\w+, "(\w+)", SEVERITY_(\w+)\)$/mg;
my %severity = @codes;

is(scalar keys %severity, scalar(() = $table =~ /^PROBLEM_CODE/mg), 'the codes are unique');
is_deeply([ $manual =~ /^\| `(\w+)` \| ([A-Z]+) \| [^|]+ \| [^|]+ \|$/mg ],
	\@codes, 'the manual has each code, with its severity, a meaning and an action');

my $sources = text_of('src/{*,*/*}/*.c', 'sql/schema/member_check.sql');
is_deeply([ grep { $sources !~ /HEALTH_\U$_\E\b/ && $sources !~ /'$_'/ } sort keys %severity ],
	[], 'the server can report each code');

my @exported = map { /'(\w+)'/g }
  text_of('contrib/monitoring/queries.yaml') =~ /\bcode (= '\w+'|IN \(.*?\))/sg;
ok(@exported, 'the exporter looks for codes');
is_deeply([ grep { !$severity{$_} } @exported ], [], 'all of which exist');

my ($tasks) = text_of('doc/troubleshooting.md') =~ /^## Find the runbook\n(.*?)^##/ms;
my $all_codes = $manual . text_of('doc/troubleshooting.md');
is_deeply([ grep { $all_codes !~ /^\| `$_` \|/m } $tasks =~ /`(\w+)`/g ],
	[], 'the table of runbooks names only codes that exist');

my (undef, @alerts) = split /- alert: /, text_of('contrib/monitoring/alerts.yaml');
is_deeply([ grep { !(/^ +runbook: (\S+)$/m && -f "$ENV{TESTDIR}/$1") } @alerts ],
	[], 'each alert names a page of the manual');

my @states = text_of('src/api/admin/member_state.c') =~ /return "(\w+)";/g;
my ($section) = $manual =~ /^## Member state\n(.*?)^##/ms;
ok(@states, 'there are member states');
is_deeply([ sort $section =~ /^\| `(\w+)` \|/mg ], [ sort @states ], 'the manual has each');

done_testing();
