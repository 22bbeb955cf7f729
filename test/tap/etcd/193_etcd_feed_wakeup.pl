# The change feed returns when it is woken without a change to keys, instead of spinning.

use strict;
use warnings;

use IPC::Run;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node');
my $is_waiting = q{SELECT count(*) = 1 FROM pg_stat_activity
	WHERE query ^@ 'SELECT revision' AND wait_event_type = 'Extension'};

$node->safe_psql('postgres', 'CREATE EXTENSION store; SELECT store.barrier()');
my $feed = IPC::Run::start(
	[
		'psql', '-XAtq', $node->connstr('postgres'),
		-c => q{SET statement_timeout = '1min'},
		-c => q{SELECT revision FROM store_internal.etcd_changes(1, NULL, NULL, 1000, '30s')}
	],
	'>&', \my $output);
ok($node->poll_query_until('postgres', $is_waiting), 'the feed waits');

# A new apply worker wakes all watchers that are behind its index.
$node->safe_psql('postgres', 'SELECT store.put(' . StoreCluster::configmap('a', 1) . ')');
is( $node->safe_psql(
		'postgres',
		q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type ~ 'apply'}),
	't',
	'the apply worker restarts');
$feed->finish;
is($output, "1\n", 'the feed returns its revision');

done_testing();
