-- SELECT ... FOR UPDATE on store.writable_resources.  The planner adds a call for each row.

CREATE OR REPLACE FUNCTION store_internal.lock_row(api_group text, version text, kind text,
	namespace text, name text, resource_version bigint)
RETURNS void
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_lock_row';
COMMENT ON FUNCTION store_internal.lock_row IS
	'makes COMMIT fail if this row of store.writable_resources has changed';
