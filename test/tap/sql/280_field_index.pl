# Field indexes on a follower, read by roles under row security.

use strict;
use warnings;

use EtcdCluster;
use KeyObjects;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1,
	conf => "fsync = off\nautovacuum = off\nstore.log_segment_size = '64kB'");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->others($leader);
KeyObjects::install($_) for $leader, $node;

my $DDL = q{SELECT store.field_index_ddl('Pod', '{spec,nodeName}')};
my $FIELD = q{store.field(object, '{spec,nodeName}')};
my $INDEXES = q{FROM pg_index WHERE indexrelid::regclass::text ^@ 'store.field_' AND indisvalid};
my $PODS = "SELECT FROM store.objects WHERE kind = 'Pod' AND $FIELD";

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

# Write Pods of both origins, in the namespaces n0 and n1.  The node name is an expression of i.
sub put_pods
{
	my ($through, $from, $to, $node_name) = @_;

	$through->safe_psql('postgres', qq{
		SELECT store.put(object('Pod', ns, 's' || i, spec)),
			put(format('/r/pods/%s/k%s', ns, i), object('Pod', ns, 'k' || i, spec))
		FROM generate_series($from, $to) AS i, concat('n', i % 2) AS ns,
			jsonb_build_object('spec', jsonb_build_object('nodeName', $node_name)) AS spec});
	return;
}

# Check the number of rows that a role gets, and of field indexes that the query searches.  A list
# can also read such an index from end to end, in place of the table.
sub finds
{
	my ($role, $query, $rows, $indexes) = @_;

	return is(sql("BEGIN; SET LOCAL ROLE $role; SELECT count(*) FROM ($query) AS found;
			SELECT count(*) $INDEXES AND pg_stat_get_xact_numscans(indexrelid) > 0
				AND pg_stat_get_xact_tuples_returned(indexrelid) < 100"),
		"$rows\n$indexes", "$role: " . $query =~ s/\s+/ /gr);
}

sub list
{
	my ($value) = @_;

	return "SELECT store.list('Pod', field_selector => 'spec.nodeName=' || $value)";
}

is( sql(q{SELECT string_agg(quote_nullable(store.field(
			'{"s": "x", "n": 1.50, "b": true, "z": null, "a": [7], "h": 1e9999}', p::text[])), ' ')
		FROM string_to_table('{s} {n} {b} {a,0} {z} {no} {s,x} {a,x} {a} {} {h} {NULL}', ' ') p}),
	q{'x' '1.50' 'true' '7' '' '' '' '' NULL NULL NULL NULL}, 'values of store.field()');

for my $arguments (q{NULL, '{a}'}, q{'Pod', '{}'}, q{'Pod', '{a,NULL}'}, q{'Pod', '{{a}}'},
	q{'pods', '{a}'}, q{'Secret', '{type}'})
{
	my (undef, undef, $error) = $node->psql('postgres',
		"\\set VERBOSITY sqlstate\nSELECT store.field_index_ddl($arguments)");

	like($error, qr/22023/, "refused: $arguments");
}

sql(q{CREATE ROLE reader; CREATE ROLE tenant; CREATE ROLE lister;
	SELECT store.grant_read('reader', origin => o), store.grant_read('lister', origin => o),
		store.grant_read('tenant', namespace => 'n0', origin => o)
	FROM unnest('{sql,/r}'::text[]) AS o;
	REVOKE EXECUTE ON FUNCTION store.field FROM lister});
put_pods($node, 0, 199, q{'node' || i / 4});
finds('reader', list(q{'node1'}), 8, 0);

sql("$DDL \\gexec\nANALYZE store.keys, store.resources");
is(sql($DDL), '', 'existing indexes need no statement');
for my $query ("$PODS = 'node1'", list(q{'node1'}),
	q{SELECT jsonb_array_elements(store.list_page('Pod', "limit" => 500,
		field_selector => 'spec.nodeName=node1') -> 'items')})
{
	finds('postgres', $query, 8, 2);
	finds('reader', $query, 8, 2);
	finds('tenant', $query, 4, 2);
}
finds('lister', list(q{'node1'}), 8, 0);
sql(q{SELECT store.put(object('Node', NULL, 'node1'))});
finds('reader', "SELECT FROM store.objects AS n
	WHERE kind = 'Node' AND (SELECT count(*) FROM ($PODS = n.name) AS pods) = 8", 1, 2);

like(
	sql(q{SET ROLE reader;
		EXPLAIN SELECT FROM store.resources WHERE store.field(object, '{data,password}') > 'm'}),
	qr/Filter: .*'Secret'.* AND .*store\.field/,
	'a field without an index is read only after the policy admitted the row');

# A selector finds any value, and no value takes an index out of service.
my $long = q{(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 100) AS n)};
for my $case (
	[ 'NULL', q{''}, 2 ],
	[ "left($long, 1024)", "left($long, 1024)", 2 ],
	[ "left($long, 1025)", "left($long, 1025)", 0 ],
	[ $long, $long, 0 ],
	[ 'ARRAY[1]', q{'[1]'}, 0 ],
	[ q{'{}'::jsonb}, q{'{}'}, 0 ])
{
	put_pods($node, 4, 4, $case->[0]);
	finds('reader', list($case->[1]), 2, $case->[2]);
}
sql(q{SELECT put('/r/pods/n1/k5', 'k8s:enc:aescbc:v1:key:x'), del('/r/pods/n0/k6')});
finds('reader', "$PODS = 'node1'", 4, 2);

# Let the follower fall behind the start of the leader's log.
$node->stop;
put_pods($leader, 0, 199, q{'moved' || i / 4});
my $missed = $leader->safe_psql('postgres', 'SELECT store.barrier()');
$leader->poll_query_until('postgres', "SELECT max(first_index) > $missed
	FROM store.status, generate_series(1, 50) AS i, put('/filler' || i, $long)")
  or BAIL_OUT('the log is not compacted');
my $log_offset = -s $node->logfile;
$node->start;
$node->wait_for_log(qr/installed a Raft snapshot/, $log_offset);
sql("SELECT store.wait_for($missed, '$PostgreSQL::Test::Utils::timeout_default s')");
finds('tenant', "$PODS = 'moved1'", 4, 2);
finds('tenant', "$PODS = 'node1'", 0, 2);

# This is what an interrupted build leaves behind.
sql("UPDATE pg_index SET indisvalid = false WHERE indexrelid = (SELECT max(indexrelid) $INDEXES)");
finds('reader', "$PODS = 'moved1'", 8, 1);
sql("$DDL \\gexec");
finds('reader', "$PODS = 'moved1'", 8, 2);

my $odd = q{'Pod', ARRAY['it''s', 'a.b/"%s\', repeat(chr(233) || 'x', 50)]};
is(sql("SELECT store.field_index_ddl($odd) \\gexec\nSELECT count(*) $INDEXES"),
	4, 'any text can be part of a path');
is(sql("SELECT store.field_index_ddl($odd, drop => true) \\gexec\nSELECT count(*) $INDEXES"),
	2, 'dropping removes only the indexes of that field');

done_testing();
