# The hooks leave an application alone that uses the names of the store's objects.

use strict;
use warnings;

use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => "jit = on\njit_above_cost = 0\n");
$node->safe_psql('postgres', 'CREATE DATABASE shop');
$node->safe_psql('postgres', 'CREATE ROLE auditor IN ROLE pg_read_all_data');

my $APPLICATION = <<'SQL';
CREATE SCHEMA store;
CREATE TABLE store.events (id int PRIMARY KEY, text text);
ALTER TABLE store.events ALTER text SET STORAGE EXTERNAL, ENABLE ROW LEVEL SECURITY;
INSERT INTO store.events VALUES (1, repeat('x', 3000)), (2, '');
CREATE TABLE store.tickets (event int REFERENCES store.events);
CREATE VIEW store.writable_resources AS SELECT id FROM store.events;
CREATE VIEW store.key_history AS SELECT id FROM store.events;
CREATE FUNCTION store.promote(item int, OUT id int, OUT price int)
	LANGUAGE plpgsql AS 'BEGIN id := item; price := 5; END';
CREATE TYPE store.result AS (id int, price int);
CREATE FUNCTION public.quote(item int) RETURNS store.result
	LANGUAGE plpgsql AS 'BEGIN RETURN (item, 5); END';
SQL

sub answers
{
	my ($database, $statement, $expected, $name) = @_;
	my (undef, $output, $error) = $node->psql($database, $statement);

	return is("$output$error", $expected, "$database: $name");
}

sub try_application
{
	my ($db) = @_;

	$node->safe_psql($db, $APPLICATION);
	my $toast = $node->safe_psql($db,
		q{SELECT reltoastrelid::regclass FROM pg_class WHERE oid = 'store.events'::regclass});

	answers($db, 'INSERT INTO store.tickets VALUES (1) RETURNING event', 1, 'a foreign key');
	answers($db, 'SELECT id FROM store.events WHERE id = 1 FOR UPDATE', 1, 'a row lock');
	answers($db, 'SELECT id FROM store.writable_resources WHERE id = 1 FOR UPDATE',
		1, 'a row lock through a view');
	answers($db, 'SELECT store.promote(id) FROM store.events ORDER BY id OFFSET 1',
		'(2,5)', 'a function with the name of a write');
	answers($db, 'SELECT (quote(1)).*', '1|5', 'a function with the result type of a write');
	answers($db, "SET ROLE auditor; SELECT count(*) FROM $toast", 2, 'a TOAST table');
	my ($history, $plain) = map { $node->safe_psql($db, "EXPLAIN SELECT id + 1 FROM store.$_") }
	  qw(key_history writable_resources);
	is($history, $plain, "$db: a view with the name of the history is planned like any other");
	$node->safe_psql($db, 'DROP SCHEMA store CASCADE');
	return;
}

try_application('postgres');
$node->safe_psql('postgres', 'CREATE EXTENSION store');
try_application('shop');
is((StoreCluster::sqlstate($node, 'SELECT FROM store.resources FOR UPDATE'))[0],
	'42809', "the extension's own rows cannot be locked");

# Queries skip the store's hooks in "shop", but not those of a library that was loaded before it.
$node->append_conf('postgresql.conf', $_)
  for q{shared_preload_libraries = 'pg_stat_statements,store'},
  'pg_stat_statements.track_planning = on';
$node->restart;
$node->safe_psql('shop', 'CREATE EXTENSION pg_stat_statements; SELECT pi()');
answers('shop', q{SELECT plans, calls FROM pg_stat_statements WHERE query = 'SELECT pi()'},
	'1|1', "another library's hooks run");

done_testing();
