# The case "sql" of bench/production: the SQL interface beside a plain, replicated table.

package SqlPath;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use IPC::Run;
use JSON::PP;
use List::Util qw(max min);
use Measure qw(report measure median table requires);
use PostgreSQL::Test::Utils;
use Test::More;

our @EXPORT_OK = qw(sql_path);

my $ROUNDS = $ENV{ROUNDS} // 3;
my $SLICE = $ENV{SLICE} // 3;
my $FOLLOWERS = 100;
my @CLIENTS = (1, 8, 64);

# The least throughput of the view relative to the plain table, for each number of clients.
my @REQUIRED = (0.8, 2, 3);

# A store's leader and the plain primary come last.
sub connection
{
	my ($system) = @_;

	return $system->{nodes}[-1]->connstr('postgres') . ' user=' . ($ENV{ROLE} // 'writer');
}

sub script
{
	my ($system, $name) = @_;

	return "bench/pgbench/$name." . ($system->{name} eq 'plain' ? 'plain' : 'store') . '.sql';
}

sub pgbench
{
	my ($system, $name, $clients) = @_;

	return measure($system, qw(pgbench -n -M prepared), -T => $SLICE, -c => $clients,
		-f => script($system, $name), connection($system));
}

# Run two or more named measurements in alternating rounds.  Return a line about the ratio of the
# last one to each other, and the median ratio to the first.
sub alternate
{
	my ($title, @pairs) = @_;
	my (%rates, @medians);

	table($title);
	for my $pair (map { $_ % 2 ? @pairs : reverse @pairs } 1 .. $ROUNDS)
	{
		my $run = { %{ $pair->[1]->() }, name => $pair->[0] };

		push @{ $rates{ $pair->[0] } }, $run->{rate};
		table(undef, $run);
	}
	for my $other (map { $_->[0] } @pairs[ 0 .. $#pairs - 1 ])
	{
		my @ratios = map { $rates{ $pairs[-1][0] }[$_] / $rates{$other}[$_] } 0 .. $ROUNDS - 1;

		push @medians, median(@ratios);
		report('  %s / %s: median %.2f, from %.2f to %.2f',
			$pairs[-1][0], $other, $medians[-1], min(@ratios), max(@ratios));
	}
	return { title => $title, ratio => $medians[0] };
}

sub compare
{
	my ($systems, $title, $name, $clients) = @_;
	my @pairs;

	for my $system (@$systems)
	{
		push @pairs, [ $system->{name}, sub { pgbench($system, $name, $clients) } ];
	}
	return alternate("$title, clients: $clients", @pairs);
}

# Measure puts while sessions follow them, and check that each session gets every event.
sub followed
{
	my ($store, $how) = @_;
	my ($output, $errors) = ('', '');
	my $sessions =
	  IPC::Run::start([ 'load', -endpoints => connection($store), "-clients=$FOLLOWERS", $how ],
		'>', \$output, '2>', \$errors, IPC::Run::timeout($SLICE + 120));

	$sessions->pump while $sessions->pumpable && $output !~ s/ready\n//x;
	my $run = pgbench($store, 'put', 8);
	$sessions->signal('INT');
	$sessions->finish or croak "$how: $errors";

	my $seen = decode_json($output);
	is($seen->{events}, $FOLLOWERS * $run->{operations}, "$how delivers every event");
	report('  (%.1f%% of the events came after the last write)',
		100 * $seen->{late} / $seen->{events});
	return $run;
}

sub set_up
{
	my ($system) = @_;
	my @nodes = $system->{name} eq 'plain' ? () : @{ $system->{nodes} };

	$system->{nodes}[-1]->safe_psql('postgres',
		slurp_file('bench/pgbench/configmaps.sql') . slurp_file(script($system, 'setup')));
	$_->safe_psql('postgres', 'VACUUM ANALYZE') for $system->{nodes}[-1], @nodes;
	return;
}

sub sql_path
{
	my ($cluster, @systems) = @_;
	my $store = $systems[-1];
	my %titles = (put => 'store.put()', update => 'UPDATE of the view');
	my (%rows, @reads);

	set_up($_) for @systems;
	for my $name (sort keys %titles)
	{
		$rows{$name} = [ map { compare(\@systems, $titles{$name}, $name, $_) } @CLIENTS ];
	}
	my $watching = alternate("8 writers, $FOLLOWERS followers",
		[ listen => sub { followed($store, 'sql-listen') } ],
		[ watch => sub { followed($store, 'sql-watch') } ]);
	for my $lease (qw(off on))
	{
		$cluster->configure($_, "store.leader_lease = $lease")
		  for map { @{ $_->{nodes} } } grep { $_->{name} ne 'plain' } @systems;
		push @reads, map { compare(\@systems, "store.get(), leases $lease", 'get', $_) } @CLIENTS;
	}

	report("\nSUMMARY: medians of %d rounds", $ROUNDS);
	report('  %-42s%-22s%8.2f', $_->{title}, "throughput / $systems[0]{name}", $_->{ratio})
	  for @{ $rows{put} }, @reads;
	requires($rows{update}[$_], "throughput / $systems[0]{name}", $rows{update}[$_]{ratio}, '>=',
		$REQUIRED[$_]) for 0 .. $#CLIENTS;
	requires($watching, 'watch / listen', $watching->{ratio}, '>=', 0.6);
	return;
}

1;
