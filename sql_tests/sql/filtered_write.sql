-- A write function never runs for a row that the statement then discards.
SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Counted',
	'metadata', jsonb_build_object('name', 'c' || i), 'n', i, 'calls', '[]'::jsonb)))
FROM generate_series(1, 12) AS i;

CREATE SCHEMA filtered;
SET search_path = filtered;
CREATE TABLE chosen AS SELECT 'c' || i AS name, i AS n FROM generate_series(9, 40) AS i;
CREATE TABLE ops AS SELECT unnest('{Patched,Created,Deleted}'::text[]) AS op;
CREATE TABLE nothing (n integer);
CREATE VIEW counted AS
	SELECT name, (object ->> 'n')::integer AS n, object FROM store.resources WHERE kind = 'Counted';
CREATE VIEW chosen_counted WITH (security_barrier) AS
	SELECT * FROM counted WHERE name IN (SELECT name FROM chosen);

-- W(name) in a statement stands for a write that counts its calls in the object.
CREATE FUNCTION outcome(statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	before bigint := store.barrier();
	refusal record;
	written text;
BEGIN
	refusal := tests.refusal(regexp_replace(statement, 'W\(([^()]*)\)', $w$store.patch('Counted',
		\1, '[{"op": "add", "path": "/calls/-", "value": 1}]', type => 'json')$w$, 'g'));
	SELECT string_agg(object ->> 'n', ' ' ORDER BY (object ->> 'n')::integer) INTO written
	FROM store.events WHERE resource_version > before AND kind = 'Counted';
	RETURN concat_ws(': ', CASE refusal.state WHEN 'accepted' THEN 'wrote'
		WHEN '0A000' THEN substring(refusal.detail FROM 'before [^.]*') ELSE refusal.message END,
		written);
END
$$;

SELECT d.op FROM counted AS r, store.delete('Counted', r.name) AS d ORDER BY r.n LIMIT 2;

\pset format unaligned
\pset fieldsep '\n    '
\pset tuples_only on

-- Joins come before the write, wherever they stand.
SELECT statement, outcome(statement) FROM unnest(ARRAY[
	'SELECT d.op FROM counted r, W(r.name) d WHERE r.name IN (SELECT name FROM chosen)',
	'SELECT d.op FROM counted r JOIN chosen USING (name), W(r.name) d',
	'SELECT d.op FROM counted r, W(r.name) d, chosen c WHERE c.n = r.n + 30',
	'SELECT d.op FROM counted r, W(r.name) d WHERE r.n + 6 NOT IN (SELECT n FROM chosen)',
	'SELECT d.op FROM counted r LEFT JOIN W(r.name) d ON true JOIN chosen c ON c.n = r.n',
	'SELECT * FROM counted r, LATERAL (SELECT W(r.name)) d WHERE r.n IN (SELECT n FROM chosen)',
	'SELECT d.op FROM chosen_counted r, W(r.name) d WHERE r.n < 11',
	'SELECT d.op FROM counted r, W(r.name) d, nothing',
	'SELECT d.op FROM counted r, W(r.name) d, generate_series(12, r.n)',
	$$SELECT d.op FROM W('c1') d, chosen WHERE n < 0$$,
	$$SELECT d.op FROM W('c1') d, chosen$$]) AS statement;

-- These are right under every plan.
SELECT statement, outcome(statement) FROM unnest(ARRAY[
	$$SELECT d.op FROM counted r, W(r.name) d WHERE r.n < 3 AND d.op = 'Created'$$,
	'SELECT d.op FROM counted r, W(r.name) d JOIN ops USING (op) WHERE r.n < 3',
	'SELECT d.op FROM counted r, W(r.name) d WHERE r.n < 3 AND d.op IN (SELECT op FROM ops)',
	'SELECT d.op FROM counted r, W(r.name) d, jsonb_each(d.object) WHERE r.n < 3',
	'SELECT d.op FROM counted r, W(r.name) d LEFT JOIN chosen ON op IS NULL WHERE r.n < 3',
	$$SELECT * FROM counted r, W(r.name) d, store.get('Counted', r.name) g WHERE r.n < 3$$,
	$$SELECT 1 / (g = d.object)::integer FROM W('c1') d, store.get('Counted', 'c1') g$$,
	$$SELECT * FROM counted r, W(r.name) d, W('c12') e WHERE r.n < 3 AND d.op = 'Created'$$,
	'SELECT * FROM counted r, W(r.name) d, W(r.name) e WHERE r.n < 3',
	'SELECT d.op FROM counted r, W(r.name) d WHERE r.n < 3 ORDER BY d.resource_version LIMIT 1',
	'SELECT d.op FROM counted r, W(r.name) d WHERE r.n < 3 ORDER BY r.n',
	'SELECT d.op FROM (SELECT * FROM counted ORDER BY n LIMIT 2) r, W(r.name) d LIMIT 5',
	'SELECT count(*) FROM counted r, W(r.name) d WHERE r.n < 3 LIMIT 1',
	'SELECT op FROM counted r, W(r.name) d WHERE r.n < 3 GROUP BY op ORDER BY count(*) LIMIT 1',
	'SELECT DISTINCT r.n / 9 FROM counted r, W(r.name) d WHERE r.n < 3',
	'SELECT W(name) FROM counted ORDER BY n DESC LIMIT 2',
	'SELECT * FROM (SELECT n, W(name) FROM counted) s WHERE n < 3',
	$$SELECT * FROM W('c1') ORDER BY random() LIMIT 1$$,
	$$WITH d AS (SELECT * FROM W('c1')) SELECT * FROM d JOIN chosen ON n = 9$$,
	$$WITH d AS (SELECT n, w.* FROM counted, W(name) w WHERE n < 3) SELECT FROM d WHERE op = ''$$,
	'WITH d AS MATERIALIZED (SELECT n, W(name) FROM counted WHERE n < 3) SELECT FROM d WHERE n = 1',
	'SELECT W(name) FROM (SELECT * FROM counted ORDER BY n OFFSET 10) s']) AS statement;

-- These are refused.
SELECT statement, outcome(statement) FROM unnest(ARRAY[
	'SELECT W(name) FROM counted ORDER BY n OFFSET 10',
	'SELECT W(name) FROM counted ORDER BY n / 6 FETCH FIRST 2 ROWS WITH TIES',
	'SELECT d.op FROM counted r, W(r.name) d WHERE random() < 0',
	'SELECT d.op FROM counted r LEFT JOIN W(r.name) d ON r.n = 1',
	'SELECT * FROM (SELECT name, W(name) FROM counted) s JOIN chosen USING (name)',
	'SELECT * FROM (SELECT n, W(name) FROM counted LIMIT 5) s WHERE n = 1',
	'SELECT * FROM (SELECT n, (SELECT op FROM W(name)) FROM counted LIMIT 5) s WHERE n = 1',
	'WITH d AS (SELECT n, W(name) FROM counted) SELECT * FROM d WHERE n = 1',
	'SELECT DISTINCT ON (r.n / 9) r.name FROM counted r, W(r.name) d ORDER BY r.n / 9, r.n',
	'SELECT r.n / 9 FROM counted r, W(r.name) d GROUP BY 1 HAVING count(*) > 5',
	'SELECT * FROM (SELECT rank() OVER (ORDER BY n) FROM counted, W(name)) s WHERE rank < 3',
	'SELECT r.name FROM counted r, W(r.name) d EXCEPT SELECT name FROM chosen',
	'SELECT W(name) FROM chosen FOR UPDATE SKIP LOCKED',
	$$SELECT * FROM (VALUES (1, W('c1')), (2, W('c2'))) v (n, d) WHERE n = 1$$,
	$$SELECT FROM counted r, store.txn('[]', r.object) d ORDER BY n LIMIT 1$$,
	$$SELECT FROM store.members m, store.remove_member(m.name) ORDER BY lag LIMIT 1$$
]) AS statement;

-- Since PostgreSQL 16, DISTINCT ON with a constant key is planned as LIMIT.
SELECT outcome($$SELECT DISTINCT ON (r.kind) r.name FROM store.resources r, W(r.name) d
	WHERE r.kind = 'Counted' ORDER BY r.kind, r.generation$$) ~ '^before [^:]*$';

-- Random statements under random settings and statistics.  A statement that only reads says which
-- objects are selected.  Exactly those must be written, or none after a refusal.
CREATE FUNCTION pick(VARIADIC choices text[]) RETURNS text LANGUAGE sql
	RETURN choices[1 + floor(random() * cardinality(choices))];
CREATE ROLE regress_filtered;
SELECT store.grant_write('regress_filtered');
GRANT USAGE ON SCHEMA filtered, tests TO regress_filtered;
ALTER VIEW counted SET (security_invoker);
GRANT SELECT ON ALL TABLES IN SCHEMA filtered TO regress_filtered;
ALTER TABLE chosen ENABLE ROW LEVEL SECURITY;
CREATE POLICY some_rows ON chosen USING (n % 3 <> 0 AND n IN (SELECT n FROM counted));

CREATE FUNCTION try_random(OUT kind text, OUT problem text) LANGUAGE plpgsql AS $$
DECLARE
	source text := pick('counted', 'chosen_counted', '(SELECT * FROM counted OFFSET 0)',
		'(TABLE counted UNION ALL SELECT * FROM counted WHERE n < 0)');
	call text := pick('CROSS JOIN W(r.name) d', 'LEFT JOIN W(r.name) d ON true',
		'CROSS JOIN LATERAL (SELECT W(r.name)) d', 'CROSS JOIN LATERAL (SELECT * FROM W(r.name)) d',
		'', '');
	joins text[] := ARRAY(SELECT replace(pick('', '', '', 'JOIN chosen c# ON c#.name = r.name',
		'JOIN chosen c# ON c#.n = r.n + 4', 'LEFT JOIN chosen c# ON c#.n = r.n',
		'RIGHT JOIN chosen c# ON c#.n = r.n', 'JOIN generate_series(1, 12, 2) g# ON g# = r.n',
		'JOIN chosen_counted v# ON v#.n = r.n + 1',
		'CROSS JOIN LATERAL (SELECT FROM chosen WHERE n = r.n + 2 LIMIT 1) l#'), '#', i::text)
		FROM generate_series(1, 3) AS i);
	filter text := concat_ws(' AND ', 'WHERE r.name IS NOT NULL',
		pick('true', 'r.n > 9', 'r.n % 2 = 0', 'r.name IN (SELECT name FROM chosen)'),
		pick('true', 'true', 'EXISTS (SELECT FROM chosen WHERE n = r.n + 3)',
			'NOT EXISTS (SELECT FROM chosen WHERE n = r.n)', 'r.n NOT IN (SELECT n FROM chosen)'));
	tail text := pick('', '', '', 'ORDER BY r.n', 'ORDER BY r.name LIMIT 3',
		'ORDER BY r.n DESC LIMIT 2 OFFSET 1');
	around text := pick('%s', '%s', '%s', 'SELECT s.* FROM (%s) s WHERE n > 10',
		'SELECT s.* FROM (%s) s JOIN chosen USING (n)', 'WITH s AS (%s) TABLE s LIMIT 99');
	statement text := format(around, concat_ws(' ', 'SELECT r.n',
		CASE call WHEN '' THEN ', W(r.name)' END, 'FROM', source, 'r', joins[1], call, joins[2],
		joins[3], filter, tail));
	expected text;
	actual text;
BEGIN
	PERFORM set_config(name, pick('on', 'on', 'off'), true) FROM unnest('{enable_nestloop,
		enable_hashjoin,enable_mergejoin,enable_material,enable_memoize,enable_seqscan,enable_sort,
		enable_hashagg}'::text[]) AS name;
	PERFORM set_config('jit', 'off', true),
		set_config('geqo_threshold', pick('2', '12', '12'), true),
		set_config('join_collapse_limit', pick('1', '2', '8', '8', '8'), true),
		set_config('from_collapse_limit', pick('1', '8', '8', '8'), true);
	UPDATE pg_class SET reltuples = pick('-1', '1', '30', '100000')::real
	WHERE oid IN ('chosen'::regclass, 'store.resources'::regclass);
	PERFORM set_config('role', pick('none', 'regress_filtered'), true);

	EXECUTE format($q$SELECT concat_ws(': ', 'wrote', string_agg(n::text, ' ' ORDER BY n))
		FROM (%s) AS selected$q$, replace(statement, 'W(', 'length(')) INTO expected;
	actual := outcome(statement);
	RESET ROLE;
	kind := CASE WHEN actual = expected THEN 'written' WHEN actual ~ '^before [^:]*$' THEN 'refused'
		ELSE 'wrong' END;
	problem := format('%s: %s instead of %s', statement, actual, expected);
END
$$;

SELECT FROM setseed(0.41);
SELECT kind, count(*) > 30, string_agg(problem, E'\n') FILTER (WHERE kind = 'wrong')
FROM (SELECT (outcome).* FROM (SELECT try_random() AS outcome FROM generate_series(1, 300)
	OFFSET 0) AS calls) AS outcomes
GROUP BY kind ORDER BY kind;

RESET search_path;
SET client_min_messages = warning;
DROP SCHEMA filtered CASCADE;
DROP OWNED BY regress_filtered;
DROP ROLE regress_filtered;
ANALYZE store.resources;
SELECT count(store.delete(kind, name)) FROM store.resources WHERE kind = 'Counted';
