-- The views from which a member sends a Raft snapshot.
--
-- They read as their owner, so the role's privileges and policies cannot make the snapshot
-- incomplete.  Only store.raft_peer is read as the calling role: without a policy there, a role
-- gets nothing, whatever its privileges.

CREATE OR REPLACE VIEW store.raft_peer WITH (security_invoker) AS
	SELECT only_row FROM store.raft_state;
COMMENT ON VIEW store.raft_peer IS
	'a row for roles that may speak as a member; see store.grant_peer()';

CREATE OR REPLACE FUNCTION store_internal.raft_bytes(value jsonb)
RETURNS bytea
LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_raft_bytes';
COMMENT ON FUNCTION store_internal.raft_bytes IS
	'a jsonb as the bytes that it is';

CREATE OR REPLACE VIEW store.raft_resources WITH (security_barrier) AS
	SELECT api_group, version, kind, namespace, name,
		store_internal.raft_bytes(object) AS object, uid, create_revision, resource_version,
		generation, store_internal.raft_bytes(labels) AS labels,
		expires_at, store_internal.raft_bytes(owners) AS owners
	FROM store.resources
	WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_resources IS
	'store.resources, to be copied to another member';

-- Raft snapshots carry retained events with the others.  The order is given here, because
-- the receiver's ORDER BY cannot reach the indexes through the security barrier.
CREATE OR REPLACE VIEW store.raft_events WITH (security_barrier) AS
	SELECT resource_version, type, api_group, version, kind, namespace, name,
		store_internal.raft_bytes(object) AS object, reason, at, ordinal, previous_version,
		store_internal.raft_bytes(previous) AS previous
	FROM (SELECT *, false AS retained FROM store.events_all
		UNION ALL SELECT *, true FROM store.retained_events_all) AS e
	WHERE EXISTS (SELECT FROM store.raft_peer) AND (retained OR resource_version >
		(SELECT max(floor) FROM (SELECT floor FROM store.raft_applied_0
			UNION ALL SELECT floor FROM store.raft_applied_1) AS marks))
	ORDER BY resource_version, ordinal;
COMMENT ON VIEW store.raft_events IS
	'the retained part of store.events_all, to be copied to another member';

CREATE OR REPLACE VIEW store.raft_keys WITH (security_barrier) AS
	SELECT key, value, create_revision, mod_revision, version, lease
	FROM store.keys WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_keys IS
	'store.keys, to be copied to another member';

CREATE OR REPLACE VIEW store.raft_leases WITH (security_barrier) AS
	SELECT * FROM store.leases WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_leases IS
	'store.leases, to be copied to another member';

CREATE OR REPLACE VIEW store.raft_key_events WITH (security_barrier) AS
	SELECT revision, ordinal, key, deleted, at, previous_value, previous_create_revision,
		previous_mod_revision, previous_version, previous_lease,
		origin, api_group, kind_version, kind, namespace, name
	FROM (SELECT *, false AS retained FROM store.key_events
		UNION ALL SELECT *, true FROM store.retained_key_events) AS e
	WHERE EXISTS (SELECT FROM store.raft_peer) AND (retained OR revision >
		(SELECT max(floor) FROM (SELECT floor FROM store.raft_applied_0
			UNION ALL SELECT floor FROM store.raft_applied_1) AS marks))
	ORDER BY revision, ordinal;
COMMENT ON VIEW store.raft_key_events IS
	'the retained part of store.key_events, to be copied to another member';

CREATE OR REPLACE VIEW store.raft_cluster_data WITH (security_barrier) AS
	SELECT * FROM store.cluster_data WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_cluster_data IS
	'store.cluster_data, as sent in a Raft snapshot';

CREATE OR REPLACE FUNCTION store_internal.raft_copy
(
	cluster_id uuid,
	node_id bigint,
	at_least bigint,
	OUT format integer,
	OUT index bigint,
	OUT term bigint,
	OUT floor bigint,
	OUT membership bytea,
	OUT resources bigint,
	OUT events bigint,
	OUT chain bigint,
	OUT digest bigint,
	OUT key_revision bigint,
	OUT key_floor bigint
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_copy';
COMMENT ON FUNCTION store_internal.raft_copy IS
	'begin to send a copy of this node''s state, as the transaction sees it';
