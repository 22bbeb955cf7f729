-- Functions that members call on each other.

CREATE OR REPLACE FUNCTION store_internal.raft_receive(message bytea)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_receive';
COMMENT ON FUNCTION store_internal.raft_receive IS
	'take a message of another member';

CREATE OR REPLACE PROCEDURE store_internal.raft_stream()
LANGUAGE C
AS 'MODULE_PATHNAME', 'store_raft_stream';
COMMENT ON PROCEDURE store_internal.raft_stream IS
	'let the raft worker read messages of another member from this session''s connection';

CREATE OR REPLACE FUNCTION store_internal.raft_identity()
RETURNS uuid
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_raft_identity';
COMMENT ON FUNCTION store_internal.raft_identity IS
	'the cluster this node belongs to';

CREATE OR REPLACE FUNCTION store_internal.raft_admit
(
	name text,
	conninfo text,
	identity text,
	protocol integer,
	OUT cluster_id uuid,
	OUT node_id bigint,
	OUT membership bytea,
	OUT leader text
)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_admit';
COMMENT ON FUNCTION store_internal.raft_admit IS
	'admit a node as a learner, on the leader; elsewhere, say where the leader is';

CREATE OR REPLACE FUNCTION store_internal.raft_steer
(
	verb text,
	member text,
	OUT done boolean,
	OUT state text,
	OUT message text,
	OUT detail text,
	OUT hint text,
	OUT held bigint,
	OUT total bigint,
	OUT copying boolean
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_steer';
COMMENT ON FUNCTION store_internal.raft_steer IS
	'one step of removing, following or handing over, on the leader';

CREATE OR REPLACE FUNCTION store_internal.raft_probe
(
	OUT instance text,
	OUT cluster_id uuid,
	OUT unjoined boolean,
	OUT leader text,
	OUT ready boolean
)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_probe';
COMMENT ON FUNCTION store_internal.raft_probe IS
	'the identity of this node, whether it is empty or ready, and the address of its leader';

CREATE OR REPLACE FUNCTION store_internal.raft_meet
(
	caller_cluster_id uuid,
	name text,
	conninfo text,
	claimed text,
	index bigint,
	OUT cluster_id uuid,
	OUT has_leader boolean,
	OUT takes_part boolean,
	OUT voters bigint,
	OUT caller_conninfo text,
	OUT last_term bigint,
	OUT last_index bigint,
	OUT applied_index bigint,
	OUT write_index bigint,
	OUT write_digest text,
	OUT digest text
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_meet';
COMMENT ON FUNCTION store_internal.raft_meet IS
	'compare cluster and log with a caller, which may claim this node as a member of its cluster';

CREATE OR REPLACE FUNCTION store_internal.raft_pledge
(
	name text,
	token uuid,
	cluster_id uuid,
	membership bytea
)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_pledge';
COMMENT ON FUNCTION store_internal.raft_pledge IS
	'reserve this empty node as an initial member of a cluster that is being founded';

CREATE OR REPLACE FUNCTION store_internal.raft_evict
(
	cluster_id uuid,
	name text,
	conninfo text,
	instance text
)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_evict';
COMMENT ON FUNCTION store_internal.raft_evict IS
	'on the leader: remove the member that the calling node is about to replace';

CREATE OR REPLACE FUNCTION store_internal.raft_lease(id bigint, ttl bigint, renew boolean)
RETURNS bigint
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_lease';
COMMENT ON FUNCTION store_internal.raft_lease IS
	'the seconds that a lease has left, on the leader; null elsewhere';

CREATE OR REPLACE FUNCTION store_internal.raft_client_urls()
RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_client_urls';
COMMENT ON FUNCTION store_internal.raft_client_urls IS
	'where this node serves clients of etcd, separated by commas; null if it does not';

CREATE OR REPLACE FUNCTION store_internal.raft_digest
(
	index bigint,
	floor bigint,
	OUT chain bigint,
	OUT resources_digest bigint,
	OUT events_digest bigint,
	OUT resources bigint,
	OUT events bigint,
	OUT misfits bigint,
	OUT adds_up boolean
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_digest';
COMMENT ON FUNCTION store_internal.raft_digest IS
	'read the tables of this node and say what they come to at an index';

CREATE OR REPLACE FUNCTION store_internal.raft_stored(value bytea)
RETURNS bytea
LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_raft_stored';
COMMENT ON FUNCTION store_internal.raft_stored IS
	'a value for a Raft snapshot, compressed as it is stored';
