-- store.writable_resources in one session.  specs/writable_conflicts.spec has several.
CREATE SCHEMA writable;
SET search_path = writable;
CREATE FUNCTION jar(name text, more jsonb DEFAULT '{}', metadata jsonb DEFAULT '{}') RETURNS jsonb
	RETURN jsonb_build_object('apiVersion', 'cellar.example.com/v1', 'kind', 'Jar',
		'metadata', jsonb_build_object('name', name, 'namespace', 'cellar') || metadata) || more;
CREATE VIEW jars AS SELECT string_agg(concat_ws('=', name, object ->> 'n'), ' ' ORDER BY name)
		AS through_view,
	(SELECT string_agg(concat_ws('=', name, object ->> 'n'), ' ' ORDER BY name)
		FROM store.resources WHERE kind = 'Jar') AS stored
	FROM store.writable_resources WHERE kind = 'Jar';
CREATE TABLE notes (note text);

SELECT attname, atttypid, attcollation FROM pg_attribute
WHERE attrelid = 'store.resources'::regclass AND attnum > 0 AND NOT attisdropped
EXCEPT SELECT attname, atttypid, attcollation FROM pg_attribute
WHERE attrelid = 'store.writable_resources'::regclass;

-- Only the transaction sees its writes, and COMMIT makes them one revision.
SELECT store.barrier() AS before \gset
BEGIN;
INSERT INTO store.writable_resources (object)
SELECT jar(name, '{"n": 1}', '{"labels": {"x": "y"}}') FROM unnest('{a,b,c}'::text[]) AS name
RETURNING api_group, namespace, name, uid, resource_version, generation, labels;
UPDATE store.writable_resources SET object = jsonb_set(object, '{n}', '2')
WHERE kind = 'Jar' AND name <> 'a' RETURNING name, object -> 'n';
DELETE FROM store.writable_resources WHERE kind = 'Jar' AND name = 'c' RETURNING name;
TABLE jars;
COMMIT;
TABLE jars;
SELECT count(DISTINCT resource_version), string_agg(type || ' ' || name, ', ' ORDER BY ordinal)
FROM store.events WHERE resource_version > :before AND kind = 'Jar';

-- ROLLBACK, savepoints, and a statement that fails halfway
BEGIN;
DELETE FROM store.writable_resources WHERE kind = 'Jar';
TABLE jars;
ROLLBACK;
BEGIN;
UPDATE store.writable_resources SET object = object || '{"n": 3}' WHERE kind = 'Jar';
SAVEPOINT outer_one;
DELETE FROM store.writable_resources WHERE kind = 'Jar' AND name = 'a';
SAVEPOINT inner_one;
INSERT INTO store.writable_resources (object) VALUES (jar('a', '{"n": 4}')), (jar('d'));
RELEASE inner_one;
TABLE jars;
ROLLBACK TO outer_one;
SELECT state FROM tests.refusal($$INSERT INTO store.writable_resources (object)
	VALUES (jar('e')), (jar('e'))$$);
TABLE jars;
COMMIT AND CHAIN;
TABLE jars;
COMMIT;

-- A statement does not see its own writes, and writes each row once.  A cursor keeps its view.
BEGIN;
UPDATE store.writable_resources SET object = object || '{"n": 4}' WHERE kind = 'Jar' AND name = 'a';
DECLARE earlier CURSOR FOR TABLE jars;
WITH changed AS (
	UPDATE store.writable_resources AS w
	SET object = w.object || jsonb_build_object('n', (w.object -> 'n')::integer +
		(SELECT sum((object -> 'n')::integer) FROM store.writable_resources
			WHERE kind = w.kind))
	FROM generate_series(1, 3) WHERE kind = 'Jar' RETURNING 1)
SELECT count(*) FROM changed;
FETCH earlier;
TABLE jars;
COMMIT;

-- An update that changes nothing makes no event.  One that does keeps the uid and the TTL.
SELECT op FROM store.put(jar('timed'), ttl => '1 day');
SELECT store.barrier() AS before, uid, expires_at FROM store.resources WHERE name = 'timed' \gset
UPDATE store.writable_resources SET object = object WHERE kind = 'Jar';
SELECT count(*) FROM store.events WHERE resource_version > :before AND kind = 'Jar';
BEGIN;
UPDATE store.writable_resources SET object = jar('timed', '{"spec": 1}') WHERE name = 'timed'
RETURNING generation, resource_version <= :before AS has_version_read;
COMMIT;
SELECT uid = :'uid' AS same_uid, expires_at = :'expires_at' AS same_expiry, generation
FROM store.resources WHERE name = 'timed';

