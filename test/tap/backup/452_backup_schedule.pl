# The units for scheduled backups are valid, and the alert notices old and missing backups.

use strict;
use warnings;

use Borrowed qw(program);
use JSON::PP;
use PostgreSQL::Test::Utils;
use Storectl qw(capture);
use Test::More;

my $contrib = "$ENV{TESTDIR}/contrib";
my $top = PostgreSQL::Test::Utils::tempdir;

# systemd looks for programs in the system's directories only.
for my $unit (qw(store-backup.service store-backup.timer))
{
	append_to_file("$top/$unit",
		slurp_file("$contrib/systemd/$unit") =~ s{^ExecStart=}{$&$contrib/storectl/bin/}mr);
	is(join('', capture('systemd-analyze', 'verify', "$top/$unit")), '0', "$unit is valid");
}

for my $unit (qw(store-backup.service store-mirror@.service))
{
	my (undef, $report) =
	  capture(qw(systemd-analyze security --offline=true --json=short), "$contrib/systemd/$unit");
	my %is_safe = map { $_->{json_field} => $_->{set} } @{ decode_json($report) };
	my @required = qw(UserOrDynamicUser NoNewPrivileges PrivateTmp ProtectHome ProtectSystem);

	is(join(' ', grep { !$is_safe{$_} } @required), '', "$unit is confined");
}

sub scenario
{
	my ($backups, $hours, $fires) = @_;
	my $samples = $fires ? '{labels: "{}", value: 1}' : '';

	return <<"YAML";
- interval: 5m
  input_series:
  - {series: 'store_health_level{instance="a"}', values: 0x400}
  - {series: 'store_backup_last_success_timestamp_seconds{instance="b"}', values: $backups}
  promql_expr_test:
  - expr: count(ALERTS{alertname="StoreBackupTooOld", alertstate="firing"})
    eval_time: ${hours}h
    exp_samples: [$samples]
YAML
}

append_to_file("$top/rules.yaml", join '',
	"rule_files: ['$contrib/monitoring/alerts.yaml']\nevaluation_interval: 5m\ntests:\n",
	scenario('0x400', 25, 0), scenario('0x400', 28, 1),
	scenario('0+300x400', 28, 0), scenario('_x400', 2, 1));
command_ok([ program('promtool'), qw(test rules), "$top/rules.yaml" ],
	'the alert fires for an old backup and for none, and not otherwise');

done_testing();
