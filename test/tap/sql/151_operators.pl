# The operators in examples/operator pass one drill: two copies, the node that the leading one
# is connected to killed, that copy killed, the next one stopped, and the resource deleted.
# Each is short: without comments at most 80 lines in Python and JavaScript, 150 in others.

use strict;
use warnings;

use IPC::Run;
use Languages;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new;
my @nodes = $cluster->nodes;

$cluster->wait_for_leader;
$nodes[0]->safe_psql('postgres', q{SELECT store.register('{"apiVersion": "apiextensions.k8s.io/v1",
	"kind": "CustomResourceDefinition", "metadata": {"name": "sites.example.com"},
	"spec": {"group": "example.com", "scope": "Namespaced",
	"names": {"kind": "Site", "plural": "sites"}, "versions": [{"name": "v1", "served": true,
	"storage": true, "subresources": {"status": {}}, "schema": {"openAPIV3Schema":
	{"type": "object", "properties": {
	"spec": {"type": "object", "properties": {"title": {"type": "string"}}},
	"status": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}}}]}}')});
for my $node (@nodes)
{
	$node->safe_psql('postgres', q{
		CREATE ROLE app LOGIN PASSWORD 'no-secret';
		SELECT store.grant_write('app', 'example.com', 'Site', 'shop');
		SELECT store.grant_write('app', '', 'ConfigMap', 'shop');
		SELECT store.grant_write('app', 'coordination.k8s.io', 'Lease', 'default')});
}

# The answer of any node that runs and takes part.
sub ask
{
	my ($sql) = @_;
	my ($node) = $cluster->running;

	$node->poll_query_until('postgres', 'SELECT store.barrier() > 0');
	return $node->safe_psql('postgres', $sql);
}

# This server accepts connections and fails all calls, like a member that is cut off.
my $useless = StoreCluster->server('useless');
$useless->safe_psql('postgres', q{CREATE ROLE app LOGIN PASSWORD 'no-secret'});

my $serial = 0;

# A copy of the operator, which asks another node first than the last one.
sub start_copy
{
	my ($language) = @_;
	my $name = "$language-" . ++$serial;
	my @ports = map { $_->port } @nodes;
	my $output = "$PostgreSQL::Test::Utils::tmp_check/$name.out";

	push @ports, splice @ports, 0, $serial % @ports;
	local $ENV{PGUSER} = 'app';
	local $ENV{PGPASSWORD} = 'no-secret';
	local $ENV{PGAPPNAME} = $name;
	my @commands =
	  map { [ Languages::command($language, 'examples/operator', 'sites', $_) ] } $useless->port,
	  @ports;
	my @command = (@{ shift @commands }, map { $_->[-1] } @commands);
	return {
		name => $name,
		output => $output,
		run => IPC::Run::start(\@command, '<', \undef, '>', $output, '2>&1')
	};
}

sub pid_of
{
	return $_[0]{run}{KIDS}[0]{PID};
}

# The one of these copies that leads, once one of them does.
sub leading
{
	my (@copies) = @_;

	return StoreCluster::poll(
		'a copy that leads',
		sub {
			my $holder = ask(q{SELECT object #>> '{spec,holderIdentity}' FROM store.resources
				WHERE kind = 'Lease' AND name = 'sites'});
			return (grep { $holder =~ /-@{[pid_of($_)]}$/ } @copies)[0];
		});
}

# Create a Site, and wait until it has its page.
sub is_served
{
	my ($name, $test) = @_;

	ask(qq{SELECT store.create('{"apiVersion": "example.com/v1", "kind": "Site",
		"metadata": {"name": "$name", "namespace": "shop"}, "spec": {"title": "$name"}}')});
	my $page = StoreCluster::poll("the page of $name", sub { ask(qq{
		SELECT page.object #>> '{data,index.html}' FROM store.resources AS page
		JOIN store.resources AS site USING (namespace, name)
		WHERE page.kind = 'ConfigMap' AND site.kind = 'Site' AND name = '$name'
			AND site.object #>> '{status,phase}' = 'Ready'}) });
	return is($page, "<h1>$name</h1>", $test);
}

my %source = (
	python => [ 'sites.py', 80 ],
	js => [ 'sites.js', 80 ],
	go => [ 'sites.go', 150 ],
	java => [ 'Sites.java', 150 ]);

for my $language (sort keys %source)
{
	my ($file, $most) = @{ $source{$language} };
	my $program = slurp_file("examples/operator/$file");
	$program =~ s{^[ \t]*""".*?"""$|^[ \t]*/\*.*?\*/$|^[ \t]*(?:\#|//).*?$}{}gms;
	cmp_ok(scalar(() = $program =~ /\S.*/g), '<=', $most, "$file is short");
}

for my $language (Languages::names())
{
	my @copies = map { start_copy($language) } 1 .. 2;

	is_served("$language-one", "$language: a Site gets its page and its status");

	my $leader = leading(@copies);
	my ($node) = grep { $_->safe_psql('postgres', qq{SELECT count(*) FROM pg_stat_activity
		WHERE application_name = '$leader->{name}'}) } @nodes;
	$cluster->kill9($node);
	is_served("$language-two", "$language: the next one, too, after the leading copy's node died");
	$cluster->restart_killed($node);
	$cluster->wait_all_writable;

	$leader = leading(@copies);
	kill 'KILL', pid_of($leader);
	@copies = ((grep { $_ != $leader } @copies), start_copy($language));
	is_served("$language-three", "$language: another copy goes on when the leading one died");

	$leader = leading(@copies);
	kill 'STOP', pid_of($leader);
	is_served("$language-four", "$language: and when it is stopped");
	isnt(leading(@copies), $leader, "$language: which leads then");
	kill 'CONT', pid_of($leader);
	is_served("$language-five", "$language: both go on when it wakes up");

	ask(q{SELECT store.delete('Site', name, namespace, 'example.com/v1') FROM store.resources
		WHERE kind = 'Site'});
	StoreCluster::poll("the end of $language", sub { ask(q{
		SELECT count(*) = 0 FROM store.resources WHERE namespace = 'shop'}) eq 't' });
	my $output = join '', map { slurp_file($_->{output}) } @copies;
	my %released = map { $_ => 1 } $output =~ /^released (.*)/mg;
	is(keys %released, 5, "$language: each was released before it went");
	is(ask(q{SELECT string_agg(DISTINCT reason, ',') FROM store.events
		WHERE kind = 'ConfigMap' AND type = 'DELETED'}),
		'garbage_collector', "$language: the store deleted the pages");

	$leader = leading(@copies);
	kill 'TERM', pid_of($leader);
	$leader->{run}->finish;
	isnt(leading(@copies), $leader, "$language: one that ends gives up the lead");
	$_->{run}->kill_kill(grace => 0) for @copies;
	note("$_->{name} said:\n" . slurp_file($_->{output})) for @copies;
}

done_testing();
