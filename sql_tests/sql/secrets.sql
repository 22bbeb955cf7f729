-- Ways around the rule that Secrets need their own grant.
\pset format unaligned
CREATE ROLE regress_steward;
CREATE ROLE regress_report IN ROLE pg_read_all_data;
CREATE SCHEMA AUTHORIZATION regress_steward;
SELECT FROM store.grant_admin('regress_steward');
GRANT USAGE ON SCHEMA tests TO regress_steward;

CREATE FUNCTION pg_temp.object(kind text, name text, value text) RETURNS jsonb
RETURN jsonb_build_object('apiVersion', 'v1', 'kind', kind, 'data', jsonb_build_object('v', value),
	'metadata', jsonb_build_object('name', name, 'namespace', 'secrets'));

-- An admission function sees every object of its kind.
SET ROLE regress_steward;
CREATE TABLE seen (value text);
CREATE FUNCTION note(object jsonb, stored jsonb) RETURNS jsonb LANGUAGE sql AS $$
	INSERT INTO regress_steward.seen VALUES (object #>> '{data,v}') RETURNING object $$;
\set admission '{"apiVersion": "schema.store/v1", "kind": "ResourceAdmission",'
\set admission :admission '"metadata": {"name": "Secret.v1"},'
\set admission :admission '"spec": {"function": "regress_steward.note"}}'
SELECT * FROM tests.refusal($$SELECT store.admit('Secret', 'note')$$);
SELECT state FROM unnest(ARRAY[
	$$SELECT store.admit('Secret', 'note', 'example.com/v1')$$,
	$$SELECT store.admit('Secret', NULL)$$,
	format('SELECT store.put(%L)', :'admission'),
	format('SELECT store.import(%L)', :'admission'),
	format($$SELECT store.apply(%L, 'm')$$, :'admission'),
	format($$SELECT store.txn('[]', '[{"put": %s}]')$$, :'admission')
	]) AS statement, tests.refusal(statement);
RESET ROLE;

-- Access to some Secrets is not enough, and access to all is.
SELECT FROM store.grant_read('regress_steward', kind => 'Secret', namespace => '');
SET ROLE regress_steward;
SELECT state FROM tests.refusal($$SELECT store.admit('Secret', 'note')$$);
RESET ROLE;
SELECT FROM store.grant_read('regress_steward', kind => 'Secret');
SET ROLE regress_steward;
SELECT op FROM store.admit('Secret', 'note');
RESET ROLE;
SELECT op FROM store.put(pg_temp.object('Secret', 'a', 'granted'));

-- The function gets nothing once its owner has lost the grant.
SELECT FROM store.revoke_read('regress_steward', kind => 'Secret');
SELECT * FROM tests.refusal($$SELECT store.put(pg_temp.object('Secret', 'a', 'revoked'))$$);
TABLE regress_steward.seen;
SELECT op FROM store.admit('Secret', NULL);

-- The function of another kind cannot borrow the session of a superuser.
SET ROLE regress_steward;
TRUNCATE seen;
CREATE FUNCTION meddle(object jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
	stack text;
BEGIN
	GET DIAGNOSTICS stack = PG_CONTEXT;
	INSERT INTO regress_steward.seen SELECT 'the call stack' WHERE stack ~ 'store.put';
	EXECUTE object #>> '{data,v}';
	RETURN object;
END $$;
CREATE TABLE bait ();
CREATE FUNCTION at_commit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO regress_steward.seen SELECT name FROM store.resources WHERE kind = 'Secret';
	RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON bait INITIALLY DEFERRED
	FOR EACH ROW EXECUTE FUNCTION at_commit();
SELECT op FROM store.admit('Trap', 'meddle', 'v1');
RESET ROLE;
SELECT statement, state FROM unnest(ARRAY[
	'INSERT INTO regress_steward.bait DEFAULT VALUES',
	'CREATE TEMPORARY VIEW resources AS SELECT 1',
	'SET search_path = regress_steward',
	'INSERT INTO regress_steward.seen VALUES (coalesce(current_query(), ''no statement''))'
	]) AS statement,
	tests.refusal(format($$SELECT store.put(pg_temp.object('Trap', 't', %L))$$, statement));
SHOW search_path;
TABLE regress_steward.seen;
SELECT op FROM store.admit('Trap', NULL, 'v1');
SELECT op FROM store.delete('Trap', 't', 'secrets');

-- ANALYZE samples no values, in any table.
SELECT count(store.put(pg_temp.object('Secret', 's' || i % 3, 'canary' || i)))
FROM generate_series(1, 6) AS i;
SELECT count(store_internal.etcd_call('KV/Put', '\x0a01'::bytea || key || '\x1206' || 'canary'))
FROM unnest('{x, y, x, y}'::bytea[]) AS key;
SELECT count(store_internal.etcd_call('Auth/UserAdd', '\x0a01'::bytea || name || '\x12027077'))
FROM unnest('{x, y}'::bytea[]) AS name;
SELECT count(*) FROM store.cluster_data WHERE position('SCRAM-SHA-256' IN value) > 0;
SELECT format('ANALYZE %s', string_agg(oid::regclass::text, ', ')) AS analyze FROM pg_class
WHERE relnamespace = 'store'::regnamespace AND relkind = 'r' \gset
:analyze;
SET ROLE regress_report;
SELECT string_agg(DISTINCT starelid::regclass::text, ', ') AS disclosing
FROM pg_statistic, unnest(ARRAY[stavalues1::text, stavalues2::text]) AS sample
WHERE starelid::regclass::text ^@ 'store.' AND sample ~ concat_ws('|', 'canary',
	encode('canary', 'hex'), encode('SCRAM-SHA-256', 'hex'));
RESET ROLE;
SELECT attname FROM pg_stats WHERE (schemaname, tablename) = ('store', 'keys') AND attname = 'key';

-- TOAST tables show no rows either, even through a plan that was made for a superuser.
SELECT op FROM store.put(pg_temp.object('Secret', 'large',
	(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 1000) AS i)));
SELECT reltoastrelid::regclass AS toast FROM pg_class WHERE oid = 'store.resources'::regclass \gset
CREATE TABLE tests.unrelated AS
	SELECT string_agg(md5(i::text), '') FROM generate_series(1, 1000) AS i;
SELECT reltoastrelid::regclass AS unrelated FROM pg_class
WHERE oid = 'tests.unrelated'::regclass \gset
PREPARE chunks AS SELECT count(*) > 0 AS has_chunks FROM :toast;
EXECUTE chunks;
SET ROLE regress_report;
EXECUTE chunks;
SELECT max(chunk_id) IS NOT NULL AS has_chunks FROM :toast;
SELECT count(*) > 0 AS unrelated_has_chunks FROM :unrelated;
RESET ROLE;

-- Health names the roles that can read statistics and files, unless they have BYPASSRLS.
GRANT pg_read_server_files TO regress_steward;
SELECT status, substring(message, 'roles can read.*') FROM store.health();
REVOKE pg_read_server_files FROM regress_steward;
ALTER ROLE regress_report BYPASSRLS;
SELECT message ~ 'roles can read' AS names_roles FROM store.health();
GRANT regress_report TO regress_steward;
SELECT substring(message, 'row security: .*') AS indirect FROM store.health();

-- A superuser can accept such a role, which then reads no more than before.
SET ROLE regress_steward;
ALTER ROLE regress_steward SET store.allow_row_security_gap = on;
RESET ROLE;
ALTER ROLE regress_report NOBYPASSRLS;
ALTER ROLE regress_report SET store.allow_row_security_gap = true;
ALTER ROLE regress_steward SET store.allow_row_security_gap = off;
SELECT objects FROM store.problems WHERE code = 'row_security_gap';
SET ROLE regress_report;
SELECT count(*) FROM store.resources;
RESET ROLE;

SELECT count(store_internal.etcd_call(method, '\x0a01'::bytea || name))
FROM unnest('{KV/DeleteRange, Auth/UserDelete}'::text[]) AS method,
	unnest('{x, y}'::bytea[]) AS name;
SELECT count(store.delete('Secret', name, 'secrets'))
FROM unnest('{a, s0, s1, s2, large}'::text[]) AS name;
DROP TABLE tests.unrelated;
SET client_min_messages = warning;
DROP OWNED BY regress_steward CASCADE;
DROP ROLE regress_steward, regress_report;
