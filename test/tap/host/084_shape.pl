# What people hang on the store's tables, all at once: on one member, then on every one,
# while others write on all of them.  It is refused or does no harm: nobody else gets
# an error or waits, no process ends, and the members stay the same.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my @REFUSED = (
	[ 'a generated column', q{ALTER TABLE store.resources ADD COLUMN team text
		GENERATED ALWAYS AS (object #>> '{metadata,labels,team}') STORED} ],
	[ 'a column of the log', 'ALTER TABLE store.raft_log_0 ADD COLUMN note text' ],
	[ 'a column without nulls', 'ALTER TABLE store.resources ALTER namespace SET NOT NULL' ],
	[ 'a check', 'ALTER TABLE store.resources ADD CHECK (length(name) < 3) NOT VALID' ],
	[ 'a unique constraint', 'ALTER TABLE store.events_0 ADD UNIQUE (name)' ],
	[ 'a foreign key', 'CREATE TABLE about (uid uuid REFERENCES store.resources)' ],
	[ 'an audit', 'CREATE TRIGGER audit AFTER INSERT OR UPDATE OR DELETE ON store.resources
		FOR EACH ROW EXECUTE FUNCTION fail()' ],
	[ 'a constraint trigger', 'CREATE CONSTRAINT TRIGGER late AFTER INSERT ON store.events_0
		DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fail()' ],
	[ 'a sleeping guard', 'ALTER TABLE store.resources DISABLE TRIGGER ALL' ],
	[ 'a rule', 'CREATE RULE quiet AS ON INSERT TO store.resources DO INSTEAD NOTHING' ],
	[ 'a child', 'CREATE TABLE child () INHERITS (store.events)' ],
	[ 'a partition', 'ALTER TABLE parted ATTACH PARTITION store.resources DEFAULT' ],
	[ 'an unlogged table', 'ALTER TABLE store.resources SET UNLOGGED' ],
	[ 'another name', 'ALTER TABLE store.resources RENAME TO things' ],
	[ 'another schema', 'ALTER TABLE store.raft_state SET SCHEMA public' ],
	[ 'a lost index', 'DROP INDEX store.resources_key' ]);

my @HARMLESS = (
	[ 'an index on an expression',
		q{CREATE INDEX teams ON store.resources ((object #>> '{metadata,labels,team}'))} ],
	[ 'a partial index', q{CREATE INDEX CONCURRENTLY secrets ON store.resources (name)
		WHERE kind = 'Secret'} ],
	[ 'an index on the history', 'CREATE INDEX times ON store.events_0 USING brin (at)' ],
	[ 'statistics', 'CREATE STATISTICS of_kinds ON kind, namespace FROM store.resources' ],
	[ 'statistics of an expression',
		q{CREATE STATISTICS of_teams ON (object -> 'metadata') FROM store.resources} ],
	[ 'a publication', 'CREATE PUBLICATION changes FOR TABLE store.resources' ],
	[ 'a replica identity', 'ALTER TABLE store.resources REPLICA IDENTITY FULL' ],
	[ 'a policy', 'CREATE POLICY nothing ON store.resources AS RESTRICTIVE USING (false)' ],
	[ 'storage parameters', 'ALTER TABLE store.resources SET (fillfactor = 50)' ],
	[ 'a materialized view', 'CREATE MATERIALIZED VIEW names AS SELECT name FROM store.resources' ],
	[ 'ANALYZE', 'ANALYZE store.resources, store.events' ]);

# Indexes that cannot take what @BAD puts.
my $NUMBER = q{(object #>> '{data,number}')};
my @FAILING = (
	[ 'an index that casts', "CREATE INDEX by_cast ON store.resources ((${NUMBER}::integer))" ],
	[ 'an index that divides', "CREATE INDEX by_part ON store.resources ((1 / length($NUMBER)))" ],
	[ 'a unique index', "CREATE UNIQUE INDEX by_number ON store.resources ($NUMBER)" ],
	[ 'a predicate that fails', "CREATE INDEX by_test ON store.resources (name)
		WHERE sqrt(length($NUMBER) - 1) > 1" ]);
my @BAD = map { qq{'{"apiVersion": "v1", "kind": "Bad", "metadata": {"name": "$_"},
	"data": {"number": ""}}'} } 'one', 'two';

# Who writes on that member waits for as long as that takes, as with any table.
my @REWRITES = (
	[ 'VACUUM FULL', 'VACUUM FULL store.resources, store.raft_state, store.events_0' ],
	[ 'CLUSTER', 'CLUSTER store.resources USING resources_key' ],
	[ 'REINDEX', 'REINDEX TABLE CONCURRENTLY store.resources' ]);

# A worker that waited for a lock would outlast the writers' request timeout.
my $cluster = StoreCluster->new(steady => 1, conf => "store.max_apply_delay = '1h'\n");

sub error_of
{
	my ($node, $sql) = @_;

	return ($node->psql('postgres', $sql))[2];
}

sub hang_everything_on
{
	my ($node) = @_;
	my $name = $node->name;

	like(error_of($node, $_->[1]), qr/ERROR:  cannot change .* "store\./,
		"$name: $_->[0] is refused") for @REFUSED;
	unlike(error_of($node, $_->[1]), qr/ERROR/, "$name: $_->[0]")
	  for @HARMLESS, @REWRITES, @FAILING;
	is($node->safe_psql('postgres', "SELECT op FROM store.put($_)"), 'Created',
		"$name: what an index cannot take is written") for @BAD;
	$node->safe_psql('postgres', q{SELECT store.delete('Bad', name) FROM store.resources
		WHERE kind = 'Bad'});
	return;
}

$_->safe_psql('postgres', <<'SQL') for $cluster->nodes;
CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no'; END $$;
CREATE TABLE parted (LIKE store.resources) PARTITION BY LIST (kind);
SQL
my ($first, @others) = $cluster->nodes;
my %writers = map { $_->name => $cluster->start_writer($_, 'hung-' . $_->name) } $cluster->nodes;

# Let each writer go on for a while.
sub write_on
{
	StoreCluster::wait_for_writes($_, 100) for values %writers;
	return;
}

write_on();
hang_everything_on($first);
write_on();
hang_everything_on($_) for @others;
write_on();

for my $name (sort keys %writers)
{
	my @acknowledged = StoreCluster::stop_writer($writers{$name});

	is(slurp_file($writers{$name}{errors}), '', "$name: no writer saw an error");
	is($cluster->missing_writes($_, @acknowledged), '', "$name: all is on " . $_->name)
	  for $cluster->nodes;
}
$cluster->is_same_everywhere('all have the same objects');
is($first->safe_psql('postgres', 'SELECT bool_and(agrees) FROM store.verify()'),
	't', 'and the tables have what was applied');
for my $node ($cluster->nodes)
{
	my @indexes = map { $_->[1] =~ /(by_\w+)/ } @FAILING;
	my $name = $node->name;

	StoreCluster::has_problem($node, 'index_stopped', "$name names $_", objects => qr/\b$_$/)
	  for @indexes;
	$node->safe_psql('postgres', 'DROP INDEX ' . join(', ', map { "store.$_" } @indexes));
	ok($node->poll_query_until('postgres', 'SELECT status FROM store.health()', 'OK'),
		"$name is well without them");
}
$cluster->has_no_crashes('no process ended by a signal');

done_testing();
