------------------------------------------------------------------------------
-- Backup snapshots
------------------------------------------------------------------------------

CREATE FUNCTION store.snapshot()
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_snapshot';
COMMENT ON FUNCTION store.snapshot IS
	'a consistent backup of resources, keys, leases and etcd users, as the chunks of one file';

CREATE FUNCTION store_internal.etcd_snapshot(role text)
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_etcd_snapshot';
COMMENT ON FUNCTION store_internal.etcd_snapshot IS
	'the responses to an etcd client''s Snapshot request';

CREATE FUNCTION store.restore_snapshot(path text, dry_run boolean DEFAULT false)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_restore_snapshot';
COMMENT ON FUNCTION store.restore_snapshot IS
	'found a new cluster on this empty node from a snapshot file; returns its revision';

INSERT INTO store_internal.new_privileges VALUES
	('read', 'EXECUTE ON FUNCTION store.snapshot'),
	('keys', 'EXECUTE ON FUNCTION store_internal.etcd_snapshot');

------------------------------------------------------------------------------
-- pg_dump omits indexes on an extension's tables.  Users' indexes are dumped with
-- the policies, so that a role which could dump release 0.1 needs no new privilege.
------------------------------------------------------------------------------

SELECT pg_extension_config_dump('store.dumped_policies', $$WHERE false
	UNION ALL SELECT * FROM pg_catalog.pg_policies WHERE schemaname = 'store'
	UNION ALL SELECT 'store', t.relname, i.relname, NULL, NULL, 'INDEX',
		pg_catalog.pg_get_indexdef(i.oid), NULL
	FROM pg_catalog.pg_index, pg_catalog.pg_class t, pg_catalog.pg_class i, pg_catalog.pg_depend
	WHERE t.oid = indrelid AND i.oid = indexrelid AND indisvalid
		AND t.relnamespace = 'store'::pg_catalog.regnamespace
		AND (classid, objid, deptype) = (t.tableoid, t.oid, 'e')
		AND pg_catalog.regexp_replace(i.relname,
			'_(pkey|key|labels|expiry|owners|lease|object|role)$', '') <> t.relname$$);
COMMENT ON TABLE store.dumped_policies IS
	'empty; carries policies and users'' indexes on the other tables through pg_dump';

CREATE FUNCTION store_internal.restore_index()
RETURNS trigger
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE regexp_replace(NEW.qual, ' INDEX ', ' INDEX IF NOT EXISTS ');
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION store_internal.restore_index IS
	'creates the index of a row of store.dumped_policies, with the privileges of the caller';

-- Triggers fire by name, so this one takes its rows away before "restore" sees them.
CREATE TRIGGER index_restore BEFORE INSERT ON store.dumped_policies
	FOR EACH ROW WHEN (NEW.cmd = 'INDEX') EXECUTE FUNCTION store_internal.restore_index();

