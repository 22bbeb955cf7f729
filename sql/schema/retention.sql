-- Retention rules, and the history including retained rows; see src/state/history/retention.h.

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
