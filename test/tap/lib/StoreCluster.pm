
=pod

=head1 NAME

StoreCluster - a replicated store on several servers of this machine

=head1 SYNOPSIS

  use StoreCluster;

  my $cluster = StoreCluster->new('name', nodes => 3);
  my ($one, $two, $three) = $cluster->nodes;
  my $leader = $cluster->wait_for_leader;
  my $writer = $cluster->start_writer($one, 'prefix');

=head1 DESCRIPTION

Every server is a L<PostgreSQL::Test::Cluster>.  The nodes reach each other by
TCP on the loopback address, with a password from a password file; the tests
reach them by the socket in the test's own folder.

Nothing here sleeps for a fixed time: what has to happen is polled for, up to
the time limit of the PostgreSQL test modules.

=cut

package StoreCluster;

use strict;
use warnings;

use Carp;
use Fcntl qw(:flock);
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time usleep);

our $ELECTION_TIMEOUT = 1;

my $PASSWORD = 'not-a-secret';

# Whoever runs the tests, this is the superuser of their servers; the modules of
# PostgreSQL take the name that the operating system knows them by.
$ENV{PGUSER} = 'postgres';

# What a test dies of is else only in its own log.
$SIG{__DIE__} = sub { diag($_[0]) if defined $^S && !$^S; };

