# Random writes, overlapping rules and purges against a model.  A query of the past is exact or
# raises RS410, and succeeds where a rule with room has covered it.  SEED and ROUNDS vary the run.

use strict;
use warnings;

use Guards qw(sql await disconnect);
use KeyObjects;
use List::Util qw(all any shuffle);
use Seed qw(seed);
use StoreCluster;
use Test::More;

seed();

my @KINDS = qw(Ant Bee Cat);
my @ORIGINS = qw(sql /a /b);

my $cluster = StoreCluster->new(nodes => 2, steady => 1,
	conf => "fsync = off\njit = off\nstore.history_retention = 0");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);

# The model.  A round has the rules under which its events were compacted.  All versions of a
# rule share one record of whether it was ever removed, or too small.
my (%rules, @rounds, @events, %seen);
my $purged = 0;

sub pick { my (@choices) = @_; return $choices[ rand @choices ] }
sub literal { my ($text) = @_; return $text eq '' ? 'NULL' : "'$text'" }

sub covers
{
	my ($rule, $kind, $origin) = @_;

	return !$rule->{fate}{removed} && (any { $rule->{kind} eq $_ } '', $kind)
	  && (any { $rule->{origin} eq $_ } '', $origin) && !any { $_ eq $kind } @{ $rule->{except} };
}

# Tell whether store.purge() has since named a kind, in one of some origins or in all.
sub is_purged
{
	my ($round, $kind, @origins) = @_;

	return any { $round->{purged}{"$kind $_"} } '', @origins;
}

# Under a rule for all kinds in each origin, a purge extends to all origins.
sub guarantees
{
	my ($round, $kind, $origin) = @_;

	return any {
		covers($_, $kind, $origin) && !$_->{fate}{tight} && !is_purged($round, $kind,
			"$_->{kind}$_->{origin}" eq '' || $origin eq '/unnamed' ? @ORIGINS : $origin)
	} @{ $round->{rules} };
}

sub purge_kind
{
	my ($kind, $origin) = @_;

	$_->{purged}{"$kind $origin"} = 1 for @rounds;
	return sql($leader,
		"SET client_min_messages = error; SELECT store.purge('$kind', " . literal($origin) . ')');
}

sub change_rule
{
	my ($kind, $origin) = @_;
	my $old = $rules{"$kind $origin"};
	my $rule = { kind => $kind, origin => $origin, fate => $old ? $old->{fate} : {} };
	my ($duration, $size) = (q{'1 day'}, rand() < 0.25 ? '2kB' : '1GB');

	$rule->{except} = [ grep { $kind eq '' && rand() < 0.35 } @KINDS ];
	$rule->{fate}{tight} ||= $size ne '1GB';
	$rules{"$kind $origin"} = $rule;
	if ($old && rand() < 0.35)
	{
		delete($rules{"$kind $origin"})->{fate}{removed} = 1;
		$duration = 'NULL';
	}
	return sql($leader, sprintf q{SELECT store.retain(%s, %s, '%s', %s, %s)}, literal($kind),
		$duration, $size, literal($origin),
		$kind eq '' ? "'{@{[ join ',', @{ $rule->{except} } ]}}'" : 'NULL');
}

sub write_one
{
	my ($round) = @_;
	my ($kind, $origin) = (pick(@KINDS), pick(@ORIGINS));
	my $deletes = state_at(~0, $kind, $origin, []) ne '' && rand() < 0.3;
	my $value = $deletes ? undef : scalar @events;
	my $key = "'$origin/\L${kind}s/n/o'";
	my $object = sprintf q{object('%s', 'n', '%s', '{"v": %d}')}, $kind,
	  $origin eq 'sql' ? 's' : 'o', scalar @events;
	my $revision = sql($leader,
		$origin eq 'sql'
		? 'SELECT resource_version FROM '
		  . ($deletes ? "store.delete('$kind', 's', 'n')" : "store.put($object)")
		: 'SELECT written(' . ($deletes ? "del($key)" : "put($key, $object)") . ')');

	push @events, { revision => $revision, kind => $kind, origin => $origin, value => $value,
		round => $round };
	return;
}

sub state_at
{
	my ($revision, $kind, $origin, $omitted) = @_;
	my %state;

	for my $event (grep { $_->{revision} <= $revision } @events)
	{
		next if any { $_ eq $event->{kind} } @$omitted;
		$state{"$event->{origin}:$event->{kind}"} = $event->{value}
		  if (any { $kind eq $_ } '', $event->{kind}) && any { $origin eq $_ } '', $event->{origin};
	}
	return join ' ', map { "$_=$state{$_}" } grep { defined $state{$_} } sort keys %state;
}

