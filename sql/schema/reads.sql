-- Reads and watches.

CREATE OR REPLACE FUNCTION store.get
(
	kind text,
	name text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	resource_version bigint DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_get';
COMMENT ON FUNCTION store.get IS
	'a resource, or null, now or as it was at a resource version;'
	' linearizable unless store.read_consistency is local';

CREATE OR REPLACE FUNCTION store.diff
(
	object jsonb,
	field_manager text,
	subresource text DEFAULT NULL,
	OUT path text,
	OUT stored jsonb,
	OUT applied jsonb,
	OUT owners text[]
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_diff';
COMMENT ON FUNCTION store.diff IS 'the fields that a forced apply would change, and their owners';

CREATE OR REPLACE FUNCTION store.list
(
	kind text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS SETOF jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_list';
COMMENT ON FUNCTION store.list IS
	'resources of a kind in the order of their keys; a null namespace means all';

CREATE OR REPLACE FUNCTION store.list_page
(
	kind text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL,
	"limit" integer DEFAULT NULL,
	continue text DEFAULT NULL,
	resource_version bigint DEFAULT NULL,
	resource_version_match text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_list_page';
COMMENT ON FUNCTION store.list_page IS
	'a page of a list, as a Kubernetes List; the list is that of one index, now or in the past';

CREATE OR REPLACE FUNCTION store.export()
RETURNS SETOF jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_export';
COMMENT ON FUNCTION store.export IS
	'every resource at one index, then every key of etcd clients, for store.import();'
	' an error if the role may not read all of them';

CREATE OR REPLACE FUNCTION store.matches
(
	object jsonb,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL
)
RETURNS boolean
LANGUAGE C IMMUTABLE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_matches';
COMMENT ON FUNCTION store.matches IS
	'would store.list() with these selectors return this object?';

CREATE OR REPLACE FUNCTION store.barrier()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_barrier';
COMMENT ON FUNCTION store.barrier IS
	'after it returns, queries on this node see every write acknowledged anywhere before the call';

CREATE OR REPLACE FUNCTION store.wait_for
(
	resource_version bigint,
	timeout interval DEFAULT NULL
)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_wait_for';
COMMENT ON FUNCTION store.wait_for IS
	'wait until this node has applied a resource version; returns how far it is';

CREATE OR REPLACE FUNCTION store.watch
(
	since bigint,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL,
	"limit" integer DEFAULT NULL,
	timeout interval DEFAULT '0',
	origin text DEFAULT NULL,
	OUT type text,
	OUT resource_version bigint,
	OUT api_group text,
	OUT version text,
	OUT kind text,
	OUT namespace text,
	OUT name text,
	OUT object jsonb,
	OUT origin text,
	OUT ordinal integer,
	OUT last boolean
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_watch';
COMMENT ON FUNCTION store.watch IS
	'changes after a resource version (0: the current state) for a comma-separated list of'
	' kinds, followed by a BOOKMARK to resume from';
