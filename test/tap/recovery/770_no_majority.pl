# When no majority agrees on one state, members get only the data that the operator has chosen.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(fails succeeds);
use StorectlAdvice qw(await_code await_health killed_after);
use StorectlGuards qw(refuses);
use Test::More;

my $cluster = StoreCluster->new(conf => "store.auto_repair = off\n");
my @nodes = my ($one, $two, $three) = $cluster->nodes;
my @login = ('--dsn', $one->connstr('postgres') . ' user=peer');
my @confirmed = (@login, '--yes', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
local $ENV{PGPASSFILE} = $one->basedir . '/passfile';

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

# The last letter of "deletionTimestamp" in the tables of each member.
sub letters
{
	return join ' ', map {
		sql($_, q{SELECT substring(object::text, 'deletionTimestam(.)') FROM store.resources})
	} @nodes;
}

sub identities { return sql($one, 'SELECT node_id FROM store.members ORDER BY 1') . letters() }

# Two libraries apply a deletion in their own ways.  All tables pass their integrity checks, and
# replaying the log gives the state of node1.
my $library = slurp_file(Installation::config('pkglibdir') . '/store.so');
for my $odd ([ $two, 'q' ], [ $three, 'r' ])
{
	my ($node, $letter) = @$odd;
	my $path = "$PostgreSQL::Test::Utils::tmp_check/odd_$letter.so";

	append_to_file($path, $library =~ s/deletionTimestamp\0/deletionTimestam$letter\0/gr);
	Installation::change($node, Installation::make(library => $path));
}
$cluster->wait_all_writable;
sql($one, q{SELECT store.put('{"apiVersion": "v1", "kind": "ConfigMap", "metadata":
	{"name": "held", "namespace": "default", "finalizers": ["example.com/hold"]}}')});
sql($one, q{SELECT store.delete('ConfigMap', 'held', 'default')});
$cluster->wait_all_writable;
Installation::change($_, undef) for $two, $three;
$cluster->wait_all_writable;
StoreCluster::has_problem($_, 'divergence_undecided', $_->name, health => 'CRITICAL') for @nodes;
is(letters(), 'p q r', 'each member has another state');

refuses(\&identities, [ qw(member replace node3), @confirmed ],
	1, qr/no majority.*storectl recover/s, 'a rebuild that names no source');
refuses(\&identities, [ 'recover', @confirmed ], 1, qr/no majority.*--from/s, 'or such a recovery');

refuses(\&identities, [ qw(member add node4=127.0.0.1:1), @confirmed ],
	1, qr/no majority/, 'or a new member');

like(succeeds([ qw(switchover node2), @login ], 'a switchover'), qr/"node2" is the leader/,
	'is not refused for a problem of all members');

my (undef, $codes, $repair) = await_code('divergence_undecided', @login);
is("@$repair[0, -2, -1]", 'recover --from NAME', 'status advises a recovery');
is("@$codes", 'divergence_undecided', 'and nothing else');
fails([ 'status', @login ], '[34]', qr/^runbooks in the manual: divergence.md$/m,
	'and names its runbook');

# Detached members no longer compare their digests.
killed_after('SELECT store.detach', qw(recover --from node3), @confirmed) for 1 .. 3;
StoreCluster::poll('all to detach',
	sub { 3 == grep { $cluster->status($_, 'state') eq 'detached' } @nodes });
refuses(\&identities, [ 'recover', @confirmed ], 1, qr/--from/, 'an interruption keeps the doubt');
succeeds([ qw(recover --from node3), @confirmed ], 'the recovery is repeated');
await_health(@login);
is(letters(), 'r r r', 'all members have the chosen state');
succeeds([ 'verify', @login ], 'and agree');

done_testing();
