-- Field indexes; see src/api/read/field.c.

-- From a cost of 10, a leakproof filter still runs after the row security policies.
CREATE OR REPLACE FUNCTION store.field(object jsonb, path store.field_path)
RETURNS text
LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE COST 10
AS 'MODULE_PATHNAME', 'store_field';
COMMENT ON FUNCTION store.field IS
	'indexable text of a scalar field: empty if absent, null if not a scalar or over 1024 bytes';

-- A function cannot build an index concurrently, and any other build blocks the apply worker.
CREATE OR REPLACE FUNCTION store.field_index_ddl
(
	kind text,
	path store.field_path,
	drop boolean DEFAULT false
)
RETURNS SETOF text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	label text := left(lower(regexp_replace(concat(kind, path), '\W+', '_', 'g')), 38)
		|| left(encode(sha256(convert_to(concat(kind, path), 'UTF8')), 'hex'), 8);
	table_name text;
	object text;
	index_name text;
	is_valid boolean;
BEGIN
	IF num_nulls(kind, path, drop) > 0 OR array_ndims(path) IS DISTINCT FROM 1
		OR num_nulls(VARIADIC path::text[]) > 0
	THEN
		RAISE 'a field index requires a kind and a path' USING ERRCODE = 'invalid_parameter_value',
			HINT = 'For example, use ''Pod'' and ''{spec,nodeName}''. No argument may be null.';
	ELSIF kind = 'Secret' THEN
		RAISE 'cannot index a field of Secrets' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'Roles without access to Secrets could infer the indexed values.';
	END IF;

	FOR table_name, object IN VALUES ('resources', 'object'), ('keys',
		'store.decode(value, mod_revision, api_group, kind_version, kind, namespace, name)')
	LOOP
		index_name := format('field_%s_%s', table_name, label);
		is_valid := (SELECT indisvalid FROM pg_index
			WHERE indexrelid = to_regclass('store.' || index_name));
		IF NOT is_valid OR (is_valid AND drop) THEN
			RETURN NEXT format('DROP INDEX CONCURRENTLY store.%I', index_name);
		END IF;
		CONTINUE WHEN is_valid OR drop;
		RETURN NEXT format('CREATE INDEX CONCURRENTLY %I ON store.%I (store.field(%s, %L))'
			' WHERE %s', index_name, table_name, object, path,
			store_internal.object_condition(NULL, kind, NULL));
	END LOOP;
END
$$;
COMMENT ON FUNCTION store.field_index_ddl IS
	'statements that create, repair or drop this member''s indexes on a field of a kind';
