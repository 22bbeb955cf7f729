# The timeline of a real control plane shows each decision, and nothing else.

use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin, "$FindBin::RealBin/../tap/lib";

use EtcdCluster;
use IPC::Run;
use Kubernetes;
use Night;
use PostgreSQL::Test::Utils;
use Storectl qw(succeeds);
use Test::More;

my $ENTRY = qr/^  \d\S+ \S+  (.*?(?:added|modified|deleted|terminating))/m;

my $cluster = EtcdCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
my $kubernetes = Kubernetes->new($cluster, prefix => '/prod');
my $dsn = $node->connstr('postgres');
my @mirror = (qw(storectl mirror --origin /mirror --kubeconfig), $kubernetes->kubeconfig);
my $mirror = IPC::Run::start([ @mirror, '--dsn', $dsn ], '<', '/dev/null');

END
{
	local $? = 0;
	$mirror->kill_kill if $mirror;
}

sub await { my ($query) = @_; return $node->poll_query_until('postgres', $query) || die $query }

await(q{SELECT state = 'following' FROM store.mirrors});
my $evening = Night::play($kubernetes, $node);
await(q{SELECT count(*) = 0 FROM store.objects WHERE kind = 'Service' AND name = 'cart'});

$node->safe_psql('postgres', q{CREATE ROLE oncall LOGIN;
	SELECT store.grant_read('oncall', kind => k, origin => NULL)
	FROM unnest('{NULL,Secret}'::text[]) AS k});

for my $origin (qw(/prod /mirror))
{
	my @history =
	  (qw(history -n shop --since), $evening, '--origin', $origin, '--dsn', "$dsn user=oncall");
	my $text = succeeds(\@history, 'history');
	my %lanes = map { /\A(.*)\n((?s:.*))/ } grep { /\n / } split /\n\n/, $text;
	is_deeply(
		{ map { $_ => join ', ', $lanes{$_} =~ /$ENTRY/g } keys %lanes },
		{
			'Deployment web' => 'modified, modified, Pod ' . ($text =~ /Pod (\S+)/)[0] . ' deleted',
			'ConfigMap proxy' => 'modified',
			'Secret database' => 'modified',
			'Job migrate' => 'added',
			'HorizontalPodAutoscaler cart' => 'modified',
			'Deployment cart' => 'modified',
			'RoleBinding debug' => 'added',
			'Cache sessions' => 'StatefulSet sessions modified',
			'Service cart' => 'deleted',
		},
		'the changes that matter');
	like($lanes{'Deployment web'}, qr/containers\[web\]\.image: "web:1.4" -> "web:1.5"/, 'a diff');
	like($lanes{'Deployment cart'}, qr/kube-controller-manager.*\n.*replicas: 2 -> 3/, 'HPA');
	# A slow "kubectl apply" counts as two changes.
	like($text, qr/^1[01] changes.* Hidden: \d+ status updates, \d+ routine/m, 'the counts');

	my $page = "$PostgreSQL::Test::Utils::log_path$origin.html";
	succeeds([ @history, '--html', $page ], '--html');
	unlike(succeeds([ @history, qw(--all --full) ], '--all') . slurp_file($page),
		qr/hunter|aHVudGVy/, 'the Secret stays hidden, also in the annotation of kubectl apply');
}

done_testing();
