# Locks and elections of etcd's clients outlive the leader: those of the services Lock and
# Election, and those that the official Go client makes by itself.

use strict;
use warnings;

use FindBin;

use Borrowed;
use JSON::PP;
use MIME::Base64;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new;
my %address;
for my $node ($cluster->nodes)
{
	$address{ $node->name } = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
	$node->append_conf('postgresql.conf', "store.etcd_anonymous_role = 'postgres'\n"
		  . "store.etcd_listen = '$address{ $node->name }'\n");
	$node->reload;
}
my $leader = $cluster->wait_for_leader;
my ($one, $two) = $cluster->others($leader);

# Begin a call through the JSON gateway of a node; what it answers is in ->{text}.
sub begin
{
	my ($node, $path, %body) = @_;
	my $call = { text => '' };

	$body{$_} = encode_base64($body{$_}, '') for grep { exists $body{$_} } qw(name value key);
	$call->{run} = IPC::Run::start(
		[
			'curl', '-sN', '-m', 120, '-d', encode_json(\%body),
			"http://$address{ $node->name }/v3/$path"
		],
		'>', \$call->{text});
	return $call;
}

sub ask
{
	my $call = begin(@_);

	$call->{run}->finish;
	return eval { decode_json($call->{text}) } // {};
}

# Wait until a call has been told something like this.
sub is_told
{
	my ($call, $pattern, $name) = @_;

	ok(StoreCluster::poll($name, sub {
		$call->{run}->pump_nb;
		return $call->{text} =~ $pattern;
	}), $name) or diag($call->{text});
	return;
}

sub n_keys
{
	my ($prefix) = @_;

	return $one->safe_psql('postgres',
		"SELECT count(*) FROM store.keys WHERE key >= '$prefix' AND key < '$prefix~'");
}

StoreCluster::poll($_->name . ' to answer', sub { ask($_, 'kv/range', key => 'a')->{header} })
  for $cluster->nodes;

# ---------------------------------------------------------------------------
# The services, from one member to another
# ---------------------------------------------------------------------------

# With a lease that outlives the test: nobody renews it.
my $lease = ask($one, 'lease/grant', TTL => 3600)->{ID};
my $first = ask($one, 'lock/lock', name => 'door', lease => $lease);
ok($first->{key}, 'a client has the lock');
my $second = begin($two, 'lock/lock', name => 'door');
StoreCluster::poll('the second to wait', sub { n_keys('door/') == 2 });
my $third = begin($two, 'lock/lock', name => 'door');
StoreCluster::poll('the third to wait', sub { n_keys('door/') == 3 });
$third->{run}->kill_kill;
ok(StoreCluster::poll('its key to go', sub { n_keys('door/') == 2 }),
	'one that does not wait any longer is no longer in the way');

my $office =
  ask($one, 'election/campaign', name => 'office', value => 'first', lease => $lease)->{leader};
my $observer = begin($two, 'election/observe', name => 'office');
is_told($observer, qr/"value":"${\encode_base64('first', '')}"/,
	'an observer is told who is in office');
my $candidate = begin($two, 'election/campaign', name => 'office', value => 'second');
StoreCluster::poll('the candidate to wait', sub { n_keys('office/') == 2 });

$cluster->kill9($leader);
StoreCluster::poll('the next leader', sub { ask($one, 'kv/put', key => 'a')->{header} });
is($second->{text} . $candidate->{text}, '', 'no lock and no office changes hands with the leader');
ok(ask($one, 'lock/unlock', key => decode_base64($first->{key}))->{header}, 'it is given back');
is_told($second, qr/"key":"/, 'and the next client has it');
ok(ask($one, 'election/resign', leader => $office)->{header}, 'who is in office resigns');
is_told($candidate, qr/"rev":"/, 'and the candidate is in');
is_told($observer, qr/"value":"${\encode_base64('second', '')}"/, 'which the observer hears');
is(decode_base64(ask($two, 'election/leader', name => 'office')->{kv}{value}), 'second',
	'and whoever asks');
is(ask($two, 'election/proclaim', leader => $office, value => 'x')->{message},
	'election: not leader', 'who has resigned has no say');
$_->{run}->kill_kill for $second, $candidate, $observer;
$cluster->restart_killed($leader);
$leader = $cluster->wait_for_leader;

# ---------------------------------------------------------------------------
# The official client
# ---------------------------------------------------------------------------

my $go = Borrowed::find_program('go');

sub go
{
	my ($problem) = ('');
	local $ENV{GOTOOLCHAIN} = 'local';

	return '' if IPC::Run::run([ $go, '-C', "$FindBin::RealBin/../../etcd/concurrency", @_ ],
		'<', \undef, '>&', \$problem);
	return $problem || 'failed';
}

my $program = PostgreSQL::Test::Utils::tempdir() . '/etcd_concurrency';
if (!$go)
{
  SKIP: { skip('Go is needed to kill the leader under the Go client\'s locks', 1) }
	done_testing();
	exit;
}
is(go('build', '-o', $program, '.'), '', 'the client is built') or die;

my ($input, $found) = ('', '');
my $clients = IPC::Run::start([ $program, map { $address{ $_->name } } $cluster->nodes ],
	'<', \$input, '>&', \$found, IPC::Run::timer(180));
StoreCluster::poll('all clients to work', sub { $clients->pump_nb; return $found =~ /^working$/m });
$cluster->kill9($leader);
$input .= "\n";
$clients->finish;
note($found);
ok($1 eq '', "Go client: $2") while $found =~ /^(not )?ok - (.*)$/mg;
is($clients->result(0), 0, 'Mutex, Election and STM outlive the leader');

$cluster->restart_killed($leader);
$cluster->wait_all_writable;
is($one->safe_psql('postgres', 'SELECT bool_and(agrees) FROM store.verify()'),
	't', 'all members have the same');
done_testing();
