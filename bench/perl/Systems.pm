# The systems that bench/production compares, all with TLS and client certificates.
#
# A system has a name, the urls of its endpoints, its PostgreSQL nodes, and its other programs.

package Systems;

use strict;
use warnings;
use feature qw(state);

use EtcdCluster;
use Exporter qw(import);
use IPC::Run;
use Network;
use PostgreSQL::Test::Utils;
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(slow_down start_systems start_program postmaster processes family call
  only_on time_crash time_join add_store_server start_store);

# The test library changes these from their defaults.
my $settings = "wal_level = replica\n" . ($ENV{BENCH_SETTINGS} // '') . "\n";
my $store_settings = "store.election_timeout = 1s\nstore.request_timeout = 5s\n$settings";
my $directory = PostgreSQL::Test::Utils::tempdir();
my ($cluster, @programs, $network, $link_ms, @slow_disk);

END
{
	local $? = 0;
	$_->{run}->signal('KILL') for grep { $_->{run}->pumpable } @programs;
}

sub start_program
{
	my (@command) = @_;
	my $run = IPC::Run::start(\@command);

	push @programs, { run => $run, pid => $run->{KIDS}[0]{PID}, command => \@command };
	return $programs[-1];
}

# Delay the links between the members of systems that start from now on, and their flushes.
# etcd makes its own system calls, so a preloaded library could not delay them.  strace stops a new
# process or thread at every system call until it has made a traced one, so the first calls of
# glibc's and of Go's are traced too.
sub slow_down
{
	($link_ms, my $flush_ms) = @_;
	$network = Network->new(1);
	@slow_disk = (
		qw(strace -D -f --seccomp-bpf -qq -o /dev/null -e signal=none),
		-e => 'trace=fsync,fdatasync,set_robust_list,sigaltstack',
		-e => 'inject=fsync,fdatasync:delay_exit=' . 1000 * $flush_ms);
	$ENV{BENCH_SERVER_PREFIX} = "@slow_disk";    ## no critic (RequireLocalizedPunctuationVars)
	return;
}

# Return the port through which other members reach a port.
sub remote_port
{
	my ($port) = @_;
	state %remote;

	return $network ? $remote{$port} //= $network->delayed_port($port, $link_ms) : $port;
}

sub remote_url
{
	my ($url) = @_;

	return $url =~ s/(?<=1:)(\d+)/remote_port($1)/erx;
}

sub postmaster
{
	my ($node) = @_;

	return slurp_file($node->data_dir . '/postmaster.pid') =~ /^(\d+)/x;
}

# Return these processes and their descendants, any of which may exit meanwhile.
sub family
{
	my (@pids) = @_;

	return map {
		($_, family(split q{ }, eval { slurp_file("/proc/$_/task/$_/children") } // ''))
	} @pids;
}

sub processes
{
	my ($system) = @_;

	return ((map { postmaster($_) } @{ $system->{nodes} }),
		map { $_->{pid} } @{ $system->{programs} });
}

sub free_url
{
	return 'https://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
}

# Repeat a request until it succeeds.
sub call
{
	my ($url, $method, $message) = @_;
	my $response;

	sleep 0.1
	  until ($response = $cluster->request(undef, $method, $message, url => $url))->{header};
	return $response;
}

sub start_etcd_member
{
	my ($etcd, $i, $state) = @_;
	my @peers = @{ $etcd->{peers} };
	my @tls = (
		'cert-file=' . $cluster->file('server.crt'),
		'key-file=' . $cluster->file('server.key'),
		'trusted-ca-file=' . $cluster->file('ca.crt'),
		'client-cert-auth');
	my $url = $etcd->{urls}[$i] = free_url();
	my @flags = (
		"name=etcd$i", "data-dir=$directory/etcd$i", "initial-cluster-state=$state",
		'log-level=error', 'quota-backend-bytes=8589934592',
		'initial-cluster=' . join(',', map { "etcd$_=" . remote_url($peers[$_]) } 0 .. $#peers),
		(map { "$_-client-urls=$url" } qw(listen advertise)),
		"listen-peer-urls=$peers[$i]", 'initial-advertise-peer-urls=' . remote_url($peers[$i]),
		@tls, map { "peer-$_" } @tls);

	$etcd->{programs}[$i] = start_program(@slow_disk, 'etcd', map { "--$_" } @flags);
	return $url;
}

sub start_etcd
{
	my $etcd = { name => 'etcd', nodes => [], peers => [ map { free_url() } 0 .. 2 ] };

	start_etcd_member($etcd, $_, 'new') for 0 .. 2;
	return $etcd;
}

# Start a primary whose commits wait for one of two standbys, which is Raft's durability.
sub start_quorum
{
	my $primary = StoreCluster->server('primary', preload => 0, conf => <<"CONF" . $settings);
max_wal_senders = 5
wal_keep_size = 256MB
ssl = on
ssl_cert_file = '@{[ $cluster->file('server.crt') ]}'
ssl_key_file = '@{[ $cluster->file('server.key') ]}'
CONF
	my @standbys = map { PostgreSQL::Test::Cluster->new("standby$_") } 1, 2;
	my $uri = sprintf 'postgres://peer@127.0.0.1:%d/postgres?passfile=%s/passfile'
	  . '&sslmode=verify-full&sslrootcert=%s', $primary->port, $primary->basedir,
	  $cluster->file('ca.crt');

	$primary->backup('base');
	$primary->append_conf('pg_hba.conf', 'hostssl replication peer 127.0.0.1/32 scram-sha-256');
	$cluster->configure($primary, "synchronous_standby_names = 'ANY 1 (*)'");
	for my $standby (@standbys)
	{
		$standby->init_from_backup($primary, 'base', has_streaming => 1);
		$standby->append_conf('postgresql.conf',
			"primary_conninfo = '@{[ remote_url($uri) ]}'\nwal_receiver_create_temp_slot = on");
		$standby->start;
	}
	$primary->poll_query_until('postgres',
		q{SELECT count(*) = 2 FROM pg_stat_replication WHERE sync_state = 'quorum'})
	  or die "the standbys do not connect\n";
	return ($uri, $primary, @standbys);
}

# One kine for each API server.  With its defaults, each round would reopen connections, and wait
# up to 1 s for its last event.  The last one is beside the primary.
sub start_kine
{
	my ($uri, @nodes) = start_quorum();
	my $kine = { name => 'kine', nodes => \@nodes, urls => [ map { free_url() } 0 .. 2 ] };

	for my $url (@{ $kine->{urls} })
	{
		my $endpoint = $url eq $kine->{urls}[-1] ? $uri : remote_url($uri);

		push @{ $kine->{programs} },
		  start_program(
			'kine', "--endpoint=$endpoint", '--listen-address=' . $url =~ s{https://}{}rx,
			qw(--metrics-bind-address=0 --datastore-poll-interval=100ms),
			'--datastore-max-idle-connections=64',
			'--server-cert-file=' . $cluster->file('server.crt'),
			'--server-key-file=' . $cluster->file('server.key'),
			'--trusted-ca-file=' . $cluster->file('ca.crt'));

		# The first one creates the table.
		system_or_bail('load', -tls => $cluster->file(''), -endpoints => $url,
			qw(-clients=1 -operations=1 read));
	}
	return $kine;
}

# The primary is last, like a store's leader.
sub start_plain
{
	my (undef, @nodes) = start_quorum();

	return { name => 'plain', nodes => [ reverse @nodes ], urls => [] };
}

# A follower is first.
sub start_store
{
	my ($name, %params) = @_;
	my $conf = sub {
		my $port = remote_port($_[0]->port);

		return "store.advertise = 'host=127.0.0.1 port=$port dbname=postgres'\n$store_settings"
		  . ($name eq 'baseline' ? $ENV{BASELINE_SETTING} // '' : '');
	};
	my $members = EtcdCluster->new(%params, conf => $conf, beside => $cluster);
	my $leader = $members->wait_for_leader;
	my @nodes = ($members->others($leader), $leader);

	$cluster //= $members;
	return { name => $name, nodes => \@nodes, urls => [ map { $members->url($_) } @nodes ] };
}

# Return an EtcdCluster, the other systems that SYSTEMS allows, that of BASELINE, and store.
sub start_systems
{
	my ($members, @others) = @_;
	my %start = (etcd => \&start_etcd, kine => \&start_kine, plain => \&start_plain);
	my @size = (nodes => $ENV{MEMBERS} // $members);
	my $store = start_store('store', @size);
	my @systems = map { $start{$_}->() } grep { index($ENV{SYSTEMS} // $_, $_) >= 0 } @others;

	push @systems, start_store('baseline', @size, install_path => $ENV{BENCH_BASELINE})
	  if $ENV{BENCH_BASELINE} && @others;
	return ($cluster, @systems, $store);
}

sub add_store_server
{
	my ($name) = @_;

	return $cluster->add_server($name, conf => $store_settings);
}

sub seconds_until_served
{
	my ($url, $start) = @_;

	call($url, 'kv/range', { key => EtcdCluster::b64('a') });
	return time - $start;
}

sub is_follower
{
	my ($url) = @_;
	my $status = call($url, 'maintenance/status');

	return $status->{leader} ne $status->{header}{member_id};
}

# Return the system with the endpoint of its leader, or of a follower, as its only one.
sub only_on
{
	my ($role, $system) = @_;
	my @urls = @{ $system->{urls} };
	my ($url) = grep {
		($role eq 'leader') xor ($system->{name} eq 'kine' ? $_ ne $urls[-1] : is_follower($_))
	} @urls;

	return { %$system, urls => [$url] };
}

# Kill all processes of a follower.  Return the seconds from its restart to a linearizable read.
sub time_crash
{
	my ($system) = @_;
	my ($i) = grep { is_follower($system->{urls}[$_]) } 0 .. 2;
	my ($node, $program) = ($system->{nodes}[$i], $system->{programs}[$i]);
	my @pids = family((processes($system))[$i]);

	$cluster->kill9($node) if $node;
	kill 'KILL', @pids;
	$program->{run}->finish if $program;
	sleep 0.05 while kill 0, @pids;

	my $start = time;
	$node->start if $node;
	$system->{programs}[$i] = start_program(@{ $program->{command} }) if $program;
	return seconds_until_served($system->{urls}[$i], $start);
}

sub join_etcd
{
	my ($etcd) = @_;
	my $contact = $etcd->{urls}[0];

	push @{ $etcd->{peers} }, free_url();
	my $added =
	  call($contact, 'cluster/member/add', { peerURLs => [ $etcd->{peers}[-1] ], isLearner => \1 });
	my $start = time;
	my $url = start_etcd_member($etcd, 3, 'existing');

	call($contact, 'cluster/member/promote', { ID => $added->{member}{ID} });
	return ($url, $start);
}

sub join_store
{
	my ($store) = @_;
	my $node = add_store_server('joined');

	$node->safe_psql('postgres',
		q{CREATE ROLE app LOGIN ROLE endpoint; SELECT store.grant_keys('app', 'write', '')});
	$cluster->start_endpoint($node);
	my $start = time;

	$cluster->join_node($node, $store->{nodes}[0]);
	push @{ $store->{nodes} }, $node;
	return ($cluster->url($node), $start);
}

# Add a learner.  Return the seconds until it is a voter and serves a linearizable read.
sub time_join
{
	my ($system) = @_;

	return seconds_until_served(
		$system->{name} eq 'etcd' ? join_etcd($system) : join_store($system));
}

1;
