-- Kubernetes objects of all origins.  A row of store.keys is decoded only when its object is read.
-- An API server's prefix begins with a slash, so a key under "sql/" is no object of one.  It is
-- left out, because it would pass for a SQL resource.

-- Leakproof: it reports a malformed value in its result, and raises no error about the content.
CREATE OR REPLACE FUNCTION store.decode
(
	value bytea,
	revision bigint DEFAULT NULL,
	api_group text DEFAULT NULL,
	version text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	name text DEFAULT NULL
)
RETURNS jsonb
LANGUAGE C IMMUTABLE LEAKPROOF PARALLEL SAFE COST 1000
AS 'MODULE_PATHNAME', 'store_decode';
COMMENT ON FUNCTION store.decode IS
	'the object in a value of store.keys, from the protobuf or JSON of an API server';

CREATE OR REPLACE VIEW store.objects WITH (security_invoker) AS
	SELECT api_group, version, kind, namespace, name, object, uid, create_revision,
		resource_version, generation, labels, expires_at,
		'sql'::text COLLATE "C" AS origin, NULL::bytea AS key
	FROM store.resources
	UNION ALL
	SELECT api_group, kind_version, kind, namespace, name,
		store.decode(value, mod_revision, api_group, kind_version, kind, namespace, name),
		uid, create_revision, mod_revision, generation, labels, NULL, origin, key
	FROM store.keys
	WHERE kind IS NOT NULL AND origin <> 'sql';
COMMENT ON VIEW store.objects IS
	'every Kubernetes object, written by SQL or by an API server';

-- The state after a change of a key is in the row if that is still of this revision, and
-- else in the next change of the key.
CREATE OR REPLACE VIEW store.object_events WITH (security_invoker) AS
	SELECT resource_version, type, api_group, version, kind, namespace, name, object, reason,
		at, ordinal, previous_version, 'sql'::text COLLATE "C" AS origin
	FROM store.events
	UNION ALL
	SELECT e.revision, CASE WHEN e.deleted THEN 'DELETED' WHEN e.previous_value IS NULL
			THEN 'ADDED' ELSE 'MODIFIED' END COLLATE "C",
		e.api_group, e.kind_version, e.kind, e.namespace, e.name,
		store.decode(CASE WHEN e.deleted THEN e.previous_value
				ELSE coalesce(k.value, n.previous_value) END,
			e.revision, e.api_group, e.kind_version, e.kind, e.namespace, e.name),
		NULL, e.at, e.ordinal, e.previous_mod_revision, e.origin
	FROM store.key_events AS e
	LEFT JOIN store.keys AS k ON k.key = e.key AND k.mod_revision = e.revision
	LEFT JOIN LATERAL (SELECT previous_value FROM store.key_events AS next
			WHERE next.key = e.key AND next.revision > e.revision
			ORDER BY next.revision LIMIT 1) AS n
		ON k.key IS NULL AND NOT e.deleted
	WHERE e.kind IS NOT NULL AND e.origin <> 'sql';
COMMENT ON VIEW store.object_events IS
	'the default history of store.objects: each change, with the object after it';

CREATE OR REPLACE VIEW store.object_states WITH (security_invoker) AS
	SELECT resource_version, type, api_group, version, kind, namespace, name, previous, reason,
		at, ordinal, previous_version, 'sql'::text COLLATE "C" AS origin
	FROM store.states
	UNION ALL
	SELECT revision, CASE WHEN deleted THEN 'DELETED' WHEN previous_value IS NULL
			THEN 'ADDED' ELSE 'MODIFIED' END COLLATE "C",
		api_group, kind_version, kind, namespace, name,
		store.decode(previous_value, previous_mod_revision, api_group, kind_version, kind,
			namespace, name),
		NULL, at, ordinal, previous_mod_revision, origin
	FROM store.key_events
	WHERE kind IS NOT NULL AND origin <> 'sql';
COMMENT ON VIEW store.object_states IS 'the state before each change in store.object_events';

CREATE OR REPLACE FUNCTION store.quantity(quantity text)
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
