-- New objects grant nothing to PUBLIC, or to the roles that default privileges name.  The script
-- that includes this file lists the objects that are not new in store_internal.old_objects.

DO $$
DECLARE
	statement text;
BEGIN
	FOR statement IN
		WITH members AS (
			SELECT classid, objid FROM pg_depend, pg_extension AS e
			WHERE extname = 'store' AND deptype = 'e'
				AND (refclassid, refobjid) = (e.tableoid, e.oid)
			UNION SELECT 'pg_namespace'::regclass, 'store'::regnamespace
			EXCEPT TABLE store_internal.old_objects)
		SELECT DISTINCT format('REVOKE ALL ON %s %s FROM %s', class,
			(pg_identify_object(classid, objid, 0)).identity,
			coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
		FROM (SELECT 'SCHEMA', tableoid, oid, nspowner, nspacl FROM pg_namespace
			UNION ALL
			SELECT 'ROUTINE', tableoid, oid, proowner, coalesce(proacl, acldefault('f', proowner))
				FROM pg_proc
			UNION ALL
			SELECT 'TABLE', tableoid, oid, relowner, relacl FROM pg_class
			UNION ALL
			SELECT 'TYPE', tableoid, oid, typowner, coalesce(typacl, acldefault('T', typowner))
				FROM pg_type
				WHERE typelem = 0
					AND typrelid NOT IN (SELECT oid FROM pg_class WHERE relkind <> 'c')
			) AS object (class, classid, objid, owner, acl)
		JOIN members USING (classid, objid), aclexplode(acl)
		WHERE grantee <> owner
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
DROP TABLE store_internal.old_objects;
