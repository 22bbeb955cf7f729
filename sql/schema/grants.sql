-- Grants.  Each consists of privileges (privileges.sql) and row security policies.  The server
-- applies the policies to reads.  Writes are checked against them before they are proposed; see
-- src/state/access/row_policy.h.

CREATE OR REPLACE FUNCTION store_internal.end_blocker(pid integer)
RETURNS void
LANGUAGE C VOLATILE STRICT
AS 'MODULE_PATHNAME', 'store_end_blocker';
COMMENT ON FUNCTION store_internal.end_blocker IS
	'cancel a session that keeps a grant waiting, and terminate it at the next call';

-- Let open transactions finish, but not for so long that one could prevent a revocation.  Queuing
-- behind it is not enough: we may by then hold a table that a worker needs, and be canceled.
CREATE OR REPLACE FUNCTION store_internal.lock_for_grant(tables text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	patience CONSTANT interval := '10 s';
	timeout interval := nullif(current_setting('lock_timeout')::interval, '0');
	began timestamptz := clock_timestamp();
	parents regclass[] := ARRAY(SELECT format('store.%I', tab) FROM unnest(tables) AS tab);
BEGIN
	IF store_internal.lock_policy_tables(tables, began + least(timeout, patience)) THEN
		RETURN;
	END IF;
	FOR attempt IN 1 .. 2 LOOP
		EXIT WHEN timeout <= patience;
		PERFORM pg_stat_clear_snapshot();
		PERFORM store_internal.end_blocker(pid)
		FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE backend_type = 'client backend' AND datname = current_database()
			AND xact_start < began AND pid <> pg_backend_pid() AND granted
			AND (relation = ANY (parents)
				OR relation IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = ANY (parents)))
		GROUP BY pid
		-- That would be another grant, or an update of the extension.
		HAVING every(mode <> 'AccessExclusiveLock');
		IF store_internal.lock_policy_tables(tables, clock_timestamp() + '0.5 s') THEN
			RETURN;
		END IF;
	END LOOP;
	-- Short transactions that overlap never leave the tables free, and autovacuum yields only to
	-- a longer wait.
	EXECUTE 'LOCK ' || array_to_string(parents, ', ');
END
$$;
COMMENT ON FUNCTION store_internal.lock_for_grant IS
	'lock tables that have the policies of grants, and end transactions that stay in the way';

