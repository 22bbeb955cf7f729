
------------------------------------------------------------------------------
-- History queries.  All run with the caller's privileges and the statement's snapshot.
-- SQL-standard bodies are bound at creation, so they depend on neither search_path nor
-- USAGE on store_internal.
------------------------------------------------------------------------------

CREATE FUNCTION store.history_start()
RETURNS timestamptz
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_history_start';
COMMENT ON FUNCTION store.history_start IS
	'earliest time that history queries accept on this member';

CREATE FUNCTION store.revision_at(at timestamptz)
RETURNS bigint
LANGUAGE C STABLE STRICT PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_at';
COMMENT ON FUNCTION store.revision_at IS
	'revision that was current at a time';

CREATE FUNCTION store_internal.revision_since(since timestamptz)
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_since';
COMMENT ON FUNCTION store_internal.revision_since IS
	'like store.revision_at, but accepts any time if the history was never compacted';

CREATE FUNCTION store_internal.check_revision(revision bigint)
RETURNS boolean
LANGUAGE C STABLE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'store_check_revision';
COMMENT ON FUNCTION store_internal.check_revision IS
	'return true if the state at a revision is readable, or raise an error';

-- The caller's conditions reach the indexes only if this is inlined: no STRICT, no SET.
CREATE FUNCTION store.objects_at(revision bigint)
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
				(SELECT max(e.resource_version) FROM store.events AS e
					WHERE (e.api_group, e.version, e.kind, e.name, e.type)
							= (s.api_group, s.version, s.kind, s.name, 'ADDED')
						AND (e.namespace = s.namespace
							OR e.namespace IS NULL AND s.namespace IS NULL)
						AND e.resource_version <= s.previous_version)),
			previous_version, (previous #>> '{metadata,generation}')::bigint,
			nullif(nullif(previous #> '{metadata,labels}', '{}'), 'null'), NULL::timestamptz,
			'sql'::text COLLATE "C", NULL::bytea, resource_version
		FROM store.states AS s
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
			FROM store.key_events WHERE kind IS NOT NULL) AS e
	) AS state
	-- The subqueries evaluate an inlined argument once instead of for each row.
	WHERE (SELECT store_internal.check_revision(revision))
		AND resource_version <= (SELECT revision) AND replaced > (SELECT revision);
END;
COMMENT ON FUNCTION store.objects_at(bigint) IS
	'store.objects as of a revision';

CREATE FUNCTION store.objects_at(at timestamptz)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(store.revision_at(at));
END;
COMMENT ON FUNCTION store.objects_at(timestamptz) IS
	'store.objects as of a time';

-- Without this overload, an untyped literal would be ambiguous.
CREATE FUNCTION store.objects_at(at text)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at::timestamptz);
END;
COMMENT ON FUNCTION store.objects_at(text) IS
	'store.objects as of a time given as a string';

CREATE FUNCTION store_internal.transitions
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
			FROM (SELECT * FROM store.states WHERE type <> 'ADDED' AND %1$s) AS s
			FULL JOIN (SELECT * FROM store.events WHERE type <> 'DELETED' AND %1$s) AS e
				USING (resource_version, ordinal, at, api_group, version, kind, name)
			$query$, wanted || ' AND resource_version > $1 AND resource_version <= $2')
		USING since, until, of_kind, of_namespace, of_name;
	END IF;

	-- The new value is in the key's next event or in store.keys.  If it is a different
	-- object, the write counts as a deletion and a creation.
	IF coalesce(of_origin <> 'sql', has_table_privilege('store.key_events', 'SELECT')) THEN
		RETURN QUERY EXECUTE format($query$
			SELECT e.at, e.revision, e.ordinal, pair.*
			FROM (SELECT * FROM store.key_events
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
						FROM store.key_events WHERE key = e.key AND revision > e.revision
						ORDER BY revision LIMIT 1) AS next
					WHERE previous_mod_revision = e.revision
				) AS state (value, revision), store.decode(value, revision, api_group,
					e.kind_version, kind, namespace, name) AS object
				WHERE value IS NOT NULL AND %1$s
				GROUP BY origin, api_group, kind, namespace, name) AS pair
			$query$, wanted || ' AND kind IS NOT NULL AND ($6 IS NULL OR origin = $6)')
		USING since, until, of_kind, of_namespace, of_name, of_origin;
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.transitions IS
	'the object before and after each write in a range of revisions';

CREATE FUNCTION store_internal.without_bookkeeping(object jsonb)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	applied CONSTANT text := 'kubectl.kubernetes.io/last-applied-configuration';
	metadata jsonb := (object -> 'metadata') - '{resourceVersion,generation,managedFields}'::text[];
BEGIN
	IF metadata -> 'annotations' -> applied IS NOT NULL THEN
		metadata := metadata #- ARRAY['annotations', applied];
		IF metadata -> 'annotations' = '{}' THEN
			metadata := metadata - 'annotations';
		END IF;
	END IF;
	RETURN object || jsonb_build_object('metadata', metadata);
END
$$;
COMMENT ON FUNCTION store_internal.without_bookkeeping IS
	'an object without the metadata that store.changes omits';

-- Ownership alone proves nothing: a writer may leave managedFields as they were.  The
-- owner's entry must also be new, or have a new time.
CREATE FUNCTION store_internal.field_manager(before jsonb, after jsonb, path text[])
RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	entries jsonb := after #> '{metadata,managedFields}';
	managers text[];
	owned jsonb;
	node jsonb;
	step text;
