# Indexes that cannot take a row, of every kind, on one member and then on all, while
# others write: each goes out of service on its own member, and nobody waits or notices.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# Each index has something against one object, which has its name.
my %INDEXES = (
	too_long => q{object #>> '{data,text}'},
	cast => q{(object #>> '{data,text}')::integer},
	division => q{1 / (length(object #>> '{data,text}') - 6400)},
	search_path => 'ops.by_path(object)',
	memory => q{ops.raise(object, '53200')},
	disk => q{ops.raise(object, '53100')},
	loop => 'ops.loop(object)',
	end => 'ops.end(object)');
my @NAMES = sort keys %INDEXES;

# The first time, what may pass ends the worker, and it tries again.
my %ENDS_WORKER = map { $_ => 1 } qw(memory disk end);

my $FUNCTIONS = <<'SQL';
CREATE SCHEMA ops;
SET search_path = ops, public;
CREATE FUNCTION ops.words(object jsonb) RETURNS text LANGUAGE sql IMMUTABLE AS
	$$ SELECT object #>> '{data,text}' $$;
CREATE FUNCTION ops.by_path(object jsonb) RETURNS text LANGUAGE plpgsql IMMUTABLE AS
	$$ BEGIN RETURN left(words(object), 9); END $$;
CREATE FUNCTION ops.raise(object jsonb, code text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS
	$$ BEGIN RAISE 'no' USING ERRCODE = code; END $$;
CREATE FUNCTION ops.loop(object jsonb) RETURNS text LANGUAGE plpgsql IMMUTABLE AS
	$$ BEGIN LOOP END LOOP; END $$;
CREATE FUNCTION ops.end(object jsonb) RETURNS text LANGUAGE plpgsql IMMUTABLE AS
	$$ BEGIN PERFORM pg_terminate_backend(pg_backend_pid()); RETURN ''; END $$;
CREATE FUNCTION ops.by_short_path(object jsonb) RETURNS text LANGUAGE sql IMMUTABLE AS
	$$ SELECT words(object) $$;
SQL

# A worker that waited for a lock would outlast the writers' request timeout.
my $cluster = StoreCluster->new(conf => "store.max_apply_delay = '1h'\n");
my ($first, @others) = $cluster->nodes;
my @writers;

sub create_indexes
{
	my ($node) = @_;

	$node->safe_psql('postgres', join ";\n",
		'SET search_path = ops, public',
		map { "CREATE INDEX by_$_ ON store.resources (($INDEXES{$_})) WHERE name = '$_'" } @NAMES);
	$node->safe_psql('postgres',
		q{CREATE UNIQUE INDEX by_kind ON store.resources (kind) WHERE kind = 'Note'});
	return;
}

# Until no apply worker is so young that the launcher would let the next one wait.
sub wait_for_old_workers
{
	$_->poll_query_until('postgres', q{
		SELECT count(*) = 1 FROM pg_stat_activity WHERE backend_type = 'store apply worker'
			AND backend_start < clock_timestamp() - interval '1 second'}) or die
	  for $cluster->nodes;
	return;
}

# Put what the indexes cannot take, one after the other, with other writes in between.
sub put_objects
{
	for my $name (@NAMES)
	{
		wait_for_old_workers() if $ENDS_WORKER{$name};
		$others[0]->safe_psql('postgres', <<"SQL");
SELECT store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Note',
	'metadata', jsonb_build_object('name', '$name'),
	'data', jsonb_build_object('text', (SELECT string_agg(md5(i::text), '')
		FROM generate_series(1, 200) AS i))))
SQL
		StoreCluster::wait_for_writes($_, 10) for @writers;
	}
	return;
}

sub delete_objects
{
	$first->safe_psql('postgres', "SELECT store.delete('Note', name)
		FROM unnest('{" . join(',', @NAMES) . "}'::text[]) AS name");
	$_->safe_psql('postgres', 'SELECT store.barrier()') for $cluster->nodes;
	return;
}

# Make an index anew.  As long as a snapshot sees a deleted row, it has to hold that, too.
sub reindex
{
	my ($node, $index) = @_;

	StoreCluster::poll("REINDEX of $index",
		sub { $node->psql('postgres', "REINDEX INDEX $index") == 0 });
	return;
}

# Each index of a node is out of service, and named with what it could not take.
sub is_named
{
	my ($node) = @_;

	StoreCluster::has_problem($node, 'index_stopped', $node->name . ": $_ is named",
		objects => qr/\bby_$_$/, message => qr/"store.resources".*: /) for @NAMES, 'kind';
	StoreCluster::has_problem($node, 'index_stopped', $node->name . ': and why',
		message => qr/Note cast: invalid input syntax/);
	return;
}

$_->safe_psql('postgres', $FUNCTIONS) for $cluster->nodes;
@writers = map { $cluster->start_writer($_, 'free-' . $_->name) } $cluster->nodes;

# On one member.
create_indexes($first);
put_objects();
is_named($first);
ok($_->poll_query_until('postgres', 'SELECT status FROM store.health()', 'OK'),
	$_->name . ' has no such index') for @others;

# What is wrong is mended, and they come back.
delete_objects();
reindex($first, "store.by_$_") for @NAMES, 'kind';
ok($first->poll_query_until('postgres', 'SELECT status FROM store.health()', 'OK'),
	'REINDEX brings them back');

# On every member.
create_indexes($_) for @others;
for my $node ($cluster->nodes)
{
	$node->safe_psql('postgres', "CREATE INDEX by_term_$_ ON store.raft_log_$_ (term)") for 0 .. 3;
}
put_objects();
is_named($_) for $cluster->nodes;
StoreCluster::has_problem($_, 'index_stopped', $_->name . ': the log has no indexes but its own',
	objects => qr/\bby_term_\d$/) for $cluster->nodes;
my $terms = 'SELECT count(*) FILTER (WHERE term > 0) = (SELECT count(*) FROM store.raft_log_0
	WHERE term > 0) FROM store.raft_log_0';
is($_->safe_psql('postgres', "SET enable_seqscan = off; $terms"),
	't', $_->name . ': a query on the log misses no entry') for $cluster->nodes;

for my $writer (@writers)
{
	my @acknowledged = StoreCluster::stop_writer($writer);
	my $name = $acknowledged[0][0] =~ s/-\d+$//r;

	is(slurp_file($writer->{errors}), '', "$name: no error");
	is($cluster->missing_writes($_, @acknowledged), '', "$name: all are on " . $_->name)
	  for $cluster->nodes;
}
$cluster->is_same_everywhere('all have the same objects');
is($first->safe_psql('postgres', 'SELECT bool_and(agrees) FROM store.verify()'),
	't', 'and the tables have what was applied');
$cluster->has_no_crashes('no process ended by a signal');

# A transaction that has used an index leaves it alone before its next statement.
sub put_text
{
	my ($name, $text) = @_;

	return $others[0]->safe_psql('postgres', <<"SQL");
SELECT resource_version FROM store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Text',
	'metadata', jsonb_build_object('name', '$name'), 'data', jsonb_build_object('text', $text)))
SQL
}

my $reader = $first->background_psql('postgres');
put_text('short', q{'short'});
$first->safe_psql('postgres',
	q{CREATE INDEX by_text ON store.resources ((object #>> '{data,text}')) WHERE kind = 'Text'});
$reader->query_safe(q{SET enable_seqscan = off; SET enable_bitmapscan = off;
	PREPARE texts AS SELECT count(object #>> '{data,text}') FROM store.resources
		WHERE kind = 'Text'});
like($reader->query_safe('EXPLAIN EXECUTE texts'), qr/by_text/, 'a query uses an index');
$reader->query_safe('BEGIN');
is($reader->query_safe('EXECUTE texts'), '1', 'in a transaction') for 1 .. 2;
put_text('long', q{(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) AS i)});
$first->safe_psql('postgres', 'SELECT store.barrier()');
is($reader->query_safe('EXECUTE texts'), '2', 'and misses nothing when that is out of service');
$reader->query_safe('COMMIT');

# Statistics that keep queries from being planned go.
$reader->query_safe('LISTEN store');
$first->safe_psql('postgres', q{SET search_path = ops, public;
	CREATE STATISTICS ops.lost ON (ops.by_short_path(object)), name FROM store.events});
{
	my $index = put_text('told', q{'told'});

	ok( $first->poll_query_until('postgres',
			"SELECT notified_index >= $index FROM store.status"),
		'notifications go on');
	is($first->safe_psql('postgres', 'SELECT count(*) FROM pg_statistic_ext'),
		'0', 'without the statistics');
	like(slurp_file($first->logfile),
		qr/CREATE STATISTICS ops.lost .*function words\(jsonb\) does not exist/,
		'which the log has');
}
$reader->quit;

# They are still out of service after a restart, and the reason is in the old log.
$first->restart;
$cluster->wait_all_writable;
StoreCluster::has_problem($first, 'index_stopped', 'a restart does not forget',
	objects => qr/\bby_cast$/);

done_testing();
