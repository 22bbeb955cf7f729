-- Functions through which store-etcd submits its clients' requests, as protobuf messages.

CREATE OR REPLACE FUNCTION store_internal.etcd_call
(
	method text,
	request bytea,
	role text DEFAULT CURRENT_USER
)
RETURNS bytea
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_call';
COMMENT ON FUNCTION store_internal.etcd_call IS
	'a call of etcd''s API with the rights of a role, which the caller must be able to SET;'
	' empty: of store.etcd_anonymous_role;'
	' returns the gRPC status in a byte, and the response or the error';

CREATE OR REPLACE FUNCTION store_internal.etcd_calls(methods text[], requests bytea[], roles text[])
RETURNS SETOF bytea
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_calls';
COMMENT ON FUNCTION store_internal.etcd_calls IS
	'executes a batch of etcd requests, each as its own role (null: the current one);'
	' a PostgreSQL error is byte 255, the SQLSTATE and the message;'
	' a long response has one row per megabyte, each beginning with byte 253';

CREATE OR REPLACE FUNCTION store_internal.etcd_changes
(
	after bigint,
	key bytea DEFAULT NULL,
	range_end bytea DEFAULT NULL,
	max_bytes integer DEFAULT 0,
	timeout interval DEFAULT '0',
	OUT revision bigint,
	OUT deleted boolean,
	OUT kv bytea,
	OUT prev_kv bytea
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_changes';
COMMENT ON FUNCTION store_internal.etcd_changes IS
	'changes of keys after a revision, or the next one;'
	' the last row says how far they are complete';

CREATE OR REPLACE FUNCTION store_internal.etcd_snapshot(role text)
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_etcd_snapshot';
COMMENT ON FUNCTION store_internal.etcd_snapshot IS
	'the responses to an etcd client''s Snapshot request';
