-- Copying the roles and grants that are not replicated to another member.  The access worker has
-- the credentials and the groups of the others, but a custom policy can name those too.

CREATE OR REPLACE VIEW store_internal.granted_privileges AS
	SELECT grantee, privilege_type, is_grantable,
		format('%s %s', class, (pg_identify_object(classid, objid, 0)).identity) AS object
	FROM (SELECT 'SCHEMA', tableoid, oid, nspowner, nspacl FROM pg_namespace
		UNION ALL SELECT 'TABLE', tableoid, oid, relowner, relacl FROM pg_class
		UNION ALL SELECT 'ROUTINE', tableoid, oid, proowner, proacl FROM pg_proc
		UNION ALL SELECT 'TYPE', tableoid, oid, typowner, typacl FROM pg_type
		) AS object (class, classid, objid, owner, acl), aclexplode(acl), pg_extension AS e
	WHERE e.extname = 'store' AND grantee <> owner
		AND ((class, objid) = ('SCHEMA', e.extnamespace) OR (classid, objid, e.oid) IN
			(SELECT classid, objid, refobjid FROM pg_depend WHERE deptype = 'e'));
COMMENT ON VIEW store_internal.granted_privileges IS
	'privileges that were granted on objects of the extension';

-- An MD5 hash is enough to log in, unlike a SCRAM verifier, so only superusers see it.
CREATE OR REPLACE VIEW store_internal.granted_roles WITH (security_barrier) AS
	WITH RECURSIVE granted (oid) AS (
		SELECT grantee FROM store_internal.granted_privileges
		UNION SELECT unnest(polroles) FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid
			WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = 'store')
		UNION SELECT member FROM pg_auth_members JOIN granted ON roleid = granted.oid)
	SELECT oid, rolname,
		CASE WHEN mark IS NOT NULL THEN NULL
			WHEN starts_with(rolpassword, 'SCRAM-')
			OR (SELECT rolsuper FROM pg_authid WHERE rolname = current_user)
			THEN rolpassword END AS verifier, mark
	FROM pg_authid JOIN granted USING (oid) LEFT JOIN store_internal.marked_roles USING (oid)
	WHERE (mark IS NULL OR mark ~ '^[0-9a-f]+$') AND NOT rolsuper
		AND EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store_internal.granted_roles IS
	'roles with access to the store, except superusers, to be copied to another member';

-- VOLATILE, because joining truncates store.raft_state, which an older snapshot then sees empty.
CREATE OR REPLACE FUNCTION store.export_access
(
	OUT kind text,
	OUT name text,
	OUT statement text,
	OUT undo text
)
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
SET timezone = 'UTC'
SET datestyle = 'ISO'
SET bytea_output = 'hex'
SET standard_conforming_strings = on
SET quote_all_identifiers = off
AS $$
DECLARE
	roles oid[] := ARRAY(SELECT oid FROM store_internal.granted_roles);
	managed oid[] := ARRAY(SELECT oid FROM store_internal.granted_roles WHERE mark IS NOT NULL);
