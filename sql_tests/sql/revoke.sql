-- store.revoke_monitor() and store.revoke_admin().
\pset format unaligned
CREATE ROLE regress_keeper;
CREATE ROLE regress_heir IN ROLE regress_keeper;
GRANT USAGE ON SCHEMA tests TO regress_keeper;
SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Relic',
	'metadata', jsonb_build_object('name', 'r', 'namespace', namespace))))
FROM unnest('{kept, lost}'::text[]) AS namespace;
PREPARE abilities AS SELECT
	(SELECT string_agg(namespace, ', ' ORDER BY namespace) FROM store.resources
		WHERE kind = 'Relic') AS reads,
	(tests.refusal($$SELECT store.patch('Relic', 'r', '{}', 'lost')$$)).state AS writes,
	(tests.refusal('SELECT store.health()')).state AS monitors,
	(tests.refusal('SELECT store.verify()')).state AS administers;

SELECT FROM store.grant_read('regress_keeper', namespace => 'kept');
SELECT FROM store.grant_admin('regress_keeper');
SET ROLE regress_heir;
EXECUTE abilities;
RESET ROLE;

-- refusals
SELECT statement, r.state, r.message, r.hint FROM unnest(ARRAY[
	$$SELECT store.revoke_monitor('regress_keeper')$$,
	$$SELECT store.revoke_admin('regress_heir')$$,
	$$SELECT store.revoke_monitor('regress_heir')$$,
	$$SELECT store.revoke_admin(NULL)$$]) AS statement, tests.refusal(statement) AS r;

-- Revoking a part of the admin grant warns.  Revoking another grant does not.
SELECT FROM store.grant_write('regress_keeper', namespace => 'kept');
SELECT FROM store.revoke_write('regress_keeper', namespace => 'kept');
SELECT FROM store.revoke_write('regress_keeper');

-- The narrower grant remains, and a part that was revoked separately is no obstacle.
SELECT FROM store.revoke_read('regress_keeper', origin => NULL);
SELECT FROM store.revoke_admin('regress_keeper');
SET ROLE regress_heir;
EXECUTE abilities;
RESET ROLE;

-- The privilege alone does not bring administration back.
GRANT EXECUTE ON FUNCTION store.verify TO regress_keeper;
SELECT FROM store.grant_monitor('regress_keeper');
SET ROLE regress_heir;
EXECUTE abilities;
RESET ROLE;
SELECT FROM store.revoke_monitor('regress_keeper');
SET ROLE regress_heir;
EXECUTE abilities;
RESET ROLE;

-- No policy limits a role with BYPASSRLS, so it loses the privileges with its last grant.
CREATE ROLE regress_bypass BYPASSRLS;
PREPARE privileges AS SELECT has_table_privilege('regress_bypass', 'store.keys', 'SELECT') AS reads,
	has_function_privilege('regress_bypass', 'store.put'::regproc, 'EXECUTE') AS writes,
	has_table_privilege('regress_bypass', 'store.keys', 'INSERT') AS writes_keys;
SELECT FROM store.grant_read('regress_bypass'), store.grant_write('regress_bypass', kind => 'A') a,
	store.grant_write('regress_bypass', kind => 'B'), store.grant_keys('regress_bypass', 'write');
SELECT FROM store.revoke_write('regress_bypass', kind => 'A');
EXECUTE privileges;
SELECT FROM store.revoke_write('regress_bypass', kind => 'B');
EXECUTE privileges;
SELECT FROM store.revoke_keys('regress_bypass', 'write');
EXECUTE privileges;
SELECT FROM store.revoke_read('regress_bypass');
EXECUTE privileges;
DROP OWNED BY regress_bypass;
DROP ROLE regress_bypass;

SELECT count(store.delete('Relic', 'r', namespace))
FROM unnest('{kept, lost}'::text[]) AS namespace;
DROP OWNED BY regress_keeper;
DROP ROLE regress_heir, regress_keeper;
