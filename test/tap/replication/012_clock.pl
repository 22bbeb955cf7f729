# Who waits goes by a clock that nobody sets: an hour back does not make a request
# wait an hour, and an hour ahead does not make it give up.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 2, shim => 1);
my ($one, $two) = $cluster->nodes;

sub step_clock
{
	my ($seconds) = @_;

	StoreCluster::order($one, 'clock_step_us', $seconds * 1_000_000);
	return;
}

# Begin a write that has to wait, and let the clock jump meanwhile.
sub write_meanwhile
{
	my ($name, $timeout, $seconds, $output) = @_;
	my $sql = "SET store.request_timeout = '$timeout';"
	  . 'SELECT op FROM store.put(' . StoreCluster::configmap($name, 1) . ')';
	my $writer = IPC::Run::start(
		[
			'psql', '-XAtq', '-v', 'VERBOSITY=sqlstate', '-d', $one->connstr('postgres'),
			'-c', $sql
		],
		'<', \undef, '>&', $output,
		IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));

	StoreCluster::poll('the write to wait', sub {
		return 1 if $one->safe_psql('postgres', q{SELECT count(*) FROM pg_stat_activity
			WHERE wait_event = 'Extension' AND query ~ 'store.put' AND pid <> pg_backend_pid()});

		# It may have timed out before it was seen.
		$writer->pump_nb;
		return 0 if $$output eq '';
		$writer->finish;
		$$output = '';
		$writer->start;
		return 0;
	});
	step_clock($seconds);
	return $writer;
}

my ($before) = $one->safe_psql('postgres', 'SELECT extract(epoch FROM now())::bigint');
step_clock(3600);
cmp_ok($one->safe_psql('postgres', 'SELECT extract(epoch FROM now())::bigint'),
	'>=', $before + 3600, 'the clock of a server can be set');
step_clock(0);

$cluster->wait_for_leader;
$cluster->kill9($two);
my $output = '';
my $writer = write_meanwhile('back', '3s', -3600, \$output);
$writer->finish;
like($output, qr/RS50[03]/, 'an hour back: the request gives up when its time is over');

step_clock(0);
$output = '';
$writer = write_meanwhile('ahead', '30min', 3600, \$output);
$cluster->restart_killed($two);
$writer->finish;
is($output, "Created\n", 'an hour ahead: the request waits as long as it may');

done_testing();
