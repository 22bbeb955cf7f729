-- Every row of the tables of privileges in doc/security.md, tried by who must be
-- refused: 42501 is what they get.  What is allowed is in roles.sql.

\pset format unaligned
CREATE ROLE regress_store_nobody;
CREATE ROLE regress_store_reader;
CREATE ROLE regress_store_writer;
CREATE ROLE regress_store_admin;
CREATE ROLE regress_store_peer;
SELECT store.grant_read('regress_store_reader', '', 'ConfigMap', 'privileges');
SELECT store.grant_write('regress_store_writer', '', 'ConfigMap', 'privileges');
SELECT store.grant_admin('regress_store_admin');
SELECT store.grant_peer('regress_store_peer');

-- what a role gets for a statement: an SQLSTATE, or "allowed"
CREATE FUNCTION pg_temp.attempt(who text, statement text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE 'SET LOCAL ROLE regress_store_' || who;
	EXECUTE statement;
	EXECUTE 'RESET ROLE';
	RETURN 'allowed';
EXCEPTION WHEN OTHERS THEN
	RETURN SQLSTATE;
END $$;
CREATE FUNCTION pg_temp.attempts(who text[], statements text[])
RETURNS TABLE (statement text, answers text) LANGUAGE sql AS $$
	SELECT s, string_agg(w || ' ' || pg_temp.attempt(w, s), ', ' ORDER BY n)
	FROM unnest(statements) WITH ORDINALITY AS statements(s, line),
		unnest(who) WITH ORDINALITY AS roles(w, n)
	GROUP BY line, s ORDER BY line $$;

-- reading, without any grant
SELECT * FROM pg_temp.attempts('{nobody}', ARRAY[
	$$SELECT store.get('ConfigMap', 'a', 'privileges')$$,
	$$SELECT store.get('ConfigMap', 'a', 'privileges', resource_version => 1)$$,
	$$SELECT store.list('ConfigMap')$$,
	$$SELECT store.list('ConfigMap', label_selector => 'a=b')$$,
	$$SELECT store.list_page('ConfigMap')$$,
	$$SELECT store.list_page('ConfigMap', "limit" => 9, resource_version => 1)$$,
	$$SELECT store.field('{}', '{a}')$$,
	$$SELECT store.watch(0)$$,
	$$SELECT store.watch(0, 'ConfigMap', 'privileges', timeout => '1 hour')$$,
	$$SELECT store.export()$$,
	$$SELECT store.revision_at(store.history_start()), store.quantity('1')$$,
	$$SELECT store.objects_at(now())$$,
	$$SELECT store.changes(now())$$,
	$$SELECT store.diff('{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}', 'm')$$,
	$$SELECT store.barrier()$$,
	$$SELECT store.wait_for(1)$$,
	$$SELECT count(*) FROM store.resources$$,
	$$SELECT count(*) FROM store.events$$,
	$$LISTEN store$$,
	$$LISTEN "store.ConfigMap"$$,
	$$LISTEN "store.ConfigMap.privileges/key"$$]);

-- writing, without a grant to write
SELECT * FROM pg_temp.attempts('{nobody, reader}', ARRAY[
	$$SELECT store.create('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}')$$,
	$$SELECT store.put('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}')$$,
	$$SELECT store.update('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}')$$,
	$$SELECT store.patch('ConfigMap', 'a', '{}', 'privileges')$$,
	$$SELECT store.patch('ConfigMap', 'a', '{"apiVersion": "v1", "kind": "ConfigMap", "metadata":
		{"name": "a"}}', 'privileges', type => 'apply', field_manager => 'm')$$,
	$$SELECT store.apply('{"apiVersion": "v1", "kind": "ConfigMap", "metadata":
		{"name": "a"}}', 'm')$$,
	$$SELECT store.register('{"apiVersion": "apiextensions.k8s.io/v1",
		"kind": "CustomResourceDefinition", "metadata": {"name": "a"}}')$$,
	$$SELECT store.delete('ConfigMap', 'a', 'privileges')$$,
	$$SELECT store.txn('[]', '[{"delete": {"apiVersion": "v1", "kind": "Pod", "name": "a"}}]')$$,
	$$SELECT store.import('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}')$$,
	$$SELECT store.lead('a', 'b')$$,
	$$SELECT store_internal.take_lease('a', 'b', 1, 'default', 0)$$,
	$$SELECT store.resign('a', 'b')$$,
	$$SELECT store.register_schema('Wheel', 'example.com/v1', '{"type": "object"}')$$]);

-- writing, outside what was granted
SELECT * FROM pg_temp.attempts('{writer}', ARRAY[
	$$SELECT store.create('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}')$$,
	$$SELECT store.put('{"apiVersion": "v1", "kind": "Secret", "metadata":
		{"name": "a", "namespace": "privileges"}}')$$,
	$$SELECT store.update('{"apiVersion": "v1", "kind": "ConfigMap", "metadata":
		{"name": "a", "namespace": "other"}}')$$,
	$$SELECT store.patch('ConfigMap', 'a', '{}', 'other')$$,
	$$SELECT store.patch('ConfigMap', 'a', '{"apiVersion": "v1", "kind": "ConfigMap", "metadata":
		{"name": "a", "namespace": "other"}}', 'other', type => 'apply', field_manager => 'm')$$,
	$$SELECT store.delete('ConfigMap', 'a')$$,
	$$SELECT store.txn('[]', '[{"delete": {"apiVersion": "v1", "kind": "Secret", "name": "a"}}]')$$,
	$$SELECT store.import('{"apiVersion": "x/v1", "kind": "ConfigMap", "metadata":
		{"name": "a", "namespace": "privileges"}}')$$,
	$$SELECT store.lead('a', 'b')$$,
	$$SELECT store_internal.take_lease('a', 'b', 1, 'default', 0)$$,
	$$SELECT store.register_schema('Wheel', 'example.com/v1', '{"type": "object"}')$$,
	$$LISTEN store$$]);

-- steering, without being an admin
SELECT * FROM pg_temp.attempts('{nobody, reader, writer}', ARRAY[
	$$SELECT store.admit('ConfigMap', 'f')$$,
	$$SELECT store.compact(1)$$,
	$$SELECT store.retain('Pod', NULL)$$,
	$$SELECT store.set_quota('/a/')$$,
	$$SELECT store.remove_quota('/a/')$$,
	$$SELECT store.leave()$$,
	$$SELECT store.remove_member('x')$$,
	$$SELECT store.promote('x')$$,
	$$SELECT store.transfer_leadership()$$,
	$$SELECT store.stat_reset()$$,
	$$SELECT store.verify()$$]);

-- looking at the cluster, without being in pg_monitor
SELECT DISTINCT answers FROM pg_temp.attempts('{nobody, reader, writer}', (
	SELECT array_agg(format('SELECT count(*) FROM %s', c.oid::regclass) ORDER BY relname)
		|| '{SELECT store.health()}'::text[]
	FROM pg_class c
	WHERE relnamespace = 'store'::regnamespace AND relkind = 'v'
		AND relname !~ '^raft_|^object|_history$|^mirror_[gk]|^retention$|^writable'));

-- making and mending nodes, and granting, without being a superuser
SELECT * FROM pg_temp.attempts('{nobody, reader, writer, admin}', ARRAY[
	$$SELECT store.join('host=nowhere')$$,
	$$SELECT store.rejoin()$$,
	$$SELECT store.restore_snapshot('none')$$,
	$$SELECT store.keep_identity()$$,
	$$SELECT store.restore_as_new_cluster()$$,
	$$SELECT store.force_new_cluster()$$,
	$$SELECT store.detach(gen_random_uuid())$$,
	$$SELECT store.recover_without_quorum(NULL)$$,
	$$SELECT store.grant_read('regress_store_nobody')$$,
	$$SELECT store.grant_write('regress_store_nobody')$$,
	$$SELECT store.grant_admin('regress_store_nobody')$$,
	$$SELECT store.grant_peer('regress_store_nobody')$$,
	$$SELECT store.revoke_read('regress_store_nobody')$$,
	$$SELECT store.revoke_write('regress_store_nobody')$$]);

-- speaking as a member, without being one
-- (the planner skips a strict function whose argument is a constant null)
SELECT DISTINCT answers FROM pg_temp.attempts('{nobody, reader, writer, admin}', (
	SELECT array_agg(format('SELECT store_internal.%s(%s)', proname, (
			SELECT string_agg(format('(SELECT NULL::%s)', format_type(t, NULL)), ', ' ORDER BY n)
			FROM unnest(proargtypes) WITH ORDINALITY AS arguments(t, n))) ORDER BY proname)
	FROM pg_proc
	WHERE pronamespace = 'store_internal'::regnamespace AND prokind = 'f'
		AND proname LIKE 'raft\_%')
	|| '{CALL store_internal.raft_stream()}'::text[]);
-- and the tables of the consensus, and of a copy
SELECT DISTINCT answers FROM pg_temp.attempts('{nobody, reader, writer, admin}', (
	SELECT array_agg(format('SELECT count(*) FROM %s', c.oid::regclass))
	FROM pg_class c
	WHERE relnamespace = 'store'::regnamespace AND relkind IN ('r', 'v')
		AND relname LIKE 'raft\_%'));

-- default privileges that were there before the extension, on each kind of object
SELECT pg_temp.attempt('default', 'SELECT store.leave()');
GRANT USAGE ON SCHEMA store, store_internal TO regress_store_default;
SELECT * FROM pg_temp.attempts('{default}', ARRAY[
	$$SELECT count(*) FROM store.resources$$,
	$$SELECT count(*) FROM store.raft_log_0$$,
	$$SELECT count(*) FROM store.raft_resources$$,
	$$SELECT store.leave()$$]);

-- all privileges on everything show no row, and let no one speak as a member
GRANT ALL ON SCHEMA store, store_internal TO regress_store_default;
GRANT ALL ON ALL TABLES IN SCHEMA store TO regress_store_default;
GRANT ALL ON ALL ROUTINES IN SCHEMA store, store_internal TO regress_store_default;
GRANT pg_read_all_data TO regress_store_default;
CREATE FUNCTION pg_temp.count_rows(relation regclass) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	n bigint;
BEGIN
	EXECUTE format('SELECT count(*) FROM %s', relation) INTO n;
	RETURN n;
END $$;
SELECT count(*) > 20 AS relations, count(*) FILTER (WHERE pg_temp.count_rows(oid) > 0) > 8 AS filled
FROM pg_class WHERE relnamespace = 'store'::regnamespace AND relkind IN ('r', 'v');
ANALYZE store.resources, store.raft_log_0;
SET ROLE regress_store_default;
SELECT relname AS "shown to a role without a policy", pg_temp.count_rows(oid)
FROM pg_class WHERE relnamespace = 'store'::regnamespace AND relkind IN ('r', 'v')
	AND pg_temp.count_rows(oid) > 0 AND relname !~ '^stat|^members$|^member_config$|^problems$'
	AND relname <> 'integrity'
ORDER BY 1;
SELECT count(*) AS statistics FROM pg_stats WHERE schemaname = 'store';
-- not by an operator that looks at rows before the view has judged them, either
CREATE FUNCTION pg_temp.leak(bytea) RETURNS boolean LANGUAGE plpgsql COST 0.0001 AS $$
BEGIN
	RAISE NOTICE 'leaked';
	RETURN true;
END $$;
SELECT count(*) FROM store.raft_resources WHERE pg_temp.leak(object);
SELECT count(*) FROM pg_class LEFT JOIN store.raft_resources ON pg_temp.leak(object)
WHERE relname = 'pg_class';
RESET ROLE;
SELECT * FROM pg_temp.attempts('{default}', ARRAY[
	$$SELECT store_internal.raft_receive('')$$,
	$$SELECT store_internal.raft_admit('a', 'host=nowhere', 'b', 1)$$,
	$$SELECT store_internal.raft_steer('look', 'a')$$,
	$$SELECT store_internal.raft_copy(gen_random_uuid(), 1, 1)$$,
	$$SELECT store_internal.raft_digest(1, 1)$$,
	$$SELECT store_internal.raft_lease(1, 1, false)$$,
	$$SELECT store_internal.raft_probe()$$,
	$$SELECT store_internal.raft_meet(gen_random_uuid(), 'a', '', '', 0)$$,
	$$SELECT store_internal.raft_pledge('a', gen_random_uuid(), gen_random_uuid(), '')$$,
	$$SELECT store_internal.raft_evict(gen_random_uuid(), 'a', 'b', 'c')$$,
	$$SELECT store_internal.raft_approve_repair(gen_random_uuid(), 'a', false)$$,
	$$SELECT store.export_access()$$,
	$$SELECT store.snapshot()$$,
	$$SELECT store.snapshot_with_history()$$,
	$$SELECT store_internal.raft_client_urls()$$,
	$$CALL store_internal.raft_stream()$$]);
-- nor steer the cluster, or make and mend nodes
SELECT * FROM pg_temp.attempts('{default}', ARRAY[
	$$SELECT store.compact(1)$$,
	$$SELECT store.leave()$$,
	$$SELECT store.remove_member('x')$$,
	$$SELECT store.promote('x')$$,
	$$SELECT store.transfer_leadership()$$,
	$$SELECT store.stat_reset()$$,
	$$SELECT store.verify()$$,
	$$SELECT store.join('host=nowhere')$$,
	$$SELECT store.keep_identity()$$,
	$$SELECT store.restore_as_new_cluster()$$,
	$$SELECT store.force_new_cluster()$$,
	$$SELECT store.detach(gen_random_uuid())$$,
	$$SELECT store.recover_without_quorum(NULL)$$,
	$$SELECT store.grant_admin('regress_store_default')$$]);

-- a member's role may do nothing but speak as one
SELECT * FROM pg_temp.attempts('{peer}', ARRAY[
	$$SELECT store.get('ConfigMap', 'a', 'privileges')$$,
	$$SELECT store.put('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}')$$,
	$$SELECT store.watch(0)$$,
	$$SELECT count(*) FROM store.resources$$,
	$$SELECT count(*) FROM store.raft_log_0$$,
	$$SELECT store.health()$$,
	$$SELECT store.leave()$$,
	$$SELECT store.join('host=nowhere')$$]);

-- who belongs to it may, too, but not if it is the role of one member: it could speak as any
CREATE ROLE regress_store_friend IN ROLE regress_store_peer;
CREATE ROLE regress_store_distant IN ROLE regress_store_friend;
SELECT * FROM pg_temp.attempts('{peer, friend, distant}', ARRAY[
	$$SELECT store_internal.raft_receive('')$$,
	$$SELECT store_internal.raft_steer('look', 'a')$$]);
SELECT store.grant_peer('regress_store_peer', member => 3);
SELECT * FROM pg_temp.attempts('{peer, friend, distant}', ARRAY[
	$$SELECT store_internal.raft_receive('')$$,
	$$SELECT store_internal.raft_steer('look', 'a')$$]);
SELECT store.grant_peer('regress_store_peer');
DROP ROLE regress_store_distant, regress_store_friend;

-- changing the tables directly: not even the superuser
SELECT statement, answers FROM pg_temp.attempts('{nobody, reader, writer, admin, peer}', ARRAY[
	$$INSERT INTO store.resources SELECT * FROM store.resources$$,
	$$UPDATE store.resources SET name = 'b'$$,
	$$DELETE FROM store.resources$$,
	$$TRUNCATE store.resources$$,
	$$INSERT INTO store.events SELECT * FROM store.events$$,
	$$UPDATE store.events SET name = 'b'$$,
	$$DELETE FROM store.events_0$$,
	$$TRUNCATE store.events$$]);
\set VERBOSITY sqlstate
INSERT INTO store.resources SELECT * FROM store.resources LIMIT 1;
UPDATE store.resources SET name = 'b';
DELETE FROM store.resources;
TRUNCATE store.resources;
\set VERBOSITY default

-- a new function that others than admins may call belongs above
SELECT p.oid::regprocedure AS "callable by somebody and not tried"
FROM pg_proc p, unnest('{nobody, reader, writer, peer}'::text[]) AS who
WHERE pronamespace::regnamespace::text ~ '^store'
	AND has_function_privilege('regress_store_' || who, p.oid, 'EXECUTE')
	AND proname NOT IN ('apply', 'barrier', 'create', 'delete', 'diff', 'export', 'get', 'import',
		'lead', 'list', 'list_page', 'matches', 'patch', 'put', 'register', 'register_schema',
		'resign', 'take_lease', 'txn', 'update', 'wait_for', 'watch', 'raft_admit', 'raft_bytes',
		'sees_prefix', 'check_mirror_gaps', 'decode', 'snapshot_with_history', 'raft_meet',
		'raft_copy', 'raft_digest', 'raft_identity', 'raft_client_urls', 'raft_lease', 'field',
		'raft_receive', 'raft_steer', 'raft_stream', 'raft_probe', 'raft_pledge',
		'raft_evict', 'export_access', 'snapshot', 'history_start', 'revision_at', 'objects_at',
		'changes', 'quantity', 'revision_since', 'check_revision', 'transitions',
		'changed_fields', 'history_floor', 'retention', 'retain', 'read_access', 'channel',
		'pending_resources', 'raft_stored', 'check_integrity',
		'raft_approve_repair', 'lock_row', 'listen')
ORDER BY 1;

-- DROP OWNED takes all of it away
DROP OWNED BY regress_store_reader, regress_store_writer, regress_store_admin, regress_store_peer,
	regress_store_default;
GRANT USAGE ON SCHEMA store, store_internal TO regress_store_admin, regress_store_peer;
SELECT * FROM pg_temp.attempts('{admin, peer}', ARRAY[
	$$SELECT count(*) FROM store.resources$$,
	$$SELECT store.leave()$$,
	$$SELECT store.health()$$,
	$$SELECT count(*) FROM store.members$$,
	$$SELECT store_internal.raft_receive('')$$]);
SELECT pg_has_role('regress_store_admin', 'pg_monitor', 'MEMBER') AS still_monitors;
DROP OWNED BY regress_store_admin, regress_store_peer;
DROP ROLE regress_store_nobody, regress_store_reader, regress_store_writer, regress_store_admin,
	regress_store_peer, regress_store_default;