BEGIN
	IF NOT EXISTS (SELECT FROM store.raft_state) THEN
		RAISE 'permission denied to export roles and grants'
			USING ERRCODE = 'insufficient_privilege',
			DETAIL = 'Only superusers and roles given to store.grant_peer() may export them.';
	END IF;

	RETURN QUERY
	SELECT 'role', r.rolname::text, format('DO %L', format(
			'BEGIN IF to_regrole(%L) IS NULL THEN CREATE ROLE %2$I; END IF;'
			' ALTER ROLE %2$I %3$sLOGIN %4$sINHERIT %5$sBYPASSRLS CONNECTION LIMIT %6$s'
			' PASSWORD %7$L%8$s; END', quote_ident(r.rolname), r.rolname,
			CASE WHEN NOT rolcanlogin THEN 'NO' END, CASE WHEN NOT rolinherit THEN 'NO' END,
			CASE WHEN NOT rolbypassrls THEN 'NO' END, rolconnlimit, verifier,
			' VALID UNTIL ' || quote_literal(rolvaliduntil))), NULL
	FROM store_internal.granted_roles JOIN pg_roles AS r USING (oid)
	WHERE r.rolname !~ '^pg_' AND oid <> ALL (managed) ORDER BY 2;

	RETURN QUERY
	SELECT 'role', rolname::text,
		format('SELECT store_internal.reserve_role(%L, %L)', rolname, mark), NULL
	FROM store_internal.granted_roles WHERE mark IS NOT NULL ORDER BY 2;

	-- Memberships have the options INHERIT and SET since PostgreSQL 16.
	RETURN QUERY
	SELECT DISTINCT 'membership', r.rolname::text,
		format('GRANT %s TO %I', roleid::regrole, r.rolname) || coalesce(' WITH ' || nullif(
			concat_ws(', ', CASE WHEN admin_option THEN 'ADMIN OPTION' END,
				'INHERIT ' || nullif(to_jsonb(m) ->> 'inherit_option', rolinherit::text),
				'SET ' || nullif(to_jsonb(m) ->> 'set_option', 'true')), ''), ''),
		format('REVOKE %s FROM %I', roleid::regrole, r.rolname)
	FROM pg_auth_members AS m JOIN pg_roles AS r ON r.oid = member
	WHERE ARRAY[roleid, member] <@ roles AND NOT (member = ANY (managed)
		AND roleid::regrole::text IN ('store_certificate_users', 'store_password_users'))
	ORDER BY 2, 3;

	-- A role chooses its own settings, so their text appears only in literals, and a value that
	-- the other member refuses causes only a warning.  ALTER ROLE would quote a list as one item.
	-- FROM CURRENT stores it unchanged, but puts the role's search_path into effect meanwhile,
	-- so all names are qualified.  It would also require tablespaces to exist, so their list is
	-- split as pg_dumpall does.  The database may have another name on the other member.
	RETURN QUERY
	SELECT 'setting', r.rolname::text,
		format('DO %L', format('DECLARE saved pg_catalog.text; BEGIN %s;'
			' EXCEPTION WHEN invalid_parameter_value OR active_sql_transaction THEN'
			' RAISE WARNING ''could not copy setting "%%" of role "%%": %%'', %L, %L, SQLERRM; END',
			CASE WHEN setting IN ('search_path', 'local_preload_libraries',
					'session_preload_libraries')
				THEN format('saved := pg_catalog.current_setting(%1$L);'
					' PERFORM pg_catalog.set_config(%1$L, %2$L, true); %3$s%4$L);'
					' PERFORM pg_catalog.set_config(%1$L, saved, true)',
					setting, value, head, format(' SET %s FROM CURRENT', parameter))
				ELSE format('%s%L)', head, format(' SET %s = %s', parameter, literals)) END,
			setting, r.rolname)),
		format('DO %L', format('BEGIN %s%L); END', head, ' RESET ' || parameter))
	FROM pg_db_role_setting JOIN pg_roles AS r ON r.oid = setrole,
		unnest(setconfig) WITH ORDINALITY AS entry,
		split_part(entry.entry, '=', 1) AS setting,
		substr(entry.entry, length(setting) + 2) AS value,
		array_to_string(ARRAY(SELECT quote_ident(string_to_table(setting, '.'))), '.') AS parameter,
		format('EXECUTE pg_catalog.concat(%L, %s', format('ALTER ROLE %I', r.rolname),
			CASE WHEN setdatabase <> 0 THEN
				''' IN DATABASE '', pg_catalog.quote_ident(pg_catalog.current_database()), '
			END) AS head,
		coalesce((SELECT string_agg(quote_literal(
					coalesce(replace(item[1], '""', '"'), lower(item[2] COLLATE "C"))), ', ')
				FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^\s,"][^\s,]*)', 'g') AS item
				WHERE setting = 'temp_tablespaces'), quote_literal(value)) AS literals
	WHERE setrole = ANY (roles) AND setting <> 'store.cluster_role'
		AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
	ORDER BY 2, setdatabase, ordinality;

	RETURN QUERY
	SELECT DISTINCT 'privilege', role,
		format('GRANT %s ON %s TO %s%s', privilege_type, object, role,
			CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END),
		format('REVOKE %s ON %s FROM %s', privilege_type, object, role)
	FROM store_internal.granted_privileges,
		coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') AS role
	WHERE grantee = 0 OR grantee = ANY (roles) ORDER BY 2, 3;

	RETURN QUERY
	SELECT 'policy', grantees,
		format('%s; CREATE POLICY %I ON store.%I AS %s FOR %s TO %s%s%s', removal, policyname,
			tablename, permissive, cmd, grantees, ' USING (' || qual || ')',
			' WITH CHECK (' || with_check || ')'), removal
	FROM pg_policies AS p,
		format('DROP POLICY IF EXISTS %I ON store.%I', policyname, tablename) AS removal,
		LATERAL (SELECT string_agg(quote_ident(role), ', ' ORDER BY role) AS grantees
			FROM unnest(p.roles) AS role
			WHERE role NOT IN (SELECT rolname FROM pg_roles WHERE rolsuper)) AS list
	WHERE schemaname = 'store' AND grantees IS NOT NULL ORDER BY tablename DESC, policyname;
END
$$;
COMMENT ON FUNCTION store.export_access IS
	'SQL statements, in order, that give another member the roles and store grants of this one,'
	' with password verifiers and without superusers; undo reverses a statement';