-- One policy serves all roles that were granted the same, so its name depends on no
-- role and means the same after a restore.
CREATE OR REPLACE FUNCTION store_internal.set_policy(granted boolean, verb text, role regrole,
	condition text DEFAULT 'true', keys boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	policy name := verb || '_' || substr(md5(condition), 1, 16);
	tables text[] := CASE WHEN keys THEN '{keys, key_events}'::text[]
		WHEN verb IN ('read', 'write') THEN '{resources, events}'::text[]
		ELSE '{raft_state}' END;
	tab text;
	before regrole[];
	others text;
BEGIN
	IF role IS NULL THEN
		RAISE 'argument "role" must not be null' USING ERRCODE = 'null_value_not_allowed';
	END IF;
	-- Two grants at a time must not forget each other.
	-- Include the tables of other grants.  If a later one in this transaction had to wait for
	-- them, their holder could be waiting for ours, and polling hides that deadlock.
	PERFORM store_internal.lock_for_grant('{resources, events, keys, key_events}' || tables);
	FOREACH tab IN ARRAY tables LOOP
		before := (SELECT polroles FROM pg_policy
			WHERE polrelid = ('store.' || tab)::regclass AND polname = policy);
		others := (SELECT string_agg(r::text, ', ') FROM unnest(before) AS r WHERE r <> role);
		IF granted = (role = ANY (coalesce(before, '{}'))) THEN
			CONTINUE WHEN granted OR tab IN ('events', 'key_events', 'raft_state');
			RAISE 'role "%" was not granted this', role USING ERRCODE = 'undefined_object',
				HINT = format('Use the arguments of the grant; \d store.%s shows what there is.',
					tab);
		ELSIF before IS NULL THEN
			EXECUTE format('CREATE POLICY %I ON store.%I FOR %s TO %s USING (%s)', policy, tab,
				CASE WHEN verb = 'write' AND tab IN ('resources', 'keys') THEN 'ALL'
					ELSE 'SELECT' END,
				-- that of an admin is looked for by its name, and shows no row
				role, CASE WHEN verb = 'admin' THEN 'false' ELSE condition END);
		ELSIF granted OR others IS NOT NULL THEN
			EXECUTE format('ALTER POLICY %I ON store.%I TO %s', policy, tab,
				concat_ws(', ', others, CASE WHEN granted THEN role END));
		ELSE
			EXECUTE format('DROP POLICY %I ON store.%I', policy, tab);
		END IF;
	END LOOP;
	IF NOT granted AND (verb, keys) IN (('write', false), ('read', true))
		AND condition = store_internal.object_condition(NULL, NULL, NULL)
		AND EXISTS (SELECT FROM pg_policy WHERE polrelid = 'store.raft_state'::regclass
			AND polname = 'admin_' || substr(md5('true'), 1, 16) AND role = ANY (polroles))
	THEN
		RAISE WARNING 'role % remains an administrator, but has lost a part of that grant', role
			USING HINT = 'Grant admin again to restore it, or revoke admin to remove the rest.';
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.set_policy IS
	'let the policy that store.grant_read() and its kin make hold for a role,'
	' or not any more';

-- Secrets are granted by name, and never with the other kinds.
-- A kind that is not CamelCase must be known: registered, or named in an existing grant.
CREATE OR REPLACE FUNCTION store_internal.object_condition(api_group text, kind text,
	namespace text, origin text DEFAULT 'sql')
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF kind !~ '^[A-Z][A-Za-z0-9]*$' THEN
		IF NOT EXISTS (SELECT FROM store.resources AS r
				WHERE (r.api_group, r.version, r.kind) = ('schema.store', 'v1', 'ResourceSchema')
					AND split_part(r.name, '.', 1) = object_condition.kind)
			AND NOT EXISTS (SELECT FROM pg_policies WHERE schemaname = 'store'
				AND strpos(concat(qual, with_check), 'kind = ' || quote_literal(kind)) > 0)
		THEN
			RAISE 'invalid kind "%"', kind USING ERRCODE = 'invalid_parameter_value',
				DETAIL = 'A kind begins with an upper-case letter, like ConfigMap.';
		END IF;
	END IF;
	RETURN concat_ws(' AND ',
		coalesce('kind = ' || quote_literal(kind), 'kind <> ''Secret'''),
		'origin = ' || quote_literal(nullif(origin, 'sql')),
		'api_group = ' || quote_literal(api_group),
		CASE WHEN namespace = '' THEN 'namespace IS NULL'
			ELSE 'namespace = ' || quote_literal(namespace) END);
END
$$;
COMMENT ON FUNCTION store_internal.object_condition IS
	'the condition of policies for objects: all but Secrets, or those of one kind';

-- Only what such a condition compares counts for clients of etcd: see
-- src/state/access/key_policy.h.
CREATE OR REPLACE FUNCTION store_internal.key_condition(key bytea, range_end bytea)
RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- the first key behind all that begin like this; there is none behind \xff
	WITH trimmed AS (SELECT rtrim(key, '\xff') AS start),
	behind AS (SELECT CASE WHEN range_end IS NOT NULL THEN nullif(range_end, '\x00')
		WHEN start <> '' THEN set_byte(start, length(start) - 1,
			get_byte(start, length(start) - 1) + 1) END AS stop
		FROM trimmed)
	SELECT coalesce(nullif(concat_ws(' AND ',
		'key >= ' || quote_literal('\x' || encode(nullif(key, ''), 'hex')) || '::bytea',
		'key < ' || quote_literal('\x' || encode(stop, 'hex')) || '::bytea'), ''), 'true')
	FROM behind
$$;
COMMENT ON FUNCTION store_internal.key_condition IS
	'the condition of policies for keys that begin like this, or for a range';

-- Other roles keep their privileges, which show nothing without a policy and may serve custom ones.
CREATE OR REPLACE FUNCTION store_internal.revoke_unbounded(role regrole)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.revoke_privileges(role, VARIADIC array_agg(profile))
	FROM (VALUES ('reader', '{resources, keys}'::name[], false),
			('read', '{resources, keys}', false), ('write', '{resources}', true),
			('read-keys', '{keys}', false), ('write-keys', '{keys}', true)
		) AS need (profile, tables, writes)
	WHERE (SELECT rolbypassrls FROM pg_roles WHERE oid = role)
		AND NOT EXISTS (SELECT FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid
			WHERE relnamespace = 'store'::regnamespace AND relname = ANY (tables)
				AND role = ANY (polroles) AND (polcmd <> 'r' OR NOT writes))
	HAVING count(*) > 0
$$;
COMMENT ON FUNCTION store_internal.revoke_unbounded IS
	'revoke the privileges of ended grants from a role with BYPASSRLS, which policies do not limit';

CREATE OR REPLACE FUNCTION store.grant_read
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql'
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(true, 'read', role,
		store_internal.object_condition(api_group, kind, namespace, origin),
		origin IS DISTINCT FROM 'sql');
	PERFORM store_internal.grant_privileges(role, 'reader', 'read');
END
$$;
COMMENT ON FUNCTION store.grant_read IS
	'allow reading objects; null matches anything except Secrets; a null origin matches any API'
	' server';

CREATE OR REPLACE FUNCTION store.revoke_read
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql'
)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.set_policy(false, 'read', role,
		store_internal.object_condition(api_group, kind, namespace, origin),
		origin IS DISTINCT FROM 'sql');
	SELECT store_internal.revoke_unbounded(role);
$$;
COMMENT ON FUNCTION store.revoke_read IS
	'take back what store.grant_read() with these arguments granted';