-- Finalizers hold a deletion back.
INSERT INTO store.writable_resources (object) VALUES (jar('held', '{}', '{"finalizers": ["a/b"]}'));
BEGIN;
DELETE FROM store.writable_resources WHERE name IN ('held', 'timed') AND kind = 'Jar';
DELETE FROM store.writable_resources WHERE name = 'held' AND kind = 'Jar' RETURNING name;
SELECT name, object -> 'metadata' ? 'deletionTimestamp' AS is_terminating
FROM store.writable_resources WHERE name IN ('held', 'timed') AND kind = 'Jar';
UPDATE store.writable_resources SET object = object #- '{metadata,finalizers}'
WHERE name = 'held' AND kind = 'Jar';
COMMIT;
TABLE jars;

-- A function writes at once, so it conflicts with the view.  Ordinary tables roll back with it.
\set VERBOSITY sqlstate
BEGIN;
INSERT INTO notes VALUES ('lost');
DELETE FROM store.writable_resources WHERE kind = 'Jar';
SELECT op FROM store.patch('Jar', 'b', '{"n": 0}', 'cellar');
COMMIT;
SELECT op FROM store.put(jar('gone'));
BEGIN;
DELETE FROM store.writable_resources WHERE kind = 'Jar';
SELECT op FROM store.delete('Jar', 'gone', 'cellar');
COMMIT;
BEGIN;
UPDATE store.writable_resources SET object = object WHERE kind = 'Jar';
SELECT op FROM store.patch('Jar', 'a', '{"n": 1}', 'cellar');
COMMIT;
\set VERBOSITY default
SELECT *, (SELECT count(*) FROM notes) AS notes FROM jars;

-- A deferred constraint is checked before the store is written.
ALTER TABLE notes ADD UNIQUE (note) DEFERRABLE INITIALLY DEFERRED;
BEGIN;
DELETE FROM store.writable_resources WHERE kind = 'Jar';
INSERT INTO notes VALUES ('twice'), ('twice');
COMMIT;
BEGIN;
DELETE FROM store.writable_resources WHERE kind = 'Jar';
PREPARE TRANSACTION 'jars';
BEGIN ISOLATION LEVEL SERIALIZABLE;
DELETE FROM store.writable_resources WHERE kind = 'Jar';
ROLLBACK;
BEGIN READ ONLY;
DELETE FROM store.writable_resources WHERE kind = 'Jar';
ROLLBACK;

CREATE FUNCTION touch(name text) RETURNS integer LANGUAGE sql AS $$
	UPDATE store.writable_resources SET object = object || '{"n": -1}'
	WHERE kind = 'Jar' AND name = touch.name RETURNING 1 $$;
CREATE VIEW wrapped AS TABLE store.writable_resources;
\pset format unaligned
SELECT state, message FROM unnest(ARRAY[
	$$INSERT INTO @ (object) VALUES (jar('a'))$$,
	$$INSERT INTO @ (object) VALUES ('{"kind": "Jar"}')$$,
	$$INSERT INTO @ (name) VALUES ('z')$$,
	$$INSERT INTO @ (name, object) VALUES ('y', jar('z'))$$,
	$$INSERT INTO @ (generation, object) VALUES (5, jar('z'))$$,
	$$INSERT INTO @ (object) VALUES (jar('z', '{}', '{"resourceVersion": "1"}'))$$,
	$$INSERT INTO @ (object) SELECT jar('z' || i) FROM generate_series(1, 16385) AS i$$,
	$$INSERT INTO @ (object) SELECT jar('z' || i, jsonb_build_object('x', repeat('x', 900000)))
		FROM generate_series(1, 12) AS i$$,
	$$SELECT FROM @ WHERE kind = 'Jar' FOR UPDATE NOWAIT$$,
	$$SELECT FROM wrapped FOR SHARE SKIP LOCKED$$,
	$$UPDATE @ SET object = object || jsonb_build_object('n', touch(name))
		WHERE kind = 'Jar' AND name = 'a'$$,
	$$UPDATE @ SET name = 'z' WHERE kind = 'Jar'$$,
	$$UPDATE @ SET labels = '{}' WHERE kind = 'Jar'$$,
	$$UPDATE @ SET object = NULL WHERE kind = 'Jar'$$,
	$$UPDATE @ SET object = jar('z') WHERE kind = 'Jar' AND name = 'a'$$,
	$$UPDATE @ SET object = jar(name, '{}', '{"resourceVersion": "1"}')
		WHERE kind = 'Jar' AND name = 'a'$$]) AS statement,
	tests.refusal(replace(statement, '@', 'store.writable_resources'));
