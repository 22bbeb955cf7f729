-- Writes.  Each is one entry of the Raft log, durable on a majority before the function returns,
-- and not undone by ROLLBACK.

CREATE OR REPLACE FUNCTION store."create"
(
	object jsonb,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL,
	field_manager text DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_create';
COMMENT ON FUNCTION store."create" IS
	'create a resource; refused if it exists';

CREATE OR REPLACE FUNCTION store.put
(
	object jsonb,
	expected bigint DEFAULT NULL,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL,
	field_manager text DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_put';
COMMENT ON FUNCTION store.put IS
	'create or replace an object; its resourceVersion and uid are preconditions';

CREATE OR REPLACE FUNCTION store."update"
(
	object jsonb,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL,
	field_manager text DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_update';
COMMENT ON FUNCTION store."update" IS
	'replace a resource that exists';

CREATE OR REPLACE FUNCTION store.patch
(
	kind text,
	name text,
	patch jsonb,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	type text DEFAULT 'merge',
	expected bigint DEFAULT NULL,
	reason text DEFAULT 'operator',
	field_manager text DEFAULT NULL,
	force boolean DEFAULT false,
	ttl interval DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_patch';
COMMENT ON FUNCTION store.patch IS
	'patch an object; type is merge (RFC 7396), json (RFC 6902), strategic or apply';

CREATE OR REPLACE FUNCTION store.apply
(
	object jsonb,
	field_manager text,
	force boolean DEFAULT false,
	subresource text DEFAULT NULL,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_apply';
COMMENT ON FUNCTION store.apply IS 'server-side apply; creates the object if it does not exist';

CREATE OR REPLACE FUNCTION store."delete"
(
	kind text,
	name text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	expected bigint DEFAULT NULL,
	uid text DEFAULT NULL,
	reason text DEFAULT 'operator',
	propagation text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_delete';
COMMENT ON FUNCTION store."delete" IS
	'delete an object, or mark it as terminating if it has finalizers; propagation is background'
	' (default), foreground or orphan';

CREATE OR REPLACE FUNCTION store.txn
(
	compares jsonb,
	success jsonb,
	failure jsonb DEFAULT '[]',
	reason text DEFAULT 'operator',
	field_manager text DEFAULT NULL,
	ttl interval DEFAULT NULL,
	OUT succeeded boolean,
	OUT resource_version bigint,
	OUT results jsonb
)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_txn';
COMMENT ON FUNCTION store.txn IS
	'if all compares hold, do the operations of success, else those of failure: all or nothing';

CREATE OR REPLACE FUNCTION store.register_schema
(
	kind text,
	api_version text,
	openapi jsonb
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_register_schema';
COMMENT ON FUNCTION store.register_schema IS 'define only how a kind''s lists and maps are merged';

CREATE OR REPLACE FUNCTION store.register(definition jsonb)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_register';
COMMENT ON FUNCTION store.register IS 'validate and default a kind by its CustomResourceDefinition';

CREATE OR REPLACE FUNCTION store.admit
(
	kind text,
	function text,
	api_version text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_admit';
COMMENT ON FUNCTION store.admit IS
	'set the admission function f(object jsonb, stored jsonb) of a kind, which returns the'
	' object, or null to reject it; a null function removes it';

CREATE OR REPLACE FUNCTION store.import(object jsonb)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_import';
COMMENT ON FUNCTION store.import IS 'write one exported resource or key; idempotent';

CREATE OR REPLACE FUNCTION store_internal.undelete(object jsonb)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_undelete';
COMMENT ON FUNCTION store_internal.undelete IS
	'create a resource from a past state, with its uid; fails if the resource exists';

CREATE OR REPLACE FUNCTION store.compact(resource_version bigint)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_compact';
COMMENT ON FUNCTION store.compact IS
	'discard older history on all members; returns the compaction revision';
