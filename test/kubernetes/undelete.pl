# "make kubernetes-undelete": namespaces are deleted and restored through a real API server, again
# and again, while all controllers run.  The history of one comes from the cluster's own store, and
# that of the other from an API mirror.  Every other round, the first attempt is killed halfway.

use strict;
use warnings;

use EtcdCluster qw(b64);
use IPC::Run;
use Kubernetes;
use PostgreSQL::Test::Utils;
use Shop;
use Storectl qw(succeeds fails);
use Test::More;

my $ROUNDS = $ENV{ROUNDS} || 10;
my $OBSERVED_SECONDS = 60;
my %ORIGINS = (direct => '/registry', mirrored => '/copy');
my @NAMESPACES = sort keys %ORIGINS;

my $cluster = EtcdCluster->new;
my ($follower) = $cluster->others($cluster->wait_for_leader);
my $kubernetes = Kubernetes->new($cluster);
my @api = ('--kubeconfig', $kubernetes->kubeconfig);

sub sql
{
	my ($query) = @_;

	return $follower->safe_psql('postgres', "SELECT store.barrier() \\gset\n$query");
}

sub as_role { my ($role) = @_; return ('--dsn', $follower->connstr('postgres') . " user=$role") }

# Kill the command as soon as it has created a claim.
sub interrupt
{
	my ($name, @command) = @_;
	my $run = IPC::Run::start([ 'storectl', @command ], '>&', \my $output);

	StoreCluster::poll("a claim in $name", sub {
		sql(qq{SELECT count(*) FROM store.keys
			WHERE (origin, kind, namespace) = ('/registry', 'PersistentVolumeClaim', '$name')})
	});
	$run->signal('KILL');
	$run->finish;
	return;
}

$cluster->add_role('copier', write => '');
$cluster->add_role('oncall');
$cluster->sql_everywhere(qq{SELECT store.grant_read('oncall', origin => '$_'),
	store.grant_read('oncall', kind => 'Secret', origin => '$_')}) for values %ORIGINS;
Shop::define($kubernetes);
$kubernetes->start_controllers;
$kubernetes->start('storectl', 'mirror', as_role('copier'), @api,
	qw(--origin /copy --secret-values));
Shop::create($kubernetes, $_) for @NAMESPACES;
my %before = map { $_ => Shop::without_job(Shop::contents($kubernetes, $_)) } @NAMESPACES;

for my $round (1 .. $ROUNDS)
{
	$kubernetes->kubectl(qw(delete namespace), @NAMESPACES);
	my $start = sql('SELECT store.barrier()');
	for my $name (@NAMESPACES)
	{
		my @undelete = ('undelete', "namespace/$name", '--yes', "--origin=$ORIGINS{$name}",
			as_role('oncall'), @api);

		interrupt($name, @undelete) if $round % 2 == 0;
		succeeds(\@undelete, "round $round: $name is restored");
	}
	my @observe = (qw(wait -n mirrored --for=delete pvc --all), "--timeout=${OBSERVED_SECONDS}s");
	like(($kubernetes->try_kubectl(@observe))[2], qr/timed out/, "round $round: a minute passes");
	is_deeply(Shop::contents($kubernetes, $_), $before{$_},
		"round $round: $_ has its " . @{ $before{$_} } . ' objects, and no others') for @NAMESPACES;
	is(sql(qq{SELECT count(*) FROM store.key_history
			WHERE revision > $start AND origin = '/registry' AND kind <> 'Event'
				AND (deleted AND namespace <> 'kube-system' OR name LIKE 'payout%')}),
		0, "round $round: nothing was deleted meanwhile, and no Job ran");
	Shop::finish_job($kubernetes, $_) for @NAMESPACES;
}

# Encrypted Secrets take the raw path first.
append_to_file($cluster->file('encryption'), <<"YAML");
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [{aesgcm: {keys: [{name: test, secret: "${\b64('k' x 32)}"}]}}, {identity: {}}]
YAML
$kubernetes->stop('kube-apiserver');
$kubernetes->start_api('--encryption-provider-config=' . $cluster->file('encryption'));
$kubernetes->kubectl(qw(create namespace sealed));
$kubernetes->kubectl(qw(create secret generic db --from-literal=password=hunter2 -n), $_)
  for qw(sealed default);
$kubernetes->kubectl(qw(create deployment web --image=app:1 -n sealed));
$kubernetes->kubectl(qw(delete namespace sealed));

my @undelete = (qw(undelete namespace/sealed --yes --origin /registry), as_role('copier'));
fails([ @undelete, @api, '--dry-run' ], 1, qr/without Secret.*--kind Secret/s,
	'the API alone fails');
succeeds([ @undelete, qw(--kind secret) ], 'the raw path restores the Secret');
succeeds([ @undelete, @api ], 'and the API server the rest');
is($kubernetes->get(qw(secret/db -n sealed))->{data}{password}, b64('hunter2'), 'it is readable');
ok(Shop::await_pods($kubernetes, 'sealed', 1), 'the Deployment has its Pod');

done_testing();
