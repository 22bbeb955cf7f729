-- The schemas "store", for users, and "store_internal".
--
-- Schema "store" may exist already.  Objects that another role has put there, or could add, would
-- shadow the extension's and be run by superusers, so such a schema is refused.

DO $$
DECLARE
	content text := (SELECT pg_describe_object(classid, objid, 0) FROM pg_depend
		WHERE refclassid = 'pg_namespace'::regclass AND refobjid = 'store'::regnamespace
			AND classid <> 'pg_extension'::regclass LIMIT 1);
	others text := (SELECT string_agg(coalesce(rolname, 'PUBLIC'), ', ' ORDER BY rolname)
		FROM (SELECT nspowner AS role FROM pg_namespace WHERE nspname = 'store'
			UNION
			-- A schema created by this transaction is not visible to other roles yet.
			SELECT grantee FROM pg_namespace, aclexplode(nspacl)
			WHERE nspname = 'store' AND privilege_type = 'CREATE' AND age(pg_namespace.xmin) > 0) r
		LEFT JOIN pg_roles ON oid = role
		WHERE rolsuper IS NOT true);
BEGIN
	IF content IS NOT NULL THEN
		RAISE 'schema "store" is not empty' USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = format('There is %s.', content),
			HINT = 'Drop or rename the schema; CREATE EXTENSION makes its own.';
	ELSIF others IS NOT NULL THEN
		RAISE 'schema "store" is open to others' USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = format('These are no superusers and can create objects in it: %s.', others),
			HINT = 'Drop or rename the schema; CREATE EXTENSION makes its own.';
	END IF;
END
$$;

CREATE SCHEMA store_internal;
COMMENT ON SCHEMA store_internal IS
	'what members of the cluster, the views of schema store and store-etcd call';
