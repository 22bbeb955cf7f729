# Former credentials are of no use before the access worker has corrected the role and ended its
# sessions.

use strict;
use warnings;

use StoreCluster;
use Test::More;
use WireClient;

my $node = StoreCluster->server('node', conf => 'fsync = off');
my $OBJECT = StoreCluster::configmap('pending', 1);
my $launcher;

END { kill 'CONT', $launcher if $launcher }

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub client { return WireClient->new($node, user => 'app') }
sub state_of { my ($client, $query) = @_; return $client->query($query)->{sqlstate} // 'ok' }
sub worker { my ($name) = @_; return "FROM pg_stat_activity WHERE backend_type ~ '$name'" }

sql(q{CREATE EXTENSION store; SELECT store.put_role('app', 'first password')});
sql(q{CREATE ROLE unrestricted BYPASSRLS ROLE app; SELECT store.grant_write('unrestricted')});
sql(q{SELECT store.grant_access('app', 'write'), store.await_access()});

my ($reader, $waiter, $writer, $deputy) = map { client() } 1 .. 4;
my %statement = (
	read => 'SELECT count(*) FROM store.resources',
	barrier => 'SELECT store.barrier()',
	stage => "BEGIN; INSERT INTO store.writable_resources (object) VALUES ($OBJECT)");

is(state_of($reader, "SET store.read_consistency = local; $statement{read}"), 'ok', 'a role reads');
is(state_of($waiter, $statement{barrier}), 'ok', 'waits for the cluster');
is(state_of($writer, $statement{stage}), 'ok', 'and begins a write');
is(state_of($deputy, "SET ROLE unrestricted; $statement{stage}"), 'ok', 'also as another role');

# Only the launcher starts the access worker.
$node->poll_query_until('postgres', 'SELECT wait_event IS NOT NULL ' . worker('store launcher'));
$launcher = sql('SELECT pid ' . worker('store launcher'));
kill 'STOP', $launcher;
$node->poll_query_until('postgres',
	'SELECT count(pg_terminate_backend(pid)) = 0 ' . worker('store access worker'))
  or BAIL_OUT('the access worker does not end');

# The call itself waits for that worker.
my $RECORD = q{(SELECT value FROM store.cluster_data WHERE section = 'access.role')};
my $former = sql("SELECT $RECORD");
my $admin = WireClient->new($node, user => sql('SELECT current_user'));

$admin->ask(q{SELECT store.put_role('app', 'second password')});
$node->poll_query_until('postgres', "SELECT $RECORD <> '$former'")
  or BAIL_OUT('the password does not change');

like(eval { client(); 'accepted' } // $@, qr/28000.*password[ ]of[ ]the[ ]role[ ]has[ ]changed/sx,
	'a login by the former password is refused');
is(state_of($reader, $statement{read}), '28000', 'a session reads no more');
is(state_of($waiter, $statement{barrier}), '28000', 'passes no barrier');
is(state_of($writer, 'COMMIT'), '28000', 'and cannot commit its write');
is(state_of($deputy, 'COMMIT'), '28000', 'even if that needs no grant');
is(sql('SELECT count(*) FROM store.resources'), 0, 'nothing is written');

sql('REVOKE unrestricted FROM app');
kill 'CONT', $launcher;
sql('SELECT store.await_access()');
is(state_of(client(), $statement{read}), 'ok', 'the role logs in when it has been corrected');

done_testing();
