-- Retention by kind, and the history including retained rows; see src/storage/retention.h.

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

CREATE OR REPLACE FUNCTION store.retain(kind text, duration interval, max_size text DEFAULT '1GB')
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	seconds numeric := ceil(extract(epoch FROM duration));
	bytes bigint := pg_size_bytes(max_size);
BEGIN
	IF kind IS NULL OR max_size IS NULL THEN
		RAISE 'arguments "kind" and "max_size" must not be null'
			USING ERRCODE = 'null_value_not_allowed';
	ELSIF duration IS NULL THEN
		PERFORM store.delete('HistoryRetention', kind, api_version => 'schema.store/v1');
		RETURN;
	ELSIF seconds NOT BETWEEN 1 AND 36500 * 86400.0 THEN
		RAISE 'argument "duration" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1 second to 36500 days.', HINT = 'Null removes the rule.';
	ELSIF bytes NOT BETWEEN 1024 AND pg_size_bytes('1PB') THEN
		RAISE 'argument "max_size" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1kB to 1PB.';
	ELSIF kind !~ '^[A-Z][A-Za-z0-9]*$'
		AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.kind = retain.kind)
	THEN
		RAISE 'invalid kind "%"', kind USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Spell the kind as store.objects does, like ConfigMap.';
	END IF;
	PERFORM store.put(jsonb_build_object('apiVersion', 'schema.store/v1',
		'kind', 'HistoryRetention', 'metadata', jsonb_build_object('name', kind),
		'spec', jsonb_build_object('seconds', seconds, 'maxBytes', bytes)));
END
$$;
COMMENT ON FUNCTION store.retain IS
	'keep the history of a kind on all members for a duration, up to a size; null removes the rule';

CREATE OR REPLACE FUNCTION store_internal.retention()
RETURNS TABLE (kind text, duration interval, max_bytes bigint, bytes bigint,
	start_time timestamptz, start_revision bigint)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 10
AS 'MODULE_PATHNAME', 'store_retention';
COMMENT ON FUNCTION store_internal.retention IS 'the rows of store.retention';

CREATE OR REPLACE VIEW store.retention AS SELECT * FROM store_internal.retention();
COMMENT ON VIEW store.retention IS 'the rules of store.retain(), and the history kept under each';
COMMENT ON COLUMN store.retention.kind IS 'kind, in any API group and origin';
COMMENT ON COLUMN store.retention.duration IS 'time limit; null while a removed rule is cleaned up';
COMMENT ON COLUMN store.retention.max_bytes IS 'size limit';
COMMENT ON COLUMN store.retention.bytes IS 'uncompressed size below the compaction revision';
COMMENT ON COLUMN store.retention.start_time IS 'earliest time that can be queried';
COMMENT ON COLUMN store.retention.start_revision IS 'earliest revision that can be queried';
