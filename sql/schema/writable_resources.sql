-- INSERT, UPDATE and DELETE of resources.  The trigger collects the writes, and COMMIT proposes
-- them as one entry of the Raft log.

CREATE OR REPLACE FUNCTION store_internal.pending_resources()
RETURNS TABLE (api_group text, version text, kind text, namespace text, name text, object jsonb,
	uid uuid, create_revision bigint, resource_version bigint, generation bigint, labels jsonb,
	expires_at timestamptz, owners jsonb)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 10
AS 'MODULE_PATHNAME', 'store_pending_resources';
COMMENT ON FUNCTION store_internal.pending_resources IS
	'the rows that this transaction has written; a deleted one has no object';

-- The condition stands outside the union, so that a join can still use the table's indexes.
CREATE OR REPLACE VIEW store.writable_resources WITH (security_invoker) AS
	SELECT api_group, version, kind, namespace, name, object, uid, create_revision,
		resource_version, generation, labels, expires_at, owners
	FROM (SELECT *, false AS is_pending FROM store.resources
		UNION ALL
		SELECT *, true FROM store_internal.pending_resources()) AS resource
	WHERE CASE WHEN is_pending THEN object IS NOT NULL
		ELSE (api_group, version, kind, coalesce(namespace, ''), name) NOT IN (
			SELECT api_group, version, kind, coalesce(namespace, ''), name
			FROM store_internal.pending_resources()) END;
COMMENT ON VIEW store.writable_resources IS
	'store.resources with this transaction''s writes, which take effect at COMMIT';

CREATE OR REPLACE FUNCTION store_internal.write_row()
RETURNS trigger
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_write_row';
COMMENT ON FUNCTION store_internal.write_row IS 'collects the writes to store.writable_resources';

CREATE OR REPLACE TRIGGER write_row
	INSTEAD OF INSERT OR UPDATE OR DELETE ON store.writable_resources
	FOR EACH ROW EXECUTE FUNCTION store_internal.write_row();