BEGIN
	FOR i IN 0 .. coalesce(jsonb_array_length(entries), 0) - 1 LOOP
		CONTINUE WHEN before #> '{metadata,managedFields}'
			@> jsonb_build_array((entries -> i) - 'fieldsV1');
		owned := nullif(entries -> i -> 'fieldsV1', '{}');
		node := after;
		FOREACH step IN ARRAY path LOOP
			-- An empty set owns an atomic value with everything in it.
			EXIT WHEN owned IS NULL OR owned = '{}';
			IF jsonb_typeof(node) = 'array' THEN
				owned := (SELECT value FROM jsonb_each(owned) WHERE CASE WHEN key ~ '^[kv]:'
					THEN node -> step::integer @> substr(key, 3)::jsonb END LIMIT 1);
			ELSE
				owned := owned -> ('f:' || step);
			END IF;
			node := node #> ARRAY[step];
		END LOOP;
		IF owned IS NOT NULL THEN
			managers := managers || (entries -> i ->> 'manager');
		END IF;
	END LOOP;
	RETURN CASE WHEN cardinality(managers) = 1 THEN managers[1] END;
EXCEPTION
	-- etcd clients can store malformed managedFields.
	WHEN data_exception OR program_limit_exceeded THEN
		RETURN NULL;
END
$$;
COMMENT ON FUNCTION store_internal.field_manager IS
	'the manager that set a field in a write, if managedFields prove it';

CREATE FUNCTION store.changes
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
		t.origin, t.api_group, t.version, t.kind, t.namespace, t.name, pointer, a, b,
		CASE WHEN b IS NOT NULL AND pointer <> ''
			THEN store_internal.field_manager(before, after, steps) END
	FROM store_internal.transitions(store_internal.revision_since(since),
		store_internal.revision_since(coalesce(until, 'infinity')),
		kind, namespace, name, origin) AS t,
	LATERAL (
		WITH RECURSIVE field (steps, pointer, a, b, descend) AS (
			SELECT '{}'::text[], '', store_internal.without_bookkeeping(before),
				store_internal.without_bookkeeping(after),
				before IS NOT NULL AND after IS NOT NULL
					AND (t.origin = 'sql' OR NOT after ? 'unreadable')
			UNION ALL
			SELECT steps || step, pointer || '/' || replace(replace(step, '~', '~0'), '/', '~1'),
				x, y, CASE jsonb_typeof(x) || ' ' || jsonb_typeof(y)
					WHEN 'object object' THEN true
					WHEN 'array array' THEN jsonb_array_length(x) = jsonb_array_length(y)
					ELSE false END
			FROM field, LATERAL (
				SELECT key, a -> key, b -> key FROM jsonb_object_keys(
					CASE WHEN descend AND jsonb_typeof(a) = 'object' THEN a || b END) AS key
				UNION ALL
				SELECT i::text, a -> i, b -> i FROM generate_series(0, jsonb_array_length(
					CASE WHEN descend AND jsonb_typeof(a) = 'array' THEN a END) - 1) AS i
			) AS child (step, x, y)
			WHERE descend AND x IS DISTINCT FROM y)
		SELECT * FROM field WHERE NOT descend) AS leaf
	ORDER BY t.resource_version, t.ordinal, before IS NULL, pointer COLLATE "C";
END;
COMMENT ON FUNCTION store.changes IS
	'one row for each field that changed in a period, oldest first';

CREATE FUNCTION store.quantity(quantity text)
RETURNS numeric
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	suffix text COLLATE "C" := ltrim(quantity, '+-.0123456789');
	amount numeric;
BEGIN
	IF length(quantity) > 1000 OR quantity COLLATE "C" !~
		'^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([numkMGTPE]|[KMGTPE]i|[eE][+-]?0*[0-9]{1,3})?$'
	THEN
		RAISE 'invalid quantity "%"', left(quantity, 100)
			USING ERRCODE = 'invalid_text_representation',
			HINT = 'Use a number with an optional suffix or an exponent of up to 3 digits,'
				' such as 500m, 1.5Gi or 2e3.';
	END IF;
	amount := left(quantity, length(quantity) - length(suffix))::numeric;
	IF suffix LIKE '_i' THEN
		amount := sign(amount) * least(9223372036854775807,
			abs(amount) * (1::bigint << 10 * strpos('KMGTPE', left(suffix, 1))));
	ELSIF length(suffix) = 1 THEN
		amount := amount * ('1e' || 3 * (strpos('num kMGTPE', suffix) - 4))::numeric;
	ELSE
		amount := quantity::numeric;
	END IF;
	-- Kubernetes rounds away from zero, to nine decimal places.
	RETURN trim_scale(sign(amount) * ceil(abs(amount) * 1e9) * 1e-9);
END
$$;
COMMENT ON FUNCTION store.quantity IS
	'numeric value of a Kubernetes quantity, such as 500m or 1.5Gi';

INSERT INTO store_internal.new_privileges
SELECT profile, 'EXECUTE ON FUNCTION store.history_start, store.revision_at, store.changes,'
	' store.objects_at(bigint), store.objects_at(timestamptz), store.objects_at(text),'
	' store.quantity, store_internal.revision_since, store_internal.check_revision,'
	' store_internal.transitions, store_internal.without_bookkeeping, store_internal.field_manager'
FROM unnest('{read,keys}'::text[]) AS profile;
