-- Removing leaked values from the history; see src/workers/purge.h.

CREATE OR REPLACE FUNCTION store.purge(kind text, origin text DEFAULT NULL)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_purge';
COMMENT ON FUNCTION store.purge IS
	'discard the default history and the retained history of one kind; returns the revision';

CREATE OR REPLACE FUNCTION store_internal.has_purged(revision bigint)
RETURNS boolean
LANGUAGE C STABLE STRICT
AS 'MODULE_PATHNAME', 'store_has_purged';
COMMENT ON FUNCTION store_internal.has_purged IS
	'whether a purge has reached a revision, and no retained change up to it awaits deletion';

-- With row security off, a role that cannot see every row gets an error and not "true".
CREATE OR REPLACE FUNCTION store.is_purged(revision bigint)
RETURNS boolean
LANGUAGE sql VOLATILE STRICT
SET search_path = pg_catalog, pg_temp
SET row_security = off
AS $$
	SELECT first_index > $1
		AND NOT EXISTS (
			SELECT FROM store.events AS e WHERE e.resource_version <= $1
			UNION ALL SELECT FROM store.key_events AS e WHERE e.revision <= $1)
		AND (store_internal.has_purged($1) OR NOT EXISTS (
			SELECT FROM store.retained_events AS e WHERE e.resource_version <= $1
			UNION ALL SELECT FROM store.retained_key_events AS e WHERE e.revision <= $1))
	FROM store.status
$$;
COMMENT ON FUNCTION store.is_purged IS
	'whether this member has removed the discarded history and the Raft log up to a revision';