\pset format aligned
TABLE jars;

COPY store.writable_resources (kind, object) FROM stdin;
Jar	{"apiVersion": "cellar.example.com/v1", "kind": "Jar", "metadata": {"name": "copied"}}
\.
TABLE jars;

-- Schemas and admission functions apply when the statement runs.
SELECT op FROM store.register('{"apiVersion": "apiextensions.k8s.io/v1",
	"kind": "CustomResourceDefinition", "metadata": {"name": "jars.cellar.example.com"},
	"spec": {"group": "cellar.example.com", "scope": "Namespaced",
	"names": {"kind": "Jar", "plural": "jars"}, "versions": [{"name": "v1", "served": true,
	"storage": true, "schema": {"openAPIV3Schema": {"type": "object", "properties": {
		"n": {"type": "integer", "default": 7}, "was": {"type": "integer"}}}}}]}}');
CREATE FUNCTION remember(object jsonb, stored jsonb) RETURNS jsonb
	RETURN object || jsonb_strip_nulls(jsonb_build_object('was', stored -> 'n'));
SELECT op FROM store.admit('Jar', 'writable.remember', 'cellar.example.com/v1');
UPDATE store.writable_resources SET object = object || '{"n": "x"}'
WHERE kind = 'Jar' AND name = 'a';
BEGIN;
INSERT INTO store.writable_resources (object) VALUES (jar('new')) RETURNING object -> 'n';
UPDATE store.writable_resources SET object = object || '{"n": 8}'
WHERE kind = 'Jar' AND name IN ('b', 'new') RETURNING name, object -> 'was', generation;
UPDATE store.writable_resources SET object = object || '{"n": 9}'
WHERE kind = 'Jar' AND name = 'b' RETURNING name, object -> 'was', generation;
COMMIT;
SELECT name, object -> 'was', generation FROM store.resources
WHERE kind = 'Jar' AND name IN ('b', 'new') ORDER BY name;
\set VERBOSITY sqlstate
BEGIN;
UPDATE store.writable_resources SET object = object || '{"n": 1}' WHERE kind = 'Jar' AND name = 'b';
SELECT op FROM store.patch('Jar', 'b', '{"n": 2}', 'cellar');
COMMIT;
\set VERBOSITY default
SELECT op FROM store.admit('Jar', NULL, 'cellar.example.com/v1');

-- Built-in kinds are validated too.
SET store.validation = strict;
INSERT INTO store.writable_resources (object)
VALUES ('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}, "data": {"a": 1}}');
RESET store.validation;

-- Grants
CREATE ROLE regress_cellar;
CREATE ROLE regress_all_data BYPASSRLS IN ROLE pg_read_all_data, pg_write_all_data;
SELECT store.grant_write('regress_cellar', 'cellar.example.com', 'Jar', 'cellar'),
	store.grant_read('regress_cellar', 'cellar.example.com', 'Jar');
GRANT USAGE ON SCHEMA writable TO regress_cellar, regress_all_data;
BEGIN;
INSERT INTO store.writable_resources (object) VALUES ('{"apiVersion": "v1", "kind": "Secret",
	"metadata": {"name": "pending", "namespace": "cellar"}}');
SET ROLE regress_cellar;
SELECT kind, count(*) FROM store.writable_resources GROUP BY kind;
SELECT count(*) FROM store_internal.pending_resources();
ROLLBACK;
SET ROLE regress_cellar;
INSERT INTO store.writable_resources (object) VALUES (jar('z', '{}', '{"namespace": "attic"}'));
DELETE FROM store.writable_resources;
DELETE FROM store.writable_resources WHERE name = 'new' RETURNING name;
SET ROLE regress_all_data;
INSERT INTO store.writable_resources (object) VALUES (jar('z'));
RESET ROLE;
TABLE jars;

DELETE FROM store.writable_resources WHERE kind = 'Jar' OR name LIKE '%cellar.example.com';
RESET search_path;
SET client_min_messages = warning;
DROP SCHEMA writable CASCADE;
DROP OWNED BY regress_cellar, regress_all_data;
DROP ROLE regress_cellar, regress_all_data;
