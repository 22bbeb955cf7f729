# An unchanged kube-apiserver and its controllers on three members: "make kubernetes-cluster".
# Once it stores protobuf, and once JSON.  kubectl is served while the leader is killed, and
# store.objects has each object that kubectl lists, as kubectl shows it.

use strict;
use warnings;

use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;
use Time::HiRes qw(time);

# How long a request may fail, in seconds, and how many are sent after the kill.
my $LONGEST = 5;
my $REQUESTS = 60;

my $folder = PostgreSQL::Test::Utils::tempdir;
my $json = JSON::PP->new->canonical;
my %port;
my @programs;
my $cluster = StoreCluster->new(conf => sub {
	my ($node) = @_;

	$port{ $node->name } = PostgreSQL::Test::Cluster::get_free_port();
	return <<"EOC";
store.etcd_listen = '127.0.0.1:$port{$node->name}'
store.etcd_anonymous_role = 'postgres'
max_connections = 60
EOC
});

# They end with this process, however that ends.
END
{
	local $?;
	$_->kill_kill for grep { $_->pumpable } @programs;
}

# Start a program; its log is among those of the test.
sub start
{
	my ($name, @command) = @_;

	push @programs, IPC::Run::start(\@command, '<', '/dev/null',
		'>', "$PostgreSQL::Test::Utils::log_path/$name.log", '2>&1');
	return $programs[-1];
}

sub stop
{
	my ($program) = @_;

	$program->signal('TERM');
	StoreCluster::poll('a program to end', sub { $program->reap_nb; !$program->pumpable });
	return;
}

# What a format's kubectl prints; undef if it fails.
my $last_error = '';
sub kubectl
{
	my ($format, @args) = @_;
	my $input = ref $args[-1] ? $json->encode(pop @args) : '';
	my $out = '';

	$last_error = '';
	return IPC::Run::run([ 'kubectl', "--kubeconfig=$folder/$format.config",
			"--cache-dir=$folder/$format.cache", '--request-timeout=30s', @args ],
		'<', \$input, '>', \$out, '2>', \$last_error) ? $out : undef;
}

sub works
{
	my ($format, $what, @args) = @_;

	ok(defined kubectl($format, @args), "$format: $what") or diag($last_error);
	return;
}

