-- The privileges that each kind of grant confers.  The policies in grants.sql decide which rows
-- they show.
--
-- "reader" is part of "read", "write", "read-keys" and "write-keys".  "since" is the release that
-- added a privilege to its profile: an update gives it to the roles that hold the profile already.

CREATE OR REPLACE VIEW store_internal.privileges (profile, since, privilege, object) AS
SELECT profile, since, privilege, unnest(regexp_split_to_array(objects, ',\s+(?=store)'))
FROM (VALUES
	('reader', '0.1', 'USAGE ON SCHEMA', 'store'),
	('reader', '0.3', 'SELECT ON', 'store.resources, store.events, store.states, store.keys,
		store.key_events, store.objects, store.object_events, store.object_states,
		store.mirror_kinds'),
	('reader', '0.2', 'SELECT ON', 'store.retained_events, store.retained_states,
		store.retained_key_events, store.event_history, store.state_history, store.key_history,
		store.retention, store.mirror_gaps'),
	('reader', '0.1', 'EXECUTE ON ROUTINE', 'store.barrier'),
	('reader', '0.2', 'EXECUTE ON ROUTINE', 'store.field, store.quantity, store.history_start,
		store.revision_at, store.changes, store.objects_at(bigint, text, text),
		store.objects_at(timestamptz, text, text), store.objects_at(text, text, text),
		store_internal.history_floor, store_internal.retention, store_internal.sees_prefix,
		store_internal.check_mirror_gaps, store_internal.revision_since,
		store_internal.check_revision, store_internal.transitions, store_internal.changed_fields'),
	('reader', '0.3', 'EXECUTE ON ROUTINE', 'store.decode, store.read_access, store.channel'),
	('reader', '0.4', 'EXECUTE ON ROUTINE', 'store.check_integrity'),

	('read', '0.1', 'EXECUTE ON ROUTINE', 'store.get, store.list, store.list_page, store.export,
		store.matches, store.wait_for, store.watch, store.diff'),
	('read', '0.2', 'EXECUTE ON ROUTINE', 'store.snapshot'),
	('read', '0.3', 'EXECUTE ON ROUTINE', 'store.snapshot_with_history'),
	('read', '0.4', 'EXECUTE ON ROUTINE', 'store.listen'),

	('write', '0.1', 'USAGE ON SCHEMA', 'store_internal'),
	('write', '0.1', 'USAGE ON TYPE', 'store.result'),
	('write', '0.1', 'EXECUTE ON ROUTINE', 'store."create", store.put, store."update", store.patch,
		store.apply, store."delete", store.txn, store.import, store.register_schema,
		store.register, store.lead, store.resign, store_internal.take_lease'),
	('write', '0.3', 'EXECUTE ON ROUTINE', 'store_internal.pending_resources'),
	('write', '0.3', 'SELECT ON', 'store.writable_resources'),
	('write', '0.3', 'INSERT ON', 'store.writable_resources'),
	('write', '0.3', 'UPDATE ON', 'store.writable_resources'),
	('write', '0.3', 'DELETE ON', 'store.writable_resources'),
	('write', '0.4', 'EXECUTE ON ROUTINE', 'store_internal.lock_row'),

	('read-keys', '0.1', 'USAGE ON SCHEMA', 'store_internal'),
	('read-keys', '0.1', 'EXECUTE ON ROUTINE', 'store_internal.etcd_call, store_internal.etcd_calls,
		store_internal.etcd_changes'),
	('read-keys', '0.2', 'EXECUTE ON ROUTINE', 'store_internal.etcd_snapshot'),

	('write-keys', '0.1', 'INSERT ON', 'store.keys'),

	('monitor', '0.1', 'USAGE ON SCHEMA', 'store'),
	('monitor', '0.1', 'SELECT ON', 'store.status, store.members, store.progress_copy,
		store.stat_raft, store.stat_peers, store.stat_apply, store.stat_requests,
		store.stat_latency, store.stat_watch, store.stat_disk, store.stat_refused,
		store.stat_etcd'),
	('monitor', '0.2', 'SELECT ON', 'store.member_config, store.certificates, store.mirrors'),
	('monitor', '0.1', 'EXECUTE ON ROUTINE', 'store.health, store_internal.node_status,
		store_internal.member_status, store_internal.copy_status, store_internal.stat_get_raft,
		store_internal.stat_get_peers, store_internal.stat_get_apply,
		store_internal.stat_get_requests, store_internal.stat_get_latency,
		store_internal.stat_get_watch, store_internal.stat_get_disk,
		store_internal.stat_get_refused, store_internal.stat_get_etcd'),
	('monitor', '0.2', 'EXECUTE ON ROUTINE', 'store_internal.certificates'),
	('monitor', '0.3', 'SELECT ON', 'store.quotas'),
	('monitor', '0.3', 'EXECUTE ON ROUTINE', 'store_internal.quotas'),
	('monitor', '0.4', 'SELECT ON', 'store.problems, store.integrity, store.damage_log'),
	('monitor', '0.4', 'EXECUTE ON ROUTINE', 'store.member_state, store_internal.integrity_status,
		store_internal.damage_cases'),
	('monitor', '0.4', 'SELECT ON', 'store.roles, store.grants, store.revoked_certificates'),
	('monitor', '0.4', 'EXECUTE ON ROUTINE', 'store.await_access, store.public_key,
		store_internal.cluster_roles, store_internal.cluster_grants,
		store_internal.revoked_certificates'),

	('admin', '0.1', 'EXECUTE ON ROUTINE', 'store.admit, store.compact, store.leave,
		store.remove_member, store.promote, store.transfer_leadership, store.stat_reset,
		store.verify'),
	('admin', '0.2', 'EXECUTE ON ROUTINE', 'store.retain, store_internal.undelete'),
	('admin', '0.3', 'EXECUTE ON ROUTINE', 'store.set_quota, store.remove_quota'),
	('admin', '0.4', 'EXECUTE ON ROUTINE', 'store.purge'),

	('peer', '0.1', 'USAGE ON SCHEMA', 'store, store_internal'),
	('peer', '0.1', 'SELECT ON', 'store.raft_state, store.raft_resources, store.raft_events,
		store.raft_keys, store.raft_leases, store.raft_key_events'),
	('peer', '0.2', 'SELECT ON', 'store.raft_cluster_data, store.member_config,
		store_internal.granted_privileges, store_internal.granted_roles'),
	('peer', '0.1', 'EXECUTE ON ROUTINE', 'store_internal.raft_receive, store_internal.raft_stream,
		store_internal.raft_identity, store_internal.raft_admit, store_internal.raft_steer,
		store_internal.raft_lease, store_internal.raft_copy,
		store_internal.raft_digest, store_internal.raft_bytes, store_internal.raft_client_urls'),
	('peer', '0.2', 'EXECUTE ON ROUTINE', 'store.export_access, store_internal.raft_probe,
		store_internal.raft_pledge, store_internal.raft_evict'),
	('peer', '0.3', 'EXECUTE ON ROUTINE', 'store_internal.raft_meet, store_internal.raft_stored'),
	('peer', '0.4', 'EXECUTE ON ROUTINE', 'store.check_integrity,
		store_internal.raft_approve_repair')
) AS row (profile, since, privilege, objects);
COMMENT ON VIEW store_internal.privileges IS 'the privileges that store.grant_*() confer';

CREATE OR REPLACE FUNCTION store_internal.grant_privileges(role regrole, VARIADIC profiles text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	statement text;
BEGIN
	IF role IS NULL THEN
		RAISE 'argument "role" must not be null' USING ERRCODE = 'null_value_not_allowed';
	END IF;
	FOR statement IN SELECT format('GRANT %s %s TO %s', privilege, string_agg(object, ', '), role)
		FROM store_internal.privileges WHERE profile = ANY (profiles) GROUP BY privilege
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
COMMENT ON FUNCTION store_internal.grant_privileges IS
	'grant a role profiles of store_internal.privileges';

-- Other grants need USAGE on the schemas too, and alone it allows nothing.
CREATE OR REPLACE FUNCTION store_internal.revoke_privileges(role regrole, VARIADIC profiles text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	statement text;
BEGIN
	FOR statement IN
		SELECT format('REVOKE %s %s FROM %s', privilege, string_agg(object, ', '), role)
		FROM store_internal.privileges
		WHERE profile = ANY (profiles) AND privilege <> 'USAGE ON SCHEMA' GROUP BY privilege
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
COMMENT ON FUNCTION store_internal.revoke_privileges IS
	'revoke profiles of store_internal.privileges from a role';

-- A profile is recognized by one of its functions.  "write-keys" has none.
CREATE OR REPLACE VIEW store_internal.profile_holders (profile, role) AS
	SELECT DISTINCT unnest(profiles), grantee::regrole
	FROM (VALUES ('{reader, read}'::text[], 'export'), ('{reader, write}', 'import'),
			('{reader, read-keys}', 'etcd_calls'), ('{monitor}', 'stat_get_raft'),
			('{admin}', 'remove_member'), ('{peer}', 'raft_receive')
		) AS marker (profiles, function)
	JOIN pg_proc ON proname = function
	JOIN pg_namespace AS n ON n.oid = pronamespace AND nspname IN ('store', 'store_internal'),
		aclexplode(proacl)
	WHERE grantee NOT IN (0, proowner);
COMMENT ON VIEW store_internal.profile_holders IS
	'the roles that were granted each profile of store_internal.privileges';
