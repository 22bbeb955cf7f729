/* sql/store--0.2--0.3.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION store UPDATE TO '0.3'" to load this file. \quit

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