# A test that hangs would take all others with it, and not say where.
$SIG{ALRM} = sub {
	alarm 10;    # what it called may have caught this
	diag(Carp::longmess("the test took more than $ENV{TEST_TIME_LIMIT} s"));
	die "out of time\n";
};
alarm($ENV{TEST_TIME_LIMIT} // 0);

my $FINGERPRINT = q{
	SELECT md5(string_agg(object::text, ''
		ORDER BY api_group, version, kind, namespace NULLS FIRST, name))
	FROM store.resources};

=pod

=over

=item StoreCluster->server(name, %params)

A running server that preloads store and is not yet a node: no extension.
C<conf> is added to its configuration, or what it returns for the server if it
is code; C<preload> = 0 leaves the library out.  Members with C<steady> = 1 miss
nobody for a minute, however busy the machine is: who leads is for the test to say.
With C<shim> = 1 its disk, memory, clock and name server do what order() says.
C<allows_streaming> and C<install_path> are passed on.

=cut

sub server
{
	my ($class, $name, %params) = @_;
	my $node = PostgreSQL::Test::Cluster->new($name,
		$params{install_path} ? (install_path => $params{install_path}) : ());
	my $preload = $params{preload} // 1;
	my $host = '127.0.0.1';
	my $passfile = $node->basedir . '/passfile';

	init_data_folder($node, %params);

	append_to_file($passfile, "*:*:*:peer:$PASSWORD\n");
	chmod 0600, $passfile or die "chmod: $!";

	# People come by the socket, which only the owner can reach; nodes by TCP.
	unlink $node->data_dir . '/pg_hba.conf';
	$node->append_conf('pg_hba.conf',
			"local all all trust\n"
		  . "local replication all trust\n"
		  . "host all all 127.0.0.1/32 scram-sha-256\n");

	$node->append_conf('postgresql.conf', "listen_addresses = '$host'\n");
	$node->append_conf('postgresql.conf', "log_statement = none\n");
	$node->append_conf('postgresql.conf', "log_min_duration_statement = -1\n");
	$node->append_conf('postgresql.conf', "fsync = on\n");
	$node->append_conf('postgresql.conf', "max_connections = 30\n");
	$node->append_conf('postgresql.conf', "shared_buffers = 32MB\n");
	if ($preload)
	{
		$node->append_conf('postgresql.conf', "shared_preload_libraries = 'store'\n");
		$node->append_conf('postgresql.conf',
			"store.peer_options = 'user=peer passfile=$passfile'\n");
		$node->append_conf('postgresql.conf', 'store.election_timeout = '
			  . ($params{steady} ? "'1min'\n" : "'${ELECTION_TIMEOUT}s'\n"));
		# what is waited for comes late on a busy machine
		$node->append_conf('postgresql.conf', "store.request_timeout = '60s'\n");
	}
	if ($params{shim})
	{
		append_to_file($node->data_dir . '/torture.orders', "\0" x 64);
		$ENV{LD_PRELOAD} = "$ENV{TESTDIR}/build/torture_shim.so";
	}
	start_first_time($node, $params{conf} // '');
	$node->safe_psql('postgres', "CREATE ROLE peer SUPERUSER LOGIN PASSWORD '$PASSWORD'");
	return $node;
}

# initdb takes a second of the processor, and the tests have 150 servers.  So the first
# data folder it makes is kept, and copied for all others, of all tests.
sub init_data_folder
{
	my ($node, %params) = @_;
	my @options = ('--data-checksums', '-E', 'UTF8', '--locale=C.UTF-8', '-U', 'postgres');

	# A workshop outlives a change of the options.
	my $template = ($ENV{STORE_INITDB_TEMPLATE} // "$ENV{TESTDATADIR}/template")
	  . unpack('%32W*', "@options");
	my $run = \&PostgreSQL::Test::Utils::system_or_bail;

	no warnings 'redefine';
	local *PostgreSQL::Test::Utils::system_or_bail = sub {
		return $run->(@_) if $_[0] ne 'initdb' || $params{install_path};
		open(my $lock, '>', "$template.lock") or die "$template.lock: $!";
		flock($lock, LOCK_EX) or die "flock: $!";
		return $run->('cp', '-RPp', $template, $node->data_dir) if -e $template;
		$run->(@_);

		# A test that is killed here must not leave a partial template.
		$run->('cp', '-RPp', $node->data_dir, "$template.$$");
		return $run->('mv', "$template.$$", $template);
	};
	$node->init(
		allows_streaming => $params{allows_streaming},
		extra => \@options,
		auth_extra => [ '--create-role', 'peer' ]);
	return;
}

# A port that was free a moment ago may have been taken since by somebody else
# on this machine.  As long as nobody knows it, another one will do.
sub start_first_time
{
	my ($node, $conf) = @_;

	for (1 .. 10)
	{
		$node->append_conf('postgresql.conf', ref $conf ? $conf->($node) : $conf);
		return if $node->start(fail_ok => 1);
		last if slurp_file($node->logfile) !~ /Address already in use/;
		$node->{_port} = PostgreSQL::Test::Cluster::get_free_port();
		$node->append_conf('postgresql.conf', 'port = ' . $node->port);
		unlink $node->logfile;
	}
	BAIL_OUT($node->name . ' does not start');
}

=pod

=item StoreCluster->new(%params)

A cluster of C<nodes> servers (3), all voters when this returns.  The rest is for
server().

=cut

sub new
{
	my ($class, %params) = @_;
	my $count = $params{nodes} // 3;
	my $self = bless { nodes => [] }, $class;

	for my $i (1 .. $count)
	{
		my $node = $class->server("node$i", %params);

		push @{ $self->{nodes} }, $node;
		$node->safe_psql('postgres', 'CREATE EXTENSION store');
		$self->join_node($node, $self->{nodes}[0]) if $i > 1;
	}
	return $self;
}

=pod

=item $cluster->join_node(node, contact)

Let a node enter the cluster of another one.

=cut

sub join_node
{
	my ($self, $node, $contact) = @_;

	$node->safe_psql('postgres',
			"SET store.request_timeout = '60s';"
		  . "SELECT store.join('"
		  . $self->address($contact)
		  . "')");
	return;
}

sub address
{
	my ($self, $node) = @_;

	return 'host=127.0.0.1 dbname=postgres port=' . $node->port;
}

sub nodes
{
	my ($self) = @_;

	return @{ $self->{nodes} };
}

# Those whose postmaster should be there.
sub running
{
	my ($self) = @_;

	return grep { defined $_->{_pid} } $self->nodes;
}

=pod

=item $cluster->status(node, column)

One column of store.status, or undef if the node does not answer.

=cut

sub status
{
	my ($self, $node, $column) = @_;
	my ($ret, $stdout) = $node->psql('postgres', "SELECT $column FROM store.status");

	return $ret == 0 ? $stdout : undef;
}

=pod

=item poll(what, code)

Call code until it returns something true, and return that.  Fails the test
and returns undef when the time limit has passed.

=cut

sub poll
{
	my ($what, $code) = @_;
	my $deadline = time() + $PostgreSQL::Test::Utils::timeout_default;

	while (time() < $deadline)
	{
		my $began = time();
		my $result = $code->();

		return $result if $result;

		# A costly probe must leave the processors to what it waits for.
		usleep(time() - $began > 0.3 ? 500_000 : 50_000);
	}
	fail("timed out waiting for $what");
	return;
}

=pod

=item $cluster->wait_for_leader()

The running node that leads, once all running nodes agree who it is.

=cut

sub wait_for_leader
{
	my ($self) = @_;

	return poll(
		'a leader that all running nodes know',
		sub {
			my (%leaders, $leader);

			for my $node ($self->running)
			{
				my $status = $self->status($node, 'leader, state') // return;
				my ($name, $state) = split /\|/, $status;

				$leaders{ $name || return }++;
				$leader = $node if $state eq 'leader';
			}
			return keys %leaders == 1
			  && $leader
			  && $leaders{ $leader->name } ? $leader : undef;
		});
}

# The running nodes that are not $leader.
sub others
{
	my ($self, $leader) = @_;

	return grep { $_ != $leader } $self->running;
}

=pod

=item $cluster->set_election_timeout(value, nodes)

From now on, on these nodes, or on all that run.  With a long one the leader stays.

=cut

sub set_election_timeout
{
	my ($self, $value, @nodes) = @_;

	for my $node (@nodes ? @nodes : $self->running)
	{
		$node->safe_psql('postgres', "ALTER SYSTEM SET store.election_timeout = '$value'");
		$node->reload;
		$node->poll_query_until('postgres',
			"SELECT current_setting('store.election_timeout') = '$value'")
		  or die 'the setting does not come';
	}
	return;
}

=pod

=item order(node, what, value)

Tell the disk, memory, clock or name server of a node what to do.

=cut

# The fields of struct ShimOrders (test/torture/shim.h): where, and as pack() has it.
my %ORDERS = (
	clock_step_us => [ 0, 'q' ],
	sync_delay_ms => [ 8, 'l' ],
	disk_is_full => [ 16, 'l' ],
	shm_is_full => [ 20, 'l' ],
	names_hang => [ 24, 'l' ],
	names_lead_to => [ 28, 'l' ]);

sub order
{
	my ($node, $what, $value) = @_;
	my ($offset, $type) = @{ $ORDERS{$what} };

	open(my $file, '+<', $node->data_dir . '/torture.orders') or die "open: $!";
	seek($file, $offset, 0);
	print $file pack($type, $value);
	close($file) or die "close: $!";
	return;
}

=pod

=item $cluster->term()

The highest term that a running node knows.

=cut

sub term
{
	my ($self) = @_;
	my ($term) = sort { $b <=> $a } map { $self->status($_, 'term') // 0 } $self->running;

	return $term;
}

=pod

=item $cluster->outrun()

Write until a member that is stopped needs a Raft snapshot.  store.log_segment_size should be 1 MB
at most.

=cut

sub outrun
{
	my ($self) = @_;
	my $leader = $self->wait_for_leader;

	# Some messages wait for it in the leader's memory.
	my $missed = $self->status($leader, 'last_index') + 200;
	my $filler = configmap('filler', '');

	return $leader->poll_query_until('postgres', <<"SQL") || die 'the log is not compacted';
SELECT max(first_index) > $missed FROM store.status, generate_series(1, 50) AS i,
	store.put(jsonb_set($filler, '{data,value}',
		(SELECT to_jsonb(string_agg(md5(i || ' ' || n), '')) FROM generate_series(1, 400) AS n)))
SQL
}

=pod

=item $cluster->wait_all_writable()

Every running node takes part again: a barrier on it returns.

=cut

sub wait_all_writable
{
	my ($self) = @_;

	for my $node ($self->running)
	{
		# poll_query_until() counts attempts, and each could take the request timeout.
		poll('a barrier on ' . $node->name,
			sub { return ($node->psql('postgres', 'SELECT store.barrier() > 0'))[1] eq 't' })
		  or die $node->name . ' does not come back';
	}
	return;
}

=pod

=item $cluster->fingerprints()

Name => md5 of all objects, for every running node, each after a barrier.

=cut

sub fingerprints
{
	my ($self) = @_;
	my %result;

	for my $node ($self->running)
	{
		$node->poll_query_until('postgres', 'SELECT store.barrier() > 0');
		$result{ $node->name } = $node->safe_psql('postgres', $FINGERPRINT);
	}
	return %result;
}

=pod

=item $cluster->is_same_everywhere(test_name)

One check: all running nodes have the same objects, and there are some.

=cut

sub is_same_everywhere
{
	my ($self, $name) = @_;
	my %prints = $self->fingerprints;
	my %distinct = map { $_ => 1 } values %prints;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok(keys %distinct == 1 && !exists $distinct{''}, $name)
	  or diag(explain(\%prints));
	return;
}

=pod

=item $cluster->is_verified(test_name)

One check: store.verify() finds the same resources, keys and history on all members.

=cut

sub is_verified
{
	my ($self, $name) = @_;
	my @nodes = $self->nodes;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$_->poll_query_until('postgres', 'SELECT store.barrier() > 0') for @nodes;
	is($nodes[0]->safe_psql('postgres', 'SELECT count(*) FROM store.verify() WHERE agrees'),
		scalar @nodes, $name);
	return;
}

=pod

=item has_problem(node, code, test_name, %expected)

One check: store.problems comes to have a row with this code.  C<members> and C<objects> are
expected as names with spaces between them, and C<health> is the status of store.health().
C<message> is for facts that only the text has.  Each is a string or a pattern, as is the code.

=cut

sub has_problem
{
	my ($node, $code, $name, %expected) = @_;
	my $rows;
	my $is_expected = sub {
		my ($row) = @_;

		return !grep {
			ref $expected{$_} ? $row->{$_} !~ $expected{$_} : $row->{$_} ne $expected{$_}
		} keys %expected;
	};

	$expected{code} = $code;
	my $found = poll("problem $code on " . $node->name, sub {
		(undef, $rows) = $node->psql('postgres', q{
			SELECT json_build_object('code', code, 'message', p.message, 'health', h.status,
				'members', array_to_string(members, ' '), 'objects', array_to_string(objects, ' '))
			FROM store.problems AS p, store.health() AS h});
		return grep { $is_expected->(decode_json($_)) } split /\n/, $rows;
	});

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return ok($found, $name) || diag($rows);
}

=pod

=item becomes_healthy(node, test_name)

One check: store.health() comes to say OK.

=cut

sub becomes_healthy
{
	my ($node, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return ok($node->poll_query_until('postgres', 'SELECT status FROM store.health()', 'OK'), $name)
	  || diag($node->safe_psql('postgres', 'TABLE store.problems'));
}

=pod

=item $cluster->has_no_crashes(test_name)

One check: the servers' logs tell of no segmentation fault; nor, if the server was
built with assertions, of one that failed or of memory written past its end.
Where processes are killed on purpose, nothing else would tell.

=cut

sub has_no_crashes
{
	my ($self, $name) = @_;
	my @found;

	for my $node ($self->nodes)
	{
		# the second is of those whom test/lib/servers.c started
		for my $log (map { slurp_file($_) }
			grep { -e } $node->logfile, $node->data_dir . '/check.log')
		{
			push @found, map { $node->name . ": $_" }
			  $log =~ /^(TRAP: .*|.*(?:problem in alloc set|by signal (?:4|7|8|11)\b).*)/mg;
		}
	}
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(join("\n", @found), '', $name);
	return;
}

=pod

=item configmap(name, value)

A small object as SQL literal.

=cut

sub configmap
{
	my ($name, $value, $namespace) = @_;

	return quote(
		JSON::PP->new->canonical->encode(
			{
				apiVersion => 'v1',
				kind => 'ConfigMap',
				metadata => { name => $name, namespace => $namespace // 'default' },
				data => { value => "$value" }
			}));
}

sub quote
{
	my ($text) = @_;

	$text =~ s/'/''/g;
	return "'$text'";
}

=pod

=item $cluster->start_writer(node, prefix)

A client that puts one object after the other on a node, forever, whatever
errors it gets, and notes what was acknowledged.  stop_writer() ends it and
returns [name, resource_version] of each acknowledged write, in order.
timed_out_writes() returns the errors of those that waited out store.request_timeout.

=cut

my $WRITER = q{
	$| = 1;
	my $prefix = shift;
	for (my $i = 1;; $i++)
	{
		my $name = "$prefix-$i";
		print "SELECT '$name', w.resource_version "
		  . "FROM store.put('{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\", "
		  . "\"metadata\": {\"name\": \"$name\", \"namespace\": \"writers\"}, "
		  . "\"data\": {\"value\": \"$i\"}}') w;\n"
		  or exit;
	}
};

sub start_writer
{
	my ($self, $node, $prefix) = @_;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/" . $node->name . "_$prefix.acks";
	my $errors = "$PostgreSQL::Test::Utils::tmp_check/" . $node->name . "_$prefix.errors";
	my $run = IPC::Run::start(
		[ $^X, '-e', $WRITER, $prefix ],
		'|', [ 'psql', '-XAtq', '-F', '|', '-d', $node->connstr('postgres'), '-f', '-' ],
		'>', $file, '2>', $errors);

	return { run => $run, file => $file, errors => $errors };
}

sub timed_out_writes
{
	my ($writer) = @_;

	return join '', grep { /store\.request_timeout/ } split /^/, slurp_file($writer->{errors});
}

sub acknowledged
{
	my ($writer) = @_;

	return unless -e $writer->{file};
	return map { [ split /\|/ ] }
	  grep { /^\S+\|\d+$/ } split /\n/, slurp_file($writer->{file});
}

=pod

=item wait_for_standby(node, standby)

Until a physical standby has all that the node shows.  The store's rows are committed
asynchronously, and only what is flushed gets there: any other commit sees to that.

=cut

sub wait_for_standby
{
	my ($node, $standby) = @_;

	$node->safe_psql('postgres', q{SELECT pg_logical_emit_message(true, 'flush', '')});
	$node->wait_for_catchup($standby);
	return;
}

=pod

=item wait_for_writes(writer, count)

Until the writer has had count more writes acknowledged than now.

=cut

sub wait_for_writes
{
	my ($writer, $count) = @_;
	my $before = () = acknowledged($writer);

	return poll(
		"$count more acknowledged writes",
		sub {
			my $now = () = acknowledged($writer);
			return $now >= $before + $count;
		});
}

sub stop_writer
{
	my ($writer) = @_;
	my @acknowledged;

	$writer->{run}->kill_kill(grace => 5);
	@acknowledged = acknowledged($writer);
	note("errors of the writer:\n" . slurp_file($writer->{errors}))
	  if -s $writer->{errors};
	return @acknowledged;
}

=pod

=item $cluster->missing_writes(node, @acknowledged)

Those acknowledged writes that the node does not have with the same
resource_version, as text.

=cut

sub missing_writes
{
	my ($self, $node, @acknowledged) = @_;
	my $values = join ', ', map { "('$_->[0]', $_->[1])" } @acknowledged;

	return 'nothing was acknowledged' unless $values;
	$node->poll_query_until('postgres', 'SELECT store.barrier() > 0');
	return $node->safe_psql('postgres', <<"SQL");
SELECT string_agg(a.name || ' at ' || a.version || ': '
	|| coalesce('is at ' || r.resource_version, 'not there'), ', ')
FROM (VALUES $values) AS a(name, version)
LEFT JOIN store.resources r
	ON r.kind = 'ConfigMap' AND r.namespace = 'writers' AND r.name = a.name
WHERE r.resource_version IS DISTINCT FROM a.version
SQL
}

=pod

=item $cluster->kill9(nodes)

SIGKILL the postmasters of these nodes.

=item $cluster->restart_killed(node)

Start a node whose postmaster was killed, once that is gone for good; its
other processes may still be leaving and hold the shared memory.

=cut

sub kill9
{
	my ($self, @victims) = @_;

	$self->{killed}{ $_->name } = $_->{_pid} for @victims;
	$_->kill9 for @victims;
	return;
}

sub restart_killed
{
	my ($self, $node) = @_;
	my $pid = delete $self->{killed}{ $node->name };

	poll('the killed postmaster to be reaped', sub { return !kill(0, $pid) });
	poll(
		'the killed server to start',
		sub {
			return 1 if $node->start(fail_ok => 1);
			# the module takes the process id from a file that is out of date
			$node->{_pid} = undef;
			return 0;
		});
	return;
}

=pod

=item through_sessions(node, yes)

From now on what other members say to this node passes through sessions, a statement
each, as on an encrypted connection; or not any more.

=cut

sub through_sessions
{
	my ($node, $yes) = @_;
	my ($from, $to) = $yes ? qw(raft_stream raft_dam) : qw(raft_dam raft_stream);

	$node->safe_psql('postgres', "ALTER PROCEDURE store_internal.$from RENAME TO $to");
	$node->safe_psql('postgres', q{
		SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
		WHERE application_name LIKE 'store connection from %'});
	return;
}

=pod

=item link_from(node, sender)

The process that receives on this node what another one says; waits for it.
Call through_sessions() first.  The sender drops messages until the handshake is
complete, so this waits for that too.

=cut

sub link_from
{
	my ($node, $sender) = @_;
	my $name = $sender->name;
	my $pid = poll("a connection from $name", sub { $node->safe_psql('postgres', qq{SELECT pid
		FROM pg_stat_activity WHERE application_name = 'store connection from $name'
			AND state = 'idle' AND query ~ 'raft_receive'}) });

	$sender->poll_query_until('postgres',
		"SELECT connected FROM store.members WHERE name = '@{[ $node->name ]}'")
	  or die "$name did not complete its connection";
	return $pid;
}

=pod

=item manifests()

Real objects, a line of JSON each: of the file named by STORE_MANIFESTS, or of
the demo data.

=cut

sub manifests
{
	my @files = $ENV{STORE_MANIFESTS} || sort glob('scripts/demo-data/*.jsonl');

	note("manifests of @files");
	return grep { /\S/ } map { split /\n/, slurp_file($_) } @files;
}

=pod

=item sqlstate(node, sql)

Run SQL that should fail; returns (SQLSTATE, whole error text).  The
SQLSTATE is '' if it did not fail.

=item sqlstate_at_timeout(node, sql)

The SQLSTATE of a request that the store accepts but cannot finish.  It gets a short
store.request_timeout, which is doubled for as long as the result is RS503, because a busy
machine may not get as far as accepting it.

=back

=cut

sub sqlstate
{
	my ($node, $sql) = @_;
	my $start = time();
	my ($ret, $stdout, $stderr) = $node->psql('postgres', "\\set VERBOSITY verbose\n$sql");
	my $seconds = time() - $start;
	my ($state) = $stderr =~ /ERROR:  (\w{5}):/;

	note("after ${seconds} s: $stderr");
	return ($state // '', $stderr);
}

sub sqlstate_at_timeout
{
	my ($node, $sql) = @_;
	my $timeout_ms = 250;

	return poll(
		'a request to be accepted',
		sub {
			$timeout_ms *= 2;
			my ($state) = sqlstate($node, "SET store.request_timeout = $timeout_ms; $sql");

			return $state ne 'RS503' && ($state || '00000');
		});
}

1;