# Tell whether the model promises the state of a kind at the start of a round.
sub is_promised
{
	my ($first, $kind, $origin) = @_;

	return $rounds[$first]{start} >= $purged
	  && all { guarantees($_, $kind, $origin || '/unnamed') } @rounds[ $first .. $#rounds ];
}

sub check_queries
{
	my (@queries, @wrong);

	for (1 .. 40)
	{
		my $first = $#rounds - int(rand() * rand @rounds);
		my $event = pick(grep { $_->{round} == $rounds[$first] } @events);

		push @queries, [ $first, $event->{revision}, pick('', '', @KINDS), pick('', @ORIGINS) ];
	}
	my @answers = split /\n/, sql($follower, 'SELECT probe(r, k, o) FROM (VALUES ' . join(',',
		map { "($_->[1], " . literal($_->[2]) . ', ' . literal($_->[3]) . ')' } @queries)
		  . ') AS q (r, k, o)');
	for my $query (@queries)
	{
		my ($first, $revision, $kind, $origin) = @$query;
		my $answer = shift @answers;
		my ($omitted, $state) = $answer =~ /\A\{(.*)\}(.*)/x;
		my @omitted = split /,/x, $omitted // '';

		$seen{ !defined $state ? 'refusals' : @omitted ? 'omissions' : 'whole answers' }++;
		push @wrong, "@$query: $answer"
		  if defined $state
		  ? $state ne state_at($revision, $kind, $origin, \@omitted)
		  || $revision < $purged || any { is_promised($first, $_, $origin) } @omitted
		  : is_promised($first, $kind, $origin);
	}
	return is(join("\n", @wrong), '', 'queries of round ' . @rounds);
}

sub check_rows
{
	my %stored = map { $_ => 1 } split /\n/, sql($follower, q{
		SELECT resource_version FROM store.retained_events
		UNION ALL SELECT revision FROM store.retained_key_events});
	my @wrong;

	for my $event (@events)
	{
		my @what = @$event{qw(kind origin)};
		my $may = $event->{revision} > $purged && !is_purged($event->{round}, @what)
		  && any { covers($_, @what) } @{ $event->{round}{rules} };

		push @wrong, $event->{revision}
		  if $stored{ $event->{revision} } ? !$may : $may && guarantees($event->{round}, @what);
	}
	return is("@wrong", '', 'rows of round ' . @rounds);
}

KeyObjects::install($leader);
sql($leader, q{CREATE FUNCTION written(bigint) RETURNS bigint VOLATILE LANGUAGE plpgsql
	AS 'BEGIN PERFORM store.barrier();
		RETURN (SELECT max(revision) FROM store.key_events); END'});
sql($follower, <<'SQL');
SET client_min_messages = error;
CREATE FUNCTION probe(r bigint, k text, o text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN store_internal.check_revision(r, k, o, false)::text || coalesce((
		SELECT string_agg(format('%s:%s=%s', origin, kind, object -> 'v'), ' '
			ORDER BY origin, kind)
		FROM store.objects_at(r, k, o) WHERE namespace = 'n'), '');
EXCEPTION WHEN SQLSTATE 'RS410' THEN
	RETURN 'refused';
END $$
SQL

my @SCOPES = map { ([ '', $_ ], [ 'Ant', $_ ]) } '', 'sql', '/a';
for my $number (1 .. $ENV{ROUNDS} // 10)
{
	change_rule(@$_) for (shuffle @SCOPES)[ 0, 1 ];
	if ($number % 7 == 0)
	{
		$purged = pick(@events)->{revision};
		sql($leader, "SELECT store.compact($purged)");
	}
	purge_kind(pick('Ant', @KINDS), pick('', @ORIGINS)) if $number % 3 == 0;
	push @rounds, { rules => [ values %rules ], start => sql($leader, 'SELECT store.barrier()') };
	write_one($rounds[-1]) for 1 .. 15;
	await($follower, 'compaction',
		"SELECT store_internal.history_floor() >= $events[-1]{revision}");
	check_queries();
	check_rows();
}
cmp_ok($seen{$_}, '>', 0, "there were $_") for 'refusals', 'omissions', 'whole answers';
is(sql($leader, 'SELECT count(*) FROM store.verify() WHERE agrees'), 2, 'the members agree');
disconnect($cluster->nodes);
done_testing();
