-- History queries.  All run with the caller's privileges and the statement's snapshot.
-- SQL-standard bodies are bound at creation, so they depend on neither search_path nor
-- USAGE on store_internal.

CREATE OR REPLACE FUNCTION store.history_start(kind text DEFAULT NULL, origin text DEFAULT NULL)
RETURNS timestamptz
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_history_start';
COMMENT ON FUNCTION store.history_start IS
	'earliest time that history queries accept on this member, optionally for a kind and origin';

CREATE OR REPLACE FUNCTION store.revision_at(at timestamptz, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_at';
COMMENT ON FUNCTION store.revision_at IS
	'revision that was current at a time, optionally for a kind and origin';

CREATE OR REPLACE FUNCTION store_internal.revision_since(since timestamptz, kind text, origin text)
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_since';
COMMENT ON FUNCTION store_internal.revision_since(timestamptz, text, text) IS
	'like store.revision_at, but accepts any time if the history was never compacted';

CREATE OR REPLACE FUNCTION store_internal.check_revision(revision bigint, kind text, origin text,
	warn boolean)
RETURNS text[]
LANGUAGE C STABLE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'store_check_revision';
COMMENT ON FUNCTION store_internal.check_revision(bigint, text, text, boolean) IS
	'raise an error unless the state at a revision is readable, and return the kinds that it lacks';

-- The caller's conditions reach the indexes only if this is inlined: no STRICT, no SET.
CREATE OR REPLACE FUNCTION store.objects_at(revision bigint, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT api_group, version, kind, namespace, name, object, uid, create_revision,
		resource_version, generation, labels, expires_at, origin, key
	FROM (
		SELECT *, 9223372036854775807 AS replaced FROM store.objects
		UNION ALL
		SELECT api_group, version, kind, namespace, name, previous,
			(previous #>> '{metadata,uid}')::uuid,
			coalesce((SELECT r.create_revision FROM store.resources AS r
					WHERE r.uid = (s.previous #>> '{metadata,uid}')::uuid
						AND r.create_revision <= s.previous_version),
				(SELECT max(e.resource_version + 0) FROM store.event_history AS e
					WHERE (e.api_group, e.version, e.kind, e.name, e.type)
							= (s.api_group, s.version, s.kind, s.name, 'ADDED')
						AND (e.namespace = s.namespace
							OR e.namespace IS NULL AND s.namespace IS NULL)
						AND e.resource_version <= s.previous_version)),
			previous_version, (previous #>> '{metadata,generation}')::bigint,
			nullif(nullif(previous #> '{metadata,labels}', '{}'), 'null'), NULL::timestamptz,
			'sql'::text COLLATE "C", NULL::bytea, resource_version
		FROM store.state_history AS s
		UNION ALL
		SELECT api_group, kind_version, kind, namespace, name, object,
			substring(object #>> '{metadata,uid}',
				'(?i)^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$')::uuid,
			previous_create_revision, previous_mod_revision,
			coalesce(substring(object #>> '{metadata,generation}', '^-?[0-9]{1,18}$')::bigint, 0),
			nullif(nullif(object #> '{metadata,labels}', '{}'), 'null'), NULL::timestamptz,
			origin, key, e.revision
		FROM (SELECT *, store.decode(previous_value, previous_mod_revision, api_group,
				kind_version, kind, namespace, name) AS object
			FROM store.key_history WHERE kind IS NOT NULL AND origin <> 'sql') AS e
	) AS state
	-- The subqueries evaluate an inlined argument once instead of for each row.
	-- The first check runs, and warns, even if there is no row to compare with the second.
	WHERE (SELECT store_internal.check_revision(revision, objects_at.kind, objects_at.origin, true)
			IS NOT NULL)
		AND (objects_at.kind IS NULL OR state.kind = objects_at.kind)
		AND (objects_at.kind IS NOT NULL OR state.kind <> ALL ((SELECT
			store_internal.check_revision(revision, NULL, objects_at.origin, false))::text[]))
		AND (objects_at.origin IS NULL OR state.origin = objects_at.origin)
		AND (SELECT store_internal.check_mirror_gaps(revision, revision, objects_at.origin))
		AND resource_version <= (SELECT revision) AND replaced > (SELECT revision);
END;
COMMENT ON FUNCTION store.objects_at(bigint, text, text) IS
	'store.objects as of a revision';

CREATE OR REPLACE FUNCTION store.objects_at(at timestamptz, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(store.revision_at(at, kind, origin), kind, origin);
END;
COMMENT ON FUNCTION store.objects_at(timestamptz, text, text) IS
	'store.objects as of a time';

-- Without this overload, an untyped literal would be ambiguous.
CREATE OR REPLACE FUNCTION store.objects_at(at text, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at::timestamptz, kind, origin);
END;
COMMENT ON FUNCTION store.objects_at(text, text, text) IS
	'store.objects as of a time given as a string';

CREATE OR REPLACE FUNCTION store_internal.transitions
(
	since bigint,
	until bigint,
	of_kind text,
	of_namespace text,
	of_name text,
	of_origin text
)
RETURNS TABLE (at timestamptz, resource_version bigint, ordinal integer, origin text,
	api_group text, version text, kind text, namespace text, name text, before jsonb, after jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	wanted text := '($3 IS NULL OR kind = $3) AND ($5 IS NULL OR name = $5)'
		' AND ($4 IS NULL OR namespace = $4 OR $4 = '''' AND namespace IS NULL)';
BEGIN
	-- Row security may hide either state.
	IF coalesce(of_origin = 'sql', has_table_privilege('store.events', 'SELECT')) THEN
		RETURN QUERY EXECUTE format($query$
			SELECT at, resource_version, ordinal, 'sql'::text, api_group, version, kind,
				coalesce(s.namespace, e.namespace), name, s.previous, e.object
			FROM (SELECT * FROM store.state_history WHERE type <> 'ADDED' AND %1$s) AS s
			FULL JOIN (SELECT * FROM store.event_history WHERE type <> 'DELETED' AND %1$s) AS e
				USING (resource_version, ordinal, at, api_group, version, kind, name)
			$query$, wanted || ' AND resource_version > $1 AND resource_version <= $2')
		USING since, until, of_kind, of_namespace, of_name;
	END IF;

	-- The new value is in the key's next event or in store.keys.  If it is a different
	-- object, the write counts as a deletion and a creation.
	IF coalesce(of_origin <> 'sql', has_table_privilege('store.key_events', 'SELECT')) THEN
		RETURN QUERY EXECUTE format($query$
			SELECT e.at, e.revision, e.ordinal, pair.*
			FROM (SELECT * FROM store.key_history
				WHERE revision > $1 AND revision <= $2 AND %1$s) AS e,
			LATERAL (
				SELECT origin, api_group, e.kind_version, kind, namespace, name,
					(array_agg(object) FILTER (WHERE revision < e.revision))[1],
					(array_agg(object) FILTER (WHERE revision = e.revision))[1]
				FROM (
					SELECT e.previous_value, e.previous_mod_revision, e.origin, e.api_group,
						e.kind, e.namespace, e.name
					UNION ALL
					SELECT value, mod_revision, origin, api_group, kind, namespace, name
					FROM store.keys WHERE key = e.key AND mod_revision = e.revision
					UNION ALL
					SELECT * FROM (SELECT previous_value, previous_mod_revision, origin,
							api_group, kind, namespace, name
						FROM store.key_history WHERE key = e.key AND revision > e.revision
						ORDER BY revision LIMIT 1) AS next
					WHERE previous_mod_revision = e.revision
				) AS state (value, revision), store.decode(value, revision, api_group,
					e.kind_version, kind, namespace, name) AS object
				WHERE value IS NOT NULL AND %1$s
				GROUP BY origin, api_group, kind, namespace, name) AS pair
			$query$, wanted || ' AND kind IS NOT NULL AND origin <> ''sql'''
				' AND ($6 IS NULL OR origin = $6)')
		USING since, until, of_kind, of_namespace, of_name, of_origin;
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.transitions IS
	'the object before and after each write in a range of revisions';

CREATE OR REPLACE FUNCTION store_internal.changed_fields(before jsonb, after jsonb, whole boolean)
RETURNS TABLE (path text, old_value jsonb, new_value jsonb, manager text)
LANGUAGE C IMMUTABLE PARALLEL SAFE ROWS 3
AS 'MODULE_PATHNAME', 'store_changed_fields';
COMMENT ON FUNCTION store_internal.changed_fields IS
	'the fields that a write changed, or the whole object, without bookkeeping';

CREATE OR REPLACE FUNCTION store.changes
(
	since timestamptz,
	until timestamptz DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	name text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS TABLE (at timestamptz, resource_version bigint, ordinal integer, type text, origin text,
	api_group text, version text, kind text, namespace text, name text,
	path text, old_value jsonb, new_value jsonb, manager text)
LANGUAGE sql STABLE
SET jit = off
BEGIN ATOMIC
	SELECT t.at, t.resource_version, t.ordinal,
		CASE WHEN before IS NULL THEN 'ADDED' WHEN after IS NULL THEN 'DELETED' ELSE 'MODIFIED' END,
		t.origin, t.api_group, t.version, t.kind, t.namespace, t.name, field.*
	-- OFFSET makes the check run once, even if there are no changes.
	FROM (SELECT * FROM store_internal.revision_since(since, kind, origin) AS low,
				store_internal.revision_since(coalesce(until, 'infinity'), kind, origin) AS high,
				store_internal.check_revision(low, kind, origin, true) AS omitted
			WHERE store_internal.check_mirror_gaps(low, high, origin) OFFSET 0) AS period,
		store_internal.transitions(low, high, kind, namespace, name, origin) AS t,
		store_internal.changed_fields(before, after,
			t.origin <> 'sql' AND after ? 'unreadable') AS field
	WHERE t.kind <> ALL (omitted)
	ORDER BY t.resource_version, t.ordinal, before IS NULL, field.path COLLATE "C";
END;
COMMENT ON FUNCTION store.changes IS
	'one row for each field that changed in a period, oldest first';
