-- What store.writable_resources has in common with a table, in one session.
CREATE SCHEMA like_table;
SET search_path = like_table;
CREATE FUNCTION pot(name text, n integer DEFAULT 0, metadata jsonb DEFAULT '{}') RETURNS jsonb
	IMMUTABLE RETURN jsonb_build_object('apiVersion', 'v1', 'kind', 'Pot', 'n', n,
		'metadata', jsonb_build_object('name', name) || metadata);
CREATE VIEW pots AS SELECT * FROM store.writable_resources WHERE kind = 'Pot';
CREATE VIEW stored AS SELECT * FROM store.resources WHERE kind = 'Pot';

-- In autocommit, RETURNING shows what was committed.  A transaction's version is a parameter.
INSERT INTO pots (object) VALUES (pot('a')), (pot('b'))
RETURNING name, uid IS NOT NULL AS has_uid, create_revision = resource_version AS is_new;
UPDATE pots SET object = pot(name, n) FROM (VALUES ('a', 1)) AS change (of, n) WHERE name = of
RETURNING pots::text AS returned, n \gset
SELECT stored::text = :'returned' AS same_row, :n AS n FROM stored WHERE name = 'a';
BEGIN;
UPDATE pots SET object = pot(name, 1);
COMMIT;
SELECT current_setting('store.committed_version') AS version \gset
SELECT name, resource_version = :version AS has_version FROM stored ORDER BY name;

-- That version serves as a precondition even for the object that did not change.
UPDATE pots SET object = pot(name, 2, jsonb_build_object('resourceVersion', :'version'));
\set VERBOSITY sqlstate
UPDATE pots SET object = pot(name, 3, jsonb_build_object('resourceVersion', :'version'));
UPDATE pots SET object = pot(name, 3, '{"resourceVersion": "999999999999"}');
\set VERBOSITY default

-- Upserts
INSERT INTO pots AS old (object) VALUES (pot('b', 5)), (pot('c', 5))
ON CONFLICT (name, namespace, kind, version, api_group)
DO UPDATE SET object = pot(excluded.name, (old.object -> 'n')::int + (excluded.object -> 'n')::int)
RETURNING name, object -> 'n' AS n;
INSERT INTO pots (object) VALUES (pot('c')), (pot('d')) ON CONFLICT DO NOTHING RETURNING name;
INSERT INTO pots (object) VALUES (pot('a')) ON CONFLICT (name) DO NOTHING;
SELECT state FROM tests.refusal($$INSERT INTO pots (object) VALUES (pot('a'))
	ON CONFLICT (api_group, version, kind, namespace, name) DO UPDATE SET name = 'z'$$);

-- FOR UPDATE checks the rows that it returns, if the transaction writes anything.
CREATE TABLE notes (note text);
\set VERBOSITY sqlstate
BEGIN;
SELECT name FROM store.writable_resources WHERE kind = 'Pot' ORDER BY name LIMIT 1 FOR UPDATE;
INSERT INTO notes VALUES ('kept');
SELECT op FROM store.put(pot('b', 1));
COMMIT;
BEGIN;
SELECT name FROM pots WHERE name = 'a' FOR SHARE;
INSERT INTO notes VALUES ('lost');
SELECT op FROM store.put(pot('a', 7));
COMMIT;
BEGIN;
SELECT name FROM pots WHERE name = 'a' FOR UPDATE;
SELECT op FROM store.put(pot('a', 8));
UPDATE pots SET object = pot('a', 9) WHERE name = 'a';
COMMIT;
BEGIN;
SELECT name FROM pots WHERE name = 'a' FOR UPDATE;
SELECT op FROM store.put(pot('a', 10));
COMMIT;
\set VERBOSITY default
TABLE notes;

-- expires_at sets, moves and clears the time to live.
SELECT now() + interval '1 day' AS soon, now() + interval '2 days' AS later \gset
INSERT INTO pots (object, expires_at) VALUES (pot('t'), :'soon');
SELECT expires_at = :'soon' AS is_set FROM stored WHERE name = 't';
UPDATE pots SET expires_at = :'later' WHERE name IN ('t', 'a');
SELECT name, expires_at = :'later' AS is_moved FROM stored WHERE name IN ('t', 'a') ORDER BY name;
UPDATE pots SET expires_at = NULL WHERE name IN ('t', 'a');
SELECT name, object -> 'n' AS n, expires_at FROM stored WHERE name IN ('t', 'a') ORDER BY name;

-- Limits count objects.  Beyond 1,024 writes, those of one object are merged.
SELECT store.barrier() AS before \gset
BEGIN;
DO $$
BEGIN
	FOR i IN 1 .. 1100 LOOP
		UPDATE pots SET object = pot('a', i) WHERE name = 'a';
	END LOOP;
END
$$;
INSERT INTO pots (object, expires_at) VALUES (pot('new'), :'soon'), (pot('gone'), NULL);
UPDATE pots SET object = pot(name, 2) WHERE name IN ('b', 'c', 'new', 'gone');
SAVEPOINT s;
UPDATE pots SET object = pot(name, 3), expires_at = NULL;
DELETE FROM pots;
ROLLBACK TO s;
DELETE FROM pots WHERE name IN ('b', 'gone');
UPDATE pots SET object = pot(name, 4), expires_at = :'later' WHERE name = 'c';
COMMIT;
SELECT name, type, count(*) FROM store.events WHERE resource_version > :before AND kind = 'Pot'
GROUP BY name, type ORDER BY name;
SELECT name, object -> 'n' AS n, expires_at - :'soon' AS expiry FROM stored ORDER BY name;

-- A merged write keeps the precondition of the first.
\set VERBOSITY sqlstate
BEGIN;
INSERT INTO pots (object) SELECT pot('p' || i) FROM generate_series(1, 1024) AS i;
UPDATE pots SET object = pot('a', 1) WHERE name = 'a';
UPDATE pots SET object = pot('a', 2) WHERE name = 'a';
SELECT op FROM store.put(pot('a', 3));
COMMIT;
\set VERBOSITY default

-- A user's function that writes is refused where the plan would discard its rows.
\set SHOW_CONTEXT never
CREATE FUNCTION remove(name text, really boolean DEFAULT true) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN CASE WHEN really THEN (store.delete('Pot', name, api_version => 'v1')).op END;
END
$$;
CREATE FUNCTION is_short(name text) RETURNS boolean LANGUAGE plpgsql
	AS 'BEGIN RETURN length(name) = 1; END';
SELECT DISTINCT ON (api_group) removed FROM stored, remove(name) AS removed;
SELECT remove(name) FROM stored OFFSET 3;
SELECT remove(name, false) FROM stored OFFSET 3;
CREATE FUNCTION mislabeled(name text, really boolean) RETURNS text STABLE
	RETURN remove(name, really);
SELECT mislabeled(name, true) FROM stored OFFSET 3;

-- The planner still inlines a function after it could not in such a statement.
CREATE FUNCTION square(n float8) RETURNS float8 STABLE RETURN n * n;
SELECT square(random()) FROM stored OFFSET 100;
EXPLAIN (COSTS OFF, VERBOSE) SELECT square(2);
SELECT count(*) FROM stored;
SELECT name, remove(name) FROM stored WHERE is_short(name) ORDER BY name || '' LIMIT 2;
SELECT count(*) FROM stored;

DELETE FROM pots;
RESET search_path;
SET client_min_messages = warning;
DROP SCHEMA like_table CASCADE;
