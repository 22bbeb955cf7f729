# The timeline of a real control plane shows each decision, and nothing else.

use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin, "$FindBin::RealBin/../tap/lib";

use EtcdCluster;
use Kubernetes;
use Night;
use PostgreSQL::Test::Utils;
use Storectl qw(succeeds);
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
my $evening = Night::play(Kubernetes->new($cluster), $node);

$node->safe_psql('postgres', q{CREATE ROLE oncall LOGIN;
	SELECT store.grant_read('oncall', kind => k, origin => '/registry')
	FROM unnest('{NULL,Secret}'::text[]) AS k});
my @history = (qw(history -n shop --origin /registry --since), $evening,
	'--dsn', $node->connstr('postgres') . ' user=oncall');

my $text = succeeds(\@history, 'history');
my %lanes = map { /\A(.*)\n((?s:.*))/ } grep { /\n / } split /\n\n/, $text;
is_deeply(
	{ map { $_ => join ", ", $lanes{$_} =~ m{^  \d\S+ \S+  (.*?(?:added|modified|deleted))}mg }
		  keys %lanes },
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
like($lanes{'Deployment web'}, qr/containers\[web\]\.image: "web:1.4" -> "web:1.5"/, 'the rollout');
like($lanes{'Deployment cart'}, qr/by kube-controller-manager\n.*replicas: 2 -> 3/, 'the HPA');
like($text, qr/^11 changes\. Hidden: \d+ status updates, \d+ routine/m, 'the rest is counted');

my $page = "$PostgreSQL::Test::Utils::log_path/night.html";
succeeds([ @history, '--html', $page ], '--html');
unlike(succeeds([ @history, qw(--all --full) ], '--all') . slurp_file($page),
	qr/hunter|aHVudGVy/, 'the Secret stays hidden, also in the annotation of kubectl apply');

done_testing();
