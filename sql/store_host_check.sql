-- What else this server does, as far as the store could disturb it.  This is one query that needs
-- neither the library nor the extension: "storectl init" runs it before it changes anything, and
-- the library has a copy for CREATE EXTENSION and store.problems.
--
-- Run it as a superuser in the store's database, with search_path set to pg_catalog.

SELECT 'all_tables_published' AS code, pubname::text AS object,
	format('publication "%s" is FOR ALL TABLES, which includes the tables of the store: a'
		' subscriber stops because it lacks them, and any other consumer receives all data',
		pubname) AS message,
	'Give the store a database of its own (store.database), or replace the publication with one'
		' FOR TABLES IN SCHEMA. If its consumers can ignore tables, set store.allow_publication.'
		AS hint
FROM pg_publication
WHERE puballtables
UNION ALL
-- A walsender for logical decoding has a database.
SELECT 'standby', name, format('this server has the standby or replication slot "%s"', name),
	'Before you raise max_worker_processes here, raise it on each standby and restart that.'
FROM (SELECT coalesce(slot_name, application_name || coalesce(' at ' || host(client_addr), ''))
	FROM pg_stat_activity LEFT JOIN pg_replication_slots ON active_pid = pid
	WHERE backend_type = 'walsender' AND datid IS NULL
	UNION SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical') AS standby (name)
UNION ALL
SELECT 'standby', 'archive', 'this server archives its WAL, which a standby may replay',
	'Before you raise max_worker_processes here, raise it on each standby and restart that.'
WHERE current_setting('archive_mode') <> 'off'
UNION ALL
SELECT 'replication_role', rolname::text, format('a standby may connect as role "%s"', rolname),
	'Before you raise max_worker_processes here, raise it on each standby and restart that.'
FROM pg_roles
WHERE rolreplication AND NOT rolsuper
UNION ALL
SELECT 'tls_consumer', name,
	format('the standby or subscriber "%s" may verify the certificate of this server', name),
	'Before you replace the certificate, add the new CA to the sslrootcert of that consumer.'
FROM (SELECT coalesce(slot_name, application_name)
	FROM pg_stat_replication JOIN pg_stat_ssl USING (pid)
		LEFT JOIN pg_replication_slots ON active_pid = pid
	WHERE ssl
	UNION SELECT slot_name FROM pg_replication_slots WHERE NOT active) AS consumer (name)
WHERE current_setting('ssl')::boolean
UNION ALL
SELECT 'schema_taken', nspname::text, format('database "%s" already has a schema "%s"',
		current_database(), nspname),
	'Give the store a database of its own (store.database), or rename the schema.'
FROM pg_namespace
WHERE nspname = 'store_internal' OR nspname = 'store'
	AND oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass)
UNION ALL
SELECT 'owner_dump', rolname::text,
	format('role "%s" owns tables in this database, and its pg_dump will include the extension',
		rolname),
	'To leave it out, add --extension=plpgsql, and that option for each other extension. A dump'
		' needs this with --inserts, and on a standby that does not load the library.'
FROM pg_roles
WHERE NOT rolsuper AND oid IN (SELECT relowner FROM pg_class WHERE relpersistence <> 't');
