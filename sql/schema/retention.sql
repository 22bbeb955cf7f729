-- Retention rules, and the history including retained rows; see src/storage/retention.h.

-- The state machine trims each origin's rows through these.
CREATE INDEX IF NOT EXISTS retained_key_events_origin ON store.retained_key_events
	(origin, revision, ordinal);
CREATE INDEX IF NOT EXISTS retained_key_events_kind_origin ON store.retained_key_events
	(kind, origin, revision, ordinal);

CREATE OR REPLACE FUNCTION store_internal.history_floor()
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'store_history_floor';
COMMENT ON FUNCTION store_internal.history_floor IS
	'compaction revision in the snapshot of the statement';

-- Compacted rows linger in the segments and must not appear twice.  IS TRUE keeps the planner
-- from choosing an index for that condition, which nearly all rows meet.
CREATE OR REPLACE VIEW store.event_history WITH (security_invoker) AS
	SELECT resource_version, ordinal, at, type, api_group, version, kind, namespace, name,
		object
	FROM (SELECT *, false AS retained FROM store.events
		UNION ALL SELECT *, true FROM store.retained_events) AS e
	WHERE retained OR (resource_version > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.event_history IS
	'store.events above the compaction revision, and store.retained_events';

CREATE OR REPLACE VIEW store.state_history WITH (security_invoker) AS
	SELECT resource_version, ordinal, at, type, api_group, version, kind, namespace, name,
		previous, previous_version
	FROM (SELECT *, false AS retained FROM store.states
		UNION ALL SELECT *, true FROM store.retained_states) AS e
	WHERE retained OR (resource_version > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.state_history IS
	'store.states above the compaction revision, and store.retained_states';

CREATE OR REPLACE VIEW store.key_history WITH (security_invoker) AS
	SELECT revision, ordinal, key, deleted, at, previous_value, previous_create_revision,
		previous_mod_revision, previous_version, previous_lease,
		origin, api_group, kind_version, kind, namespace, name
	FROM (SELECT *, false AS retained FROM store.key_events
		UNION ALL SELECT *, true FROM store.retained_key_events) AS e
	WHERE retained OR (revision > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.key_history IS
	'store.key_events above the compaction revision, and store.retained_key_events';

CREATE OR REPLACE FUNCTION store.retain
(
	kind text,
	duration interval,
	max_size text DEFAULT NULL,
	origin text DEFAULT NULL,
	except_kinds text[] DEFAULT NULL
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	seconds numeric := ceil(extract(epoch FROM duration));
	bytes bigint := pg_size_bytes(max_size);
	kinds text[] := ARRAY(SELECT DISTINCT k COLLATE "C" FROM unnest(except_kinds) AS k ORDER BY 1);
	is_scoped boolean := kind IS NULL OR origin IS NOT NULL;
	rule text := CASE WHEN NOT is_scoped THEN kind ELSE 'scope:' || left(encode(
		sha256(convert_to(jsonb_build_array(kind, origin)::text, 'UTF8')), 'hex'), 32) END;
	named text;
BEGIN
	IF num_nonnulls(kind, origin, except_kinds) = 0 THEN
		RAISE 'one of the arguments "kind", "origin" and "except_kinds" is required'
			USING ERRCODE = 'null_value_not_allowed',
			HINT = 'For all kinds, also pass "origin", or "except_kinds", which may be empty.';
	ELSIF kind IS NOT NULL AND except_kinds IS NOT NULL THEN
		RAISE 'cannot specify both "kind" and "except_kinds"'
			USING ERRCODE = 'invalid_parameter_value';
	ELSIF duration IS NULL THEN
		PERFORM store.delete('HistoryRetention', rule, api_version => 'schema.store/v1');
		RETURN;
	ELSIF seconds NOT BETWEEN 1 AND 36500 * 86400.0 THEN
		RAISE 'argument "duration" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1 second to 36500 days.', HINT = 'Null removes the rule.';
	ELSIF bytes NOT BETWEEN 1024 AND pg_size_bytes('1PB') THEN
		RAISE 'argument "max_size" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1kB to 1PB.';
	ELSIF origin !~ '^(sql|/.*[^/])$'
		AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.origin = retain.origin)
	THEN
		RAISE 'invalid origin "%"', origin USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Spell the origin as store.objects does, like /registry or sql.';
	END IF;
	FOREACH named IN ARRAY CASE WHEN kind IS NULL THEN kinds ELSE ARRAY[kind] END LOOP
		IF (named ~ '^[A-Z][A-Za-z0-9]*$') IS NOT TRUE
			AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.kind = named)
		THEN
			RAISE 'invalid kind "%"', named USING ERRCODE = 'invalid_parameter_value',
				HINT = 'Spell the kind as store.objects does, like ConfigMap.';
		END IF;
	END LOOP;
	-- A default below the current limit would delete history.
	bytes := coalesce(bytes, (store.get('HistoryRetention', rule, api_version => 'schema.store/v1')
		#>> '{spec,maxBytes}')::bigint, pg_size_bytes('1GB'));
	PERFORM store.put(jsonb_build_object('apiVersion', 'schema.store/v1',
		'kind', 'HistoryRetention', 'metadata', jsonb_build_object('name', rule),
		'spec', jsonb_strip_nulls(jsonb_build_object('seconds', seconds, 'maxBytes', bytes,
			'scope', CASE WHEN is_scoped THEN jsonb_build_object('kind', kind, 'origin', origin,
				'exceptKinds', nullif(kinds, '{}')) END))));
END
$$;
COMMENT ON FUNCTION store.retain IS
	'keep the history of one or all kinds for a duration, up to a size for each origin;'
	' a null duration removes the rule';

CREATE OR REPLACE FUNCTION store_internal.retention()
RETURNS TABLE (kind text, duration interval, max_bytes bigint, bytes bigint,
	start_time timestamptz, start_revision bigint, origin text, except_kinds text[],
	is_met boolean, unmet_origins text[])
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 10
AS 'MODULE_PATHNAME', 'store_retention';
COMMENT ON FUNCTION store_internal.retention IS 'the rows of store.retention';

CREATE OR REPLACE VIEW store.retention AS SELECT * FROM store_internal.retention();
COMMENT ON VIEW store.retention IS 'the rules of store.retain(), and the history kept under each';
COMMENT ON COLUMN store.retention.kind IS 'kind, in any API group; null for all kinds';
COMMENT ON COLUMN store.retention.duration IS 'time limit; null while a removed rule is cleaned up';
COMMENT ON COLUMN store.retention.max_bytes IS 'size limit for each origin';
COMMENT ON COLUMN store.retention.bytes IS
	'uncompressed size below the compaction revision, of all its origins';
COMMENT ON COLUMN store.retention.start_time IS
	'earliest time that can be queried in all its origins';
COMMENT ON COLUMN store.retention.start_revision IS
	'earliest revision that can be queried in all its origins';
COMMENT ON COLUMN store.retention.origin IS 'origin; null for each origin';
COMMENT ON COLUMN store.retention.except_kinds IS 'kinds that a rule for all kinds leaves out';
COMMENT ON COLUMN store.retention.is_met IS
	'false if the size limit has deleted history that is within the duration';
COMMENT ON COLUMN store.retention.unmet_origins IS 'readable origins in which that has happened';
