# The drill of bench/production: two real control planes beside tenants that misbehave.

package Tenants;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use IPC::Run;
use JSON::PP;
use Kubernetes;
use Measure qw(report);
use StoreCluster;
use Storectl qw(capture);
use Systems qw(call);
use Test::More;
use Time::HiRes qw(time);

our @EXPORT_OK = qw(drill);

my $TENANTS = $ENV{TENANTS} // 100;
my $LARGE = $ENV{OBJECTS} // 43_000;    # Pods, of 200 MB
my $QUIET_SECONDS = 30;
my $FACTOR = 3;
my ($cluster, $system);

sub load_command
{
	my (@arguments) = @_;

	return ('load', -tls => $cluster->file(''), -endpoints => join(',', @{ $system->{urls} }),
		@arguments);
}

# A tenant's clients would run on other machines, so here they get the CPU time that is left.
sub run_quietly
{
	my (@command) = @_;
	my ($status, $out, $err) = capture('nice', @command);

	croak "@command: $err" if $status;
	return $out;
}

sub as_tenant
{
	my ($name, @arguments) = @_;

	return decode_json(run_quietly(load_command(-role => $name, -tenant => "/$name", @arguments)));
}

sub background
{
	my (@command) = @_;
	my $job = { out => '', err => '' };

	$job->{run} = IPC::Run::start(\@command, '>', \$job->{out}, '2>', \$job->{err});
	return $job;
}

sub outcome
{
	my ($job) = @_;

	$job->{run}->finish or croak $job->{err};
	note($job->{err});
	return decode_json($job->{out});
}

sub interrupt
{
	my ($job) = @_;

	$job->{run}->signal('INT');
	return outcome($job);
}

sub storectl
{
	my (@arguments) = @_;

	return run_quietly('storectl', @arguments, '--dsn', $system->{nodes}[0]->connstr('postgres'));
}

sub start_control_plane
{
	my ($name) = @_;
	my $plane = Kubernetes->new($cluster, prefix => "/$name", as => $name, urls => $system->{urls},
		flags => ['--etcd-compaction-interval=0']);

	$plane->start_controllers('--leader-elect=true');
	StoreCluster::poll('the controllers',
		sub { !($plane->try_kubectl(qw(get serviceaccount default)))[0] });
	return $plane;
}

sub keeps_leading
{
	my ($plane) = @_;

	return $plane->{programs}{'kube-controller-manager'}->pumpable
	  && !$plane->get(qw(lease kube-controller-manager -n kube-system))->{spec}{leaseTransitions};
}

sub probe
{
	my ($planes, $seconds) = @_;
	my $urls = join ',', map { "https://127.0.0.1:$_->{port}" } @$planes;

	return background(load_command(-endpoints => $urls, "-duration=${seconds}s", 'probe'));
}

# etcd has neither quotas nor a restore of one prefix, so there a client writes the same keys.
sub disturbances
{
	my ($revision) = @_;
	my $is_store = $system->{name} ne 'etcd';
	my $file = $cluster->file('large.snapshot');
	my @part = ('-count=' . int($LARGE / 4), '-clients=4');

	return (
		'fill a quota' => sub {
			my $refused = as_tenant('full', qw(-count=4000 -clients=8 overfill))->{refused};

			is($refused, 2000, 'a full tenant is refused') if $is_store;
		},
		'resume 1,000 watchers' =>
		  sub { as_tenant('stale', '-watchers=1000', "-from-revision=$revision", '-clients=8',
			'stale') },
		'list 200 MB' => sub { as_tenant('large', "-count=$LARGE", '-limit=10000', 'list') },
		'churn watches' => sub { as_tenant('stale', qw(-clients=8 -duration=10s churn)) },
		'save, delete and restore a tenant' => sub {
			storectl(qw(snapshot save --prefix /restored/), $file) if $is_store;
			as_tenant('restored', 'drop');
			return as_tenant('restored', @part, 'fill') if !$is_store;
			storectl(qw(snapshot restore --yes --prefix /restored/), $file);
		},
		'delete 200 MB' => sub { as_tenant('large', 'drop') });
}

