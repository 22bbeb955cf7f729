/* sql/store--0.1--0.2.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION store UPDATE TO '0.2'" to load this file. \quit

SET LOCAL search_path = pg_catalog, pg_temp;

DO $$
BEGIN
	CREATE FUNCTION store_internal.begin_update()
	RETURNS void
	LANGUAGE C VOLATILE
	AS 'MODULE_PATHNAME', 'store_begin_update';
EXCEPTION
	WHEN undefined_function THEN
		RAISE 'the server is still running an older library of extension "store"'
			USING ERRCODE = 'object_not_in_prerequisite_state',
			HINT = 'Restart the server, then run the command again.';
END
$$;
SELECT store_internal.begin_update();
DROP FUNCTION store_internal.begin_update();

-- The end of this script sets the privileges of new objects only, and drops this table.
CREATE TABLE store_internal.old_objects AS
	SELECT classid, objid FROM pg_depend
	WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'
		AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'store');

-- Privileges on new objects, by the store.grant_*() function that confers them.  The end of
-- this script turns the rows into the view store_internal.added_privileges.
CREATE TABLE store_internal.new_privileges
(
	profile text NOT NULL CHECK (profile IN ('read', 'write', 'keys', 'monitor', 'admin', 'peer')),
	privilege text NOT NULL
);