# Start what stores its objects like this, below a prefix of this name.
sub start_kubernetes
{
	my ($format, $media_type) = @_;
	my ($api_port, $manager_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
	my @keys = ("--service-account-key-file=$folder/key",
		"--service-account-signing-key-file=$folder/key", '--service-account-issuer=https://test');

	append_to_file("$folder/$format.config", $json->encode({
		apiVersion => 'v1', kind => 'Config', 'current-context' => 'test',
		clusters => [ { name => 'test', cluster => { server => "https://127.0.0.1:$api_port",
			'insecure-skip-tls-verify' => JSON::PP::true } } ],
		users => [ { name => 'test', user => { token => 'not-a-secret' } } ],
		contexts => [ { name => 'test', context => { cluster => 'test', user => 'test' } } ] }));
	# (nothing calls the address that it advertises, which may not be a loopback one)
	start("$format-apiserver", 'kube-apiserver',
		'--etcd-servers=' . join(',', map { "http://127.0.0.1:$port{$_->name}" } $cluster->nodes),
		"--etcd-prefix=/$format", "--storage-media-type=$media_type",
		'--bind-address=127.0.0.1', "--secure-port=$api_port", '--advertise-address=192.0.2.1',
		"--cert-dir=$folder/$format", "--token-auth-file=$folder/tokens",
		'--authorization-mode=RBAC', '--service-cluster-ip-range=10.96.0.0/16', @keys);
	StoreCluster::poll('kube-apiserver',
		sub { (kubectl($format, qw(get --raw /readyz)) // '') eq 'ok' });
	start("$format-controllers", 'kube-controller-manager',
		"--kubeconfig=$folder/$format.config", '--bind-address=127.0.0.1',
		"--secure-port=$manager_port", "--cert-dir=$folder/$format",
		"--service-account-private-key-file=$folder/key");
	return @programs[ -2, -1 ];
}

sub count
{
	my ($format, @what) = @_;

	return scalar(() = (kubectl($format, 'get', '-o', 'name', @what) // '') =~ /\n/g);
}

# A custom kind, and one of it.
my $DEFINITION = {
	apiVersion => 'apiextensions.k8s.io/v1', kind => 'CustomResourceDefinition',
	metadata => { name => 'gadgets.example.com' },
	spec => { group => 'example.com', scope => 'Namespaced',
		names => { plural => 'gadgets', singular => 'gadget', kind => 'Gadget' },
		versions => [ { name => 'v1', served => JSON::PP::true, storage => JSON::PP::true,
			schema => { openAPIV3Schema => { type => 'object', properties => { spec => {
				type => 'object', 'x-kubernetes-preserve-unknown-fields' => JSON::PP::true } } } }
			} ] } };

sub gadget
{
	my ($size) = @_;

	return { apiVersion => 'example.com/v1', kind => 'Gadget',
		metadata => { name => 'g', namespace => 'shop' },
		spec => { size => $size, ratio => 0.25 } };
}

# What kubectl does, in turn, to the n-th object.
my @requests = (
	sub { (qw(create configmap -n shop), "after-$_[0]", "--from-literal=n=$_[0]") },
	sub { (qw(get deployments -n shop -o name)) },
	sub { (qw(patch deployment frontend -n shop -p), qq({"metadata":{"labels":{"n":"$_[0]"}}})) },
	sub { (qw(apply --server-side -f -), gadget($_[0])) },
	sub { (qw(scale deployment/catalog -n shop), '--replicas=' . (1 + $_[0] % 3)) });

# Send requests, each until it is answered; returns the longest time that one took, and
# how many were answered at once.
sub send_requests
{
	my ($format) = @_;
	my ($longest, $at_once) = (0, 0);

	for my $n (1 .. $REQUESTS)
	{
		my @args = $requests[ $n % @requests ]->($n);
		my $started = time();
		my $tries = 0;

		# what was created, but not acknowledged, is there
		StoreCluster::poll("kubectl @args", sub {
			$tries++;
			return defined kubectl($format, @args) || $last_error =~ /AlreadyExists/;
		}) or BAIL_OUT($last_error);
		note(sprintf('%s: %s %s: %d tries, %.1f s', $format, @args[ 0, 1 ], $tries,
				time() - $started))
		  if $tries > 1 || time() - $started > 1;
		$at_once++ if $tries == 1;
		$longest = time() - $started if time() - $started > $longest;
	}
	return ($longest, $at_once);
}

# Objects by kind, namespace and name.  Events are there twice, by an old and a new name.
sub by_key
{
	return map {
		join(' ', @{$_}{qw(apiVersion kind)}, @{ $_->{metadata} }{qw(namespace name)}) => $_
	} @_;
}

# Objects that kubectl lists and SQL does not show like this.  Those that change by
# themselves need another look.
sub differences
{
	my ($format, $node, $n) = @_;
	my @types = grep { !/^(?:componentstatuses|events\.events\.k8s\.io)$/ }
	  split ' ', kubectl($format, qw(api-resources --verbs=list -o name));
	no warnings 'uninitialized';
	my %listed = by_key(@{ decode_json(kubectl($format, 'get', join(',', @types),
				qw(-A -o json --show-managed-fields)))->{items} });

	$node->safe_psql('postgres', 'SELECT store.barrier()');
	my %stored = by_key(map { decode_json($_) } split /\n/, $node->safe_psql('postgres',
			"SELECT object FROM store.objects WHERE origin = '/$format'"));
	$$n = keys %listed;
	return map { "$_\n" . $json->encode($listed{$_}) . "\n" . $json->encode($stored{$_} // {}) }
	  grep { $json->encode($listed{$_}) ne $json->encode($stored{$_} // {}) } sort keys %listed;
}

run_log([ 'openssl', 'genrsa', '-out', "$folder/key", 2048 ]);
append_to_file("$folder/tokens", "not-a-secret,admin,1,system:masters\n");
for my $case ([ protobuf => 'application/vnd.kubernetes.protobuf' ], [ json => 'application/json' ])
{
	my ($format, $media_type) = @$case;
	my ($api, $manager) = start_kubernetes($format, $media_type);

	works($format, "apply $_", 'apply', '-f', "scripts/demo-data/$_.jsonl")
	  for qw(shop platform observability);
	works($format, 'create a kind', qw(create -f -), $DEFINITION);
	StoreCluster::poll('the kind', sub { defined kubectl($format, qw(get gadgets.example.com)) });
	StoreCluster::poll('controllers to make Pods', sub { count($format, qw(pods -n shop)) == 9 });
	works($format, 'server-side apply', qw(apply --server-side -f -), gadget(0));
	works($format, 'scale', qw(scale deployment/frontend -n shop --replicas=5));
	StoreCluster::poll('more Pods', sub { count($format, qw(pods -n shop)) == 11 });

	my $told = '';
	push @programs, IPC::Run::start([ 'kubectl', "--kubeconfig=$folder/$format.config",
			qw(get configmaps -n shop -w -o name) ], '<', '/dev/null', '>', \$told, '2>&1');
	my $watch = $programs[-1];
	StoreCluster::poll('a watch', sub { $watch->pump_nb; $told =~ /frontend/ });

	my $leader = $cluster->wait_for_leader;
	$cluster->kill9($leader);
	my ($longest, $at_once) = send_requests($format);
	cmp_ok($longest, '<', $LONGEST, "$format: each of $REQUESTS requests after the kill is"
		  . sprintf(' answered within %d s (%.1f s, %d at once)', $LONGEST, $longest, $at_once));
	$cluster->restart_killed($leader);
	$cluster->wait_all_writable;
	my @created = grep { $_ % @requests == 0 } 1 .. $REQUESTS;
	StoreCluster::poll('events', sub { $watch->pump_nb; $told =~ /after-$created[-1]\n/ });
	is(join(' ', $told =~ /after-(\d+)/g), "@created", "$format: the watch went on, without a gap");
	$watch->kill_kill;

	works($format, 'delete a namespace, with the controllers', qw(delete namespace platform));
	$leader->safe_psql('postgres', 'SELECT store.barrier()');
	is($leader->safe_psql('postgres',
			"SELECT count(*) FROM store.objects WHERE origin = '/$format'"
			  . " AND (namespace = 'platform' OR (kind, name) = ('Namespace', 'platform'))"),
		0, "$format: with all that was in it");

	stop($manager);
	my (@differ, $n);
	StoreCluster::poll('SQL to show what kubectl does',
		sub { @differ = differences($format, $leader, \$n); !@differ });
	is(scalar(@differ), 0, "$format: SQL shows all $n objects as kubectl does");
	diag($_) for grep { defined } @differ[ 0 .. 4 ];
	stop($api);
}

done_testing();