CREATE OR REPLACE FUNCTION store.grant_write
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(true, 'write', role,
		store_internal.object_condition(api_group, kind, namespace));
	PERFORM store_internal.grant_privileges(role, 'reader', 'read', 'write');
END
$$;
COMMENT ON FUNCTION store.grant_write IS
	'the same as store.grant_read(), and let the role write there, too';

CREATE OR REPLACE FUNCTION store.revoke_write
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL
)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.set_policy(false, 'write', role,
		store_internal.object_condition(api_group, kind, namespace));
	SELECT store_internal.revoke_unbounded(role);
$$;
COMMENT ON FUNCTION store.revoke_write IS
	'take back what store.grant_write() with these arguments granted';

CREATE OR REPLACE FUNCTION store.grant_keys
(
	role regrole,
	access text,
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF access IS NULL OR access NOT IN ('read', 'write') THEN
		RAISE 'invalid access "%"', access USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Use "read", or "write" for both.';
	END IF;
	PERFORM store_internal.set_policy(true, access, role,
		store_internal.key_condition(key, range_end), true);
	PERFORM store_internal.grant_privileges(role, 'reader', 'read-keys', access || '-keys');
END
$$;
COMMENT ON FUNCTION store.grant_keys IS
	'allow read or write on a key prefix, or on the range up to range_end (a zero byte:'
	' unbounded)';

CREATE OR REPLACE FUNCTION store.revoke_keys
(
	role regrole,
	access text,
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL
)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.set_policy(false, access, role,
		store_internal.key_condition(key, range_end), true);
	SELECT store_internal.revoke_unbounded(role);
$$;
COMMENT ON FUNCTION store.revoke_keys IS
	'take back what store.grant_keys() with these arguments granted';

CREATE OR REPLACE FUNCTION store_internal.check_holder(role regrole, profile text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF role IS NULL THEN
		RAISE 'argument "role" must not be null' USING ERRCODE = 'null_value_not_allowed';
	ELSIF (profile, role) NOT IN (TABLE store_internal.profile_holders) THEN
		RAISE 'role % was not given to store.grant_%()', role, profile
			USING ERRCODE = 'undefined_object',
			HINT = 'If it inherits the grant, revoke its membership in the other role.';
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.check_holder IS
	'raise an error unless a role holds a profile of store_internal.privileges';

CREATE OR REPLACE FUNCTION store.grant_monitor(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.grant_privileges(role, 'monitor');
END
$$;
COMMENT ON FUNCTION store.grant_monitor IS 'allow reading health and statistics';

CREATE OR REPLACE FUNCTION store.revoke_monitor(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.check_holder(role, 'monitor');
	IF ('admin', role) IN (TABLE store_internal.profile_holders) THEN
		RAISE 'cannot revoke monitoring from administrator %', role
			USING ERRCODE = 'invalid_grant_operation', HINT = 'Use store.revoke_admin().';
	END IF;
	PERFORM store_internal.revoke_privileges(role, 'monitor');
END
$$;
COMMENT ON FUNCTION store.revoke_monitor IS 'revoke what store.grant_monitor() granted';

CREATE OR REPLACE FUNCTION store.grant_admin(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(true, 'admin', role);
	PERFORM store.grant_write(role);
	PERFORM store.grant_read(role, origin => NULL);
	PERFORM store_internal.grant_privileges(role, 'monitor', 'admin');
END
$$;
COMMENT ON FUNCTION store.grant_admin IS
	'allow administering the cluster, and access to all objects except Secrets';

CREATE OR REPLACE FUNCTION store.revoke_admin(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.check_holder(role, 'admin');
	-- Restore any part that was revoked separately, so that revoking it cannot fail.
	PERFORM store.grant_admin(role);
	PERFORM store_internal.set_policy(false, 'admin', role);
	PERFORM store.revoke_write(role);
	PERFORM store.revoke_read(role, origin => NULL);
	PERFORM store_internal.revoke_privileges(role, 'monitor', 'admin');
END
$$;
COMMENT ON FUNCTION store.revoke_admin IS
	'revoke what store.grant_admin() granted, including writing and reading without a scope';

CREATE OR REPLACE FUNCTION store.grant_peer(role regrole, member integer DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(member IS NULL, 'peer', role);
	PERFORM store_internal.set_policy(member IS NOT NULL, 'member', role);
	PERFORM store_internal.grant_privileges(role, 'peer');
	-- Override the database's list, in which a missing library would lock the members out.
	EXECUTE format('ALTER ROLE %s IN DATABASE %I SET session_preload_libraries = store',
		role, current_database());
	IF member IS NULL THEN
		EXECUTE format('ALTER ROLE %s IN DATABASE %I RESET store.peer_member',
			role, current_database());
	ELSE
		EXECUTE format('ALTER ROLE %s IN DATABASE %I SET store.peer_member = %s',
			role, current_database(), member);
	END IF;
END
$$;
COMMENT ON FUNCTION store.grant_peer IS 'allow all members, or one, to connect as this role';
