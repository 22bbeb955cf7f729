# A running storectl mirror stops writing when its copy or its source is no longer what it was.

use strict;
use warnings;

use EtcdCluster;
use IPC::Run;
use KeyObjects;
use PostgreSQL::Test::Utils;
use Python qw(run_python);
use StorectlGuards qw(keys_of set_checkpoint tls_options);
use Test::More;

# Faults and races that no server here can produce
run_python('storectl/test_guards.py');

# One server is both sides.
my $cluster = EtcdCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
KeyObjects::install($node);
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

my @tls = tls_options($cluster, 'from');
my ($run, $output, $copy);

END
{
	local $? = $?;
	$run->kill_kill if $run;
}

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

# Start a mirror, and wait until it is current.
sub follow
{
	$output = '';
	$run = IPC::Run::start(
		[ qw(storectl mirror --origin=/blue --dsn=user=copier), $cluster->url($node), @tls ],
		'<', \undef, '>&', \$output, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	$run->pump until $output =~ /following at revision/;
	$copy = keys_of($node, '^/blue/');
	return;
}

sub stops_writing
{
	my ($message, $name) = @_;

	StoreCluster::poll($name, sub {
		$run->pump_nb if $run->pumpable;
		return $output =~ $message || !$run->pumpable || keys_of($node, '^/blue/') ne $copy;
	});
	is(keys_of($node, '^/blue/'), $copy, "$name: the copy is intact");
	like($output, $message, $name);
	return;
}

sql(q{CREATE ROLE copier LOGIN; ALTER ROLE copier SET log_statement = 'all';
	SELECT store.grant_keys('copier', 'write', '/blue/'),
		store.grant_keys('copier', 'write', 'store/mirror:/blue/')});
sql(q{SELECT put('/registry/a', 'hunter2')});
follow();
is($copy, '/blue/a|hunter2', 'the first copy');
unlike(slurp_file($node->logfile), qr/hunter2|68756e74657232/, 'values are not logged');

sql(q{SELECT store.set_quota('/blue/', 1); SELECT put('/registry/more', 'x')});
stops_writing(qr/stalled until there is free space.*quota/, 'a full quota');
sql(q{SELECT store.set_quota('/blue/', 10)});
StoreCluster::poll('the mirror continues', sub { keys_of($node, '^/blue/') ne $copy });
sql(q{SELECT del('/registry/more')});
StoreCluster::poll('the mirror follows', sub { keys_of($node, '^/blue/') eq $copy });

set_checkpoint($node, '/blue/', owner => 'another');
sql(q{SELECT put('/registry/b', 'x')});
stops_writing(qr/has taken over/, 'another process took over');
$run->finish;

follow();
set_checkpoint($node, '/blue/', phase => 'cutover');
sql(q{SELECT put('/registry/c', 'x')});
stops_writing(qr/paused for a cutover/, 'a cutover began');

# The mirror misses these deletions, and relists.
sql(q{SELECT del('/registry/' || name) FROM unnest('{a,b,c}'::text[]) AS name;
	SELECT put('/other', 'x')});
is(keys_of($node, '^/blue/'), $copy, 'a paused mirror writes nothing');
sql(q{SELECT store.compact(max(revision)) FROM store.key_events});
set_checkpoint($node, '/blue/', phase => 'following');
stops_writing(qr/has no keys/, 'the source lost all keys');

done_testing();