sub rehearse
{
	my $revision = call($system->{urls}[0], 'kv/put',
		{ key => EtcdCluster::b64('/start') })->{header}{revision};

	as_tenant('large', "-count=$LARGE", qw(-clients=3 fill));
	as_tenant('restored', '-count=' . int($LARGE / 4), qw(-clients=3 fill));
	my @planes = map { start_control_plane($_) } qw(blue green);
	my $idle = background('nice', load_command("-count=$TENANTS", '-kind=leases', '-duration=1h',
		'idle'));

	$idle->{run}->pump until $idle->{err} =~ /ready/x;

	# Writing out the tenants' keys would raise the quiet latencies, and with them the limit.
	$_->safe_psql('postgres', 'CHECKPOINT') for @{ $system->{nodes} };
	run_quietly('sync');
	my %figures = (quiet => outcome(probe(\@planes, $QUIET_SECONDS)));
	my $probe = probe(\@planes, 3600);
	my @steps = disturbances($revision);

	while (my ($title, $step) = splice @steps, 0, 2)
	{
		my $start = time;

		$figures{timeline} .= localtime($start) . ": $title\n";
		$step->();
		report('%-6s%-36s%6.1f s', $system->{name}, $title, time - $start);
	}
	$figures{disturbed} = interrupt($probe);
	$figures{timeline} .= $probe->{err};
	interrupt($idle);
	$figures{leaders} = grep { keeps_leading($_) } @planes;
	for my $plane (@planes)
	{
		$plane->stop($_) for keys %{ $plane->{programs} };
	}
	return \%figures;
}

sub add_tenants
{
	my @names = (qw(blue green full stale large restored), map { "t$_" } 0 .. $TENANTS - 1);

	$cluster->certify($_) for @names;
	$cluster->sql_everywhere(join '', map { <<"SQL" } @names);
CREATE ROLE "$_" LOGIN ROLE endpoint;
SELECT store.grant_keys('"$_"', 'write', '/$_/');
SQL
	($cluster->nodes)[0]->safe_psql('postgres', join ';',
		(map { "SELECT store.set_quota('/$_/', max_size => '1GB')" } @names),
		q{SELECT store.set_quota('/full/', 2000)});
	return;
}

# Only the last system, which is store, must meet the requirements.
sub drill
{
	($cluster, my @systems) = @_;
	my @columns = qw(operations failures write_p99 write_max event_p99 event_max);
	my %figures;

	add_tenants();
	for my $each (@systems)
	{
		$system = $each;
		$figures{ $system->{name} } = rehearse();
	}
	report("\nSUMMARY: calls to two API servers, latencies in ms\n%-18s" . '%12s' x (@columns + 1),
		'', @columns, 'leaders');
	for my $name (map { $_->{name} } @systems)
	{
		report('%-18s' . '%12.0f' x (@columns + 1), "$name, $_", @{ $figures{$name}{$_} }{@columns},
			$figures{$name}{leaders})
		  for qw(quiet disturbed);
	}

	my ($quiet, $disturbed, $leaders) = @{ $figures{store} }{qw(quiet disturbed leaders)};
	is($quiet->{failures} + $disturbed->{failures}, 0, 'no call fails');
	is($leaders, 2, 'no controller manager loses its leadership');

	# A stall of the machine in the quiet phase would raise the limits below.
	cmp_ok($quiet->{write_p99}, '<=', $FACTOR * $figures{etcd}{quiet}{write_p99},
		"the quiet value is within $FACTOR times that of etcd")
	  if $figures{etcd};
	cmp_ok($disturbed->{$_}, '<=', $FACTOR * $quiet->{$_},
		"$_ stays within $FACTOR times the quiet value")
	  for qw(write_p99 event_p99);
	diag($figures{store}{timeline}) if !Test::More->builder->is_passing;
	return;
}

1;
