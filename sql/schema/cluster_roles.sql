-- How the roles of this server follow the replicated ones; see src/workers/access_worker.c.
--
-- The arguments come from replicated records, which are not trusted.  These functions therefore
-- choose every attribute and group themselves, and change a role only if it has their mark: the
-- ID of its record, the same after a "-" while the role is disabled, or "group".  An unmarked
-- role gets nothing but the groups that hold privileges on the store.

-- Privileges are given to groups, because a table has room for only about 2,000 grantees, and
-- each GRANT on it makes all sessions replan.
CREATE OR REPLACE VIEW store_internal.access_groups (access, name, profiles) AS
	SELECT access, 'store_access_' || replace(access, '-', '_'), profiles
	FROM (VALUES ('read', '{reader, read}'::text[]), ('write', '{reader, read, write}'),
			('read-keys', '{reader, read-keys}'), ('write-keys', '{reader, read-keys, write-keys}'),
			('monitor', '{monitor}'), ('admin', '{admin}'),
			('backup', '{reader, read, read-keys, monitor}')) AS row (access, profiles);
COMMENT ON VIEW store_internal.access_groups IS
	'the role that holds the privileges of each kind of replicated grant';

CREATE OR REPLACE FUNCTION store_internal.mark_role(role text, mark text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('ALTER ROLE %I SET store.cluster_role = %L', role, mark);
	-- A setting alone would send no invalidation.
	EXECUTE format('ALTER ROLE %I WITH', role);
END
$$;
COMMENT ON FUNCTION store_internal.mark_role IS 'mark a role as one that the cluster manages';

CREATE OR REPLACE FUNCTION store_internal.sync_groups()
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.grant_privileges(oid, VARIADIC profiles)
	FROM store_internal.access_groups JOIN store_internal.marked_roles USING (name)
	WHERE mark = 'group' AND (profiles[1], oid) NOT IN (TABLE store_internal.profile_holders)
$$;
COMMENT ON FUNCTION store_internal.sync_groups IS
	'grant the groups the privileges that they lost with an earlier extension';

CREATE OR REPLACE FUNCTION store_internal.set_groups(role text, kinds text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own oid := to_regrole(quote_ident(role));
	held oid[] := ARRAY(SELECT roleid FROM pg_auth_members WHERE member = own);
	g record;
BEGIN
	FOR g IN
		SELECT name, profiles, access = ANY (kinds) AS is_wanted, oid,
			(oid = ANY (held)) IS TRUE AS is_held
		FROM store_internal.access_groups, CAST(to_regrole(name) AS oid) AS oid
	LOOP
		CONTINUE WHEN g.is_wanted = g.is_held;
		IF g.oid IS NULL THEN
			EXECUTE format('CREATE ROLE %I', g.name);
			PERFORM store_internal.mark_role(g.name, 'group');
			PERFORM store_internal.grant_privileges(g.name::regrole, VARIADIC g.profiles);
		ELSIF NOT EXISTS (SELECT FROM store_internal.marked_roles
			WHERE (oid, mark) = (g.oid, 'group'))
		THEN
			CONTINUE WHEN g.is_held;
			RAISE 'this server has its own role "%"; rename that', g.name
				USING ERRCODE = 'duplicate_object';
		END IF;
		EXECUTE format(CASE WHEN g.is_wanted THEN 'GRANT %I TO %I' ELSE 'REVOKE %I FROM %I' END,
			g.name, role);
	END LOOP;
END
$$;
COMMENT ON FUNCTION store_internal.set_groups IS
	'make a role a member of the groups for these kinds of grants, and of no others';

-- What a role owns, or was granted on this server, is not the cluster's to delete.
CREATE OR REPLACE FUNCTION store_internal.retire_role(role text, id text, frees_name boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('DROP ROLE %I', role);
EXCEPTION
	WHEN dependent_objects_still_exist THEN
		IF (role, '-' || id) NOT IN (SELECT name, mark FROM store_internal.marked_roles) THEN
			RAISE LOG 'disabling role "%", which cannot be dropped because objects depend on it',
				role;
			PERFORM store_internal.set_groups(role, '{}');
			EXECUTE format('ALTER ROLE %I NOLOGIN PASSWORD NULL', role);
			PERFORM store_internal.mark_role(role, '-' || id);
		END IF;
		IF frees_name THEN
			EXECUTE format('ALTER ROLE %I RENAME TO %I', role, 'store_dropped_' || id);
		END IF;
END
$$;
COMMENT ON FUNCTION store_internal.retire_role IS
	'drop a role that the cluster no longer has, or else disable it';

-- "login" is null if the cluster has no such role, and "id" also if it is the host's.
CREATE OR REPLACE FUNCTION store_internal.sync_role(role text, id text, login text, kinds text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	existing oid := to_regrole(quote_ident(role));
	own text := (SELECT ltrim(mark, '-') FROM store_internal.marked_roles
		WHERE oid = existing AND mark <> 'group');
BEGIN
	IF own IS NOT NULL AND own IS DISTINCT FROM id THEN
		PERFORM store_internal.retire_role(role, own, login IS NOT NULL);
	END IF;
	IF to_regrole(quote_ident(role)) IS NULL THEN
		IF login = 'host' AND own IS NULL THEN
			RAISE 'it does not exist here; create it, or call store.drop_role()'
				USING ERRCODE = 'undefined_object';
		ELSIF id IS NULL THEN
			RETURN;
		END IF;
		EXECUTE format('CREATE ROLE %I', role);
		PERFORM store_internal.mark_role(role, '-' || id);
	ELSIF own IS NULL AND id IS NOT NULL THEN
		kinds := '{}';
	END IF;
	PERFORM store_internal.set_groups(role, kinds);
END
$$;
COMMENT ON FUNCTION store_internal.sync_role IS
	'create or retire a role, and give it the privileges of its replicated grants';

-- The caller then sets the password, in the same transaction.
CREATE OR REPLACE FUNCTION store_internal.sync_login(role text, id text, login text,
	changes_password boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own oid := to_regrole(quote_ident(role));
	own_mark text := (SELECT mark FROM store_internal.marked_roles WHERE oid = own);
	changes text[] := ARRAY(
		SELECT format(CASE WHEN is_wanted THEN 'GRANT %I TO %I' ELSE 'REVOKE %I FROM %I' END,
			rolname, role)
		FROM pg_roles AS r, texteq(rolname, format('store_%s_users', login)) AS is_wanted
		WHERE rolname IN ('store_certificate_users', 'store_password_users') AND is_wanted <>
			EXISTS (SELECT FROM pg_auth_members WHERE (roleid, member) = (r.oid, own)));
	statement text;
BEGIN
	IF ltrim(own_mark, '-') IS DISTINCT FROM id THEN
		RAISE 'this server has its own role of that name; rename that, or call store.adopt_role()'
			USING ERRCODE = 'insufficient_privilege';
	END IF;
	IF own_mark = id AND NOT changes_password AND changes = '{}' THEN
		RETURN;
	END IF;
	IF EXISTS (SELECT FROM pg_roles WHERE pg_has_role(own, oid, 'MEMBER') AND (rolname ^@ 'pg_'
		OR rolsuper OR rolcreaterole OR rolcreatedb OR rolreplication OR rolbypassrls))
	THEN
		RAISE 'the cluster cannot change its login while it has special attributes, owns this'
			' database, or belongs to a predefined role here'
			USING ERRCODE = 'insufficient_privilege';
	END IF;
	FOREACH statement IN ARRAY changes LOOP
		EXECUTE statement;
	END LOOP;
	IF own_mark <> id THEN
		EXECUTE format('ALTER ROLE %I LOGIN', role);
		PERFORM store_internal.mark_role(role, id);
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.sync_login IS
	'let a role of the cluster log in, unless that would give away other privileges';

-- For store.export_access(): a policy can name the role before this server has its record.
CREATE OR REPLACE FUNCTION store_internal.reserve_role(role text, id text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF to_regrole(quote_ident(role)) IS NULL THEN
		EXECUTE format('CREATE ROLE %I', role);
		PERFORM store_internal.mark_role(role, '-' || id);
	ELSIF role NOT IN (SELECT name FROM store_internal.marked_roles) THEN
		PERFORM store_internal.mark_role(role, id);
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.reserve_role IS
	'create a role of the cluster ahead of the access worker, or hand over an existing one';

CREATE OR REPLACE FUNCTION store.adopt_role(role text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	id text;
BEGIN
	IF current_setting('is_superuser') <> 'on' THEN
		RAISE 'permission denied to call store.adopt_role()'
			USING ERRCODE = 'insufficient_privilege', DETAIL = 'Only superusers can adopt roles.';
	END IF;
	PERFORM store.barrier();
	id := (SELECT r.id FROM store.roles AS r WHERE name = role AND login <> 'host');
	IF id IS NULL THEN
		RAISE 'the cluster does not manage a role "%"', role USING ERRCODE = 'undefined_object',
			HINT = 'Call store.put_role() with adopt => true first.';
	END IF;
	PERFORM store_internal.reserve_role(role, id);
END
$$;
COMMENT ON FUNCTION store.adopt_role IS
	'let the cluster manage this server''s own role of that name';
