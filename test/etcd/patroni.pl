# Patroni keeps two PostgreSQL servers of its own by the endpoint of a store: "make patroni".
# It logs in with a password, and may use its own keys alone.  A leader of the store that is
# killed costs it nothing; for its own primary that is killed it promotes the other one.

use strict;
use warnings;

use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $TTL = 20;    # seconds: the least that Patroni takes
my $PASSWORD = 'not-a-secret';

my $json = JSON::PP->new->canonical;
my $folder = PostgreSQL::Test::Utils::tempdir_short;
my $bin_dir = `pg_config --bindir`;
my %port;
my %patroni;    # by their names
my $cluster = StoreCluster->new(conf => sub {
	my ($node) = @_;

	$port{ $node->name } = PostgreSQL::Test::Cluster::get_free_port();
	return "store.etcd_listen = '127.0.0.1:$port{$node->name}'\n";
});

chomp $bin_dir;

# The processes of a Patroni and its server end with this one, however that ends.
END
{
	local $?;
	stop($_) for keys %patroni;
}

sub stop
{
	my ($name) = @_;
	my ($postmaster) = -e "$folder/$name/postmaster.pid"
	  ? slurp_file("$folder/$name/postmaster.pid") =~ /^(\d+)/ : ();

	$patroni{$name}{run}->kill_kill if $patroni{$name}{run};
	delete $patroni{$name}{run};
	kill 'KILL', $postmaster if $postmaster;
	return;
}

sub start
{
	my ($name) = @_;
	my $patroni = $patroni{$name} //= {
		api => PostgreSQL::Test::Cluster::get_free_port(),
		port => PostgreSQL::Test::Cluster::get_free_port() };
	my $file = "$folder/$name.yml";

	unlink $file;
	append_to_file($file, $json->encode({
		scope => 'other', name => $name,
		restapi => { listen => "127.0.0.1:$patroni->{api}",
			connect_address => "127.0.0.1:$patroni->{api}" },
		etcd3 => { hosts => [ map { "127.0.0.1:$port{$_->name}" } $cluster->nodes ],
			username => 'patroni', password => $PASSWORD },
		bootstrap => {
			dcs => { ttl => $TTL, loop_wait => 2, retry_timeout => 5,
				postgresql => { use_pg_rewind => JSON::PP::true } },
			initdb => [ { encoding => 'UTF8' }, 'data-checksums' ] },
		postgresql => {
			listen => "127.0.0.1:$patroni->{port}", connect_address => "127.0.0.1:$patroni->{port}",
			data_dir => "$folder/$name", bin_dir => $bin_dir, pgpass => "$folder/$name.pass",
			authentication => { map { $_ => { username => $_, password => $PASSWORD } }
				  qw(superuser replication) },
			parameters => { unix_socket_directories => $folder },
			pg_hba => [ 'local all all trust', 'host all all 127.0.0.1/32 scram-sha-256',
				'host replication all 127.0.0.1/32 scram-sha-256' ] } }));
	$patroni->{run} = IPC::Run::start([ 'patroni', $file ], '<', '/dev/null',
		'>>', "$PostgreSQL::Test::Utils::log_path/$name.log", '2>&1');
	return;
}

# The members as Patroni knows them: the name of the leader, and how many replicas stream.
sub members
{
	for my $patroni (grep { $_->{run} } values %patroni)
	{
		my $answer = '';

		IPC::Run::run([ 'curl', '-s', '-m', 5, "http://127.0.0.1:$patroni->{api}/cluster" ],
			'>', \$answer);
		my $members = (eval { decode_json($answer) } // {})->{members} // next;
		my ($leader) = grep { $_->{role} eq 'leader' && $_->{state} eq 'running' } @$members;

		return ($leader ? $leader->{name} : '',
			scalar grep { $_->{role} eq 'replica' && $_->{state} =~ /^(?:running|streaming)$/ }
			  @$members);
	}
	return ('', 0);
}

sub wait_for_members
{
	my ($what, $is_leader, $replicas) = @_;
	my $leader;

	ok(StoreCluster::poll($what, sub {
				($leader, my $n) = members();
				return $leader ne '' && $is_leader->($leader) && $n >= $replicas;
			}), $what);
	return $leader;
}

# What psql says to a statement on one of them.
sub sql
{
	my ($name, $statement) = @_;
	my ($out, $err) = ('', '');

	IPC::Run::run([ "$bin_dir/psql", '-XAtq', '-h', $folder, '-p', $patroni{$name}{port},
			'-U', 'superuser', '-d', 'postgres', '-c', $statement ], '>', \$out, '2>', \$err);
	chomp $out;
	return $out . $err;
}

for my $node ($cluster->nodes)
{
	$node->safe_psql('postgres', "CREATE ROLE patroni LOGIN PASSWORD '$PASSWORD';"
		  . "SELECT store.grant_keys('patroni', 'write', '/service/')");
}
start('one');
my $primary = wait_for_members('one server is the primary', sub { 1 }, 0);
start('two');
wait_for_members('the other one follows', sub { $_[0] eq $primary }, 1);
my $standby = $primary eq 'one' ? 'two' : 'one';
is(sql($primary, 'CREATE TABLE t AS SELECT 1 AS n'), '', 'it takes writes');

my $leader = $cluster->wait_for_leader;
$cluster->kill9($leader);
$cluster->wait_for_leader;
my $renewed = sub {
	my ($node) = $cluster->running;

	return $node->safe_psql('postgres', q{SELECT sum(version) FROM store.keys
		WHERE key = '/service/other/status'});
};
my $before = $renewed->();
sql($primary, 'INSERT INTO t VALUES (2)');
StoreCluster::poll('Patroni to write through another member', sub { $renewed->() > $before });
is((members())[0], $primary, 'the primary stays while the leader of the store is killed');
$cluster->restart_killed($leader);

# Replication is asynchronous, and Patroni calls a standby "running" before it streams.
StoreCluster::poll('the standby to catch up',
	sub { sql($standby, 'SELECT count(*) FROM t') eq '2' });

# After SIGTERM, Patroni would release its key.  Now the store must expire the lease.
$patroni{$primary}{run}->signal('KILL');
stop($primary);
wait_for_members('the other one is promoted when the primary is killed',
	sub { $_[0] eq $standby }, 0);

# Patroni takes the leader's key before it promotes the server.
StoreCluster::poll('the promotion', sub { sql($standby, 'SELECT pg_is_in_recovery()') eq 'f' });
is(sql($standby, 'INSERT INTO t VALUES (3); SELECT count(*) FROM t'), 3,
	'with all that was written');
start($primary);
wait_for_members('the old primary comes back as a standby', sub { $_[0] eq $standby }, 1);

done_testing();
