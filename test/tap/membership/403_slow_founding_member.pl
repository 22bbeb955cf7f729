# A node takes its seat even if the cluster is founded while it asks the others who they are.

use strict;
use warnings;

use Guards qw(server sql await disconnect configure);
use Test::More;

my ($one, $two, $three) = my @nodes = map { server($_, "store.node_name = $_") } qw(one two three);
my $list = join ',', map { $_->name . '=127.0.0.1:' . $_->port } @nodes;
my $WORKER = q{FROM pg_stat_activity WHERE backend_type ~ 'cluster worker'};
my @paused;

END { kill 'CONT', @paused }

configure($_, 'store.initial_cluster', $list) for @nodes;
sql($one, 'CREATE EXTENSION store');

# The founder accepts no connection, so the second node stays in its first probe.
@paused = sql($one, q{SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)});
kill 'STOP', @paused;
sql($two, 'CREATE EXTENSION store');
await($two, 'a probe', "SELECT state = 'active' AND wait_event_type = 'Extension'
	AND clock_timestamp() > xact_start + '0.5 s' $WORKER");
push @paused, sql($two, "SELECT pid $WORKER");
kill 'STOP', $paused[1];
kill 'CONT', $paused[0];

sql($three, 'CREATE EXTENSION store');
await($three, 'the founding', 'SELECT store.barrier() > 0');
kill 'CONT', splice @paused;
await($two, 'the end of the attempt', q{SELECT state <> 'unjoined' FROM store.status});
is( sql($one, q{SELECT store.barrier() > 0;
		SELECT string_agg(name, ' ' ORDER BY node_id) FROM store.members}),
	"t\none two three", 'the slow node does not ask for its own removal');
ok(await($two, 'its seat', 'SELECT store.barrier() > 0'), 'and serves');

disconnect(@nodes);
done_testing();
