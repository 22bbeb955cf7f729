------------------------------------------------------------------------------
-- Declared clusters and rebuilding a member; see src/admin/bootstrap.c.
------------------------------------------------------------------------------

CREATE FUNCTION store.rejoin(conninfo text DEFAULT NULL)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_rejoin';
COMMENT ON FUNCTION store.rejoin IS
	'rebuild this member from the rest of its cluster, or from the cluster at conninfo,'
	' keeping grants, policies, indexes and views; returns when it is a voter';

CREATE FUNCTION store_internal.raft_probe
(
	OUT instance text,
	OUT cluster_id uuid,
	OUT unjoined boolean,
	OUT leader text
)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_probe';
COMMENT ON FUNCTION store_internal.raft_probe IS
	'the identity of this node, whether it is empty, and the address of its leader';

CREATE FUNCTION store_internal.raft_pledge(name text, token uuid, cluster_id uuid, membership bytea)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_pledge';
COMMENT ON FUNCTION store_internal.raft_pledge IS
	'reserve this empty node as an initial member of a cluster that is being founded';

CREATE FUNCTION store_internal.raft_evict(cluster_id uuid, name text, conninfo text, instance text)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_evict';
COMMENT ON FUNCTION store_internal.raft_evict IS
	'on the leader: remove the member that the calling node is about to replace';

INSERT INTO store_internal.new_privileges VALUES
	('peer', 'EXECUTE ON FUNCTION store_internal.raft_probe'),
	('peer', 'EXECUTE ON FUNCTION store_internal.raft_pledge'),
	('peer', 'EXECUTE ON FUNCTION store_internal.raft_evict');

