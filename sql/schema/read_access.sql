-- What a role can read, and where it is notified of changes.

CREATE OR REPLACE FUNCTION store.read_access
(
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	api_group text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS text
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_read_access';
COMMENT ON FUNCTION store.read_access IS
	'how much of a scope the current role may read: all, some or none';

CREATE OR REPLACE FUNCTION store.channel
(
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql',
	all_origins boolean DEFAULT false
)
RETURNS text
LANGUAGE C IMMUTABLE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_channel';
COMMENT ON FUNCTION store.channel IS
	'the LISTEN channel for the scope of store.grant_read() with the same arguments';
