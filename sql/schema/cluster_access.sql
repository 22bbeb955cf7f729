-- Replicated roles, grants and revoked certificates; see src/state/access/access_store.h.

CREATE OR REPLACE FUNCTION store.put_role
(
	role text,
	password text DEFAULT NULL,
	public_key text DEFAULT NULL,
	tenant_prefix bytea DEFAULT NULL,
	adopt boolean DEFAULT false
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_put_role';
COMMENT ON FUNCTION store.put_role IS
	'create a role on all members, or replace its credentials; without a password, it logs in'
	' with a certificate';

CREATE OR REPLACE FUNCTION store.drop_role(role text)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_drop_role';
COMMENT ON FUNCTION store.drop_role IS
	'revoke all replicated grants of a role, and drop it if the cluster manages it';

CREATE OR REPLACE FUNCTION store.grant_access
(
	role text,
	access text,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql',
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL,
	history boolean DEFAULT true
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_grant_access';
COMMENT ON FUNCTION store.grant_access IS
	'grant read, write, read-keys, write-keys, monitor, admin or backup on all members';

CREATE OR REPLACE FUNCTION store.revoke_access
(
	role text,
	access text,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql',
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_revoke_access';
COMMENT ON FUNCTION store.revoke_access IS
	'revoke what store.grant_access() with these arguments granted, and return whether it had';

CREATE OR REPLACE FUNCTION store.await_access()
RETURNS void
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_await_access';
COMMENT ON FUNCTION store.await_access IS
	'wait until the roles and sessions of this server reflect all acknowledged changes of access';

CREATE OR REPLACE FUNCTION store.public_key(certificate text)
RETURNS text
LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_public_key';
COMMENT ON FUNCTION store.public_key IS 'the SHA-256 hash of the public key of a PEM certificate';

CREATE OR REPLACE FUNCTION store.revoke_certificate
(
	certificate text,
	reason text DEFAULT 'unspecified'
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_revoke_certificate';
COMMENT ON FUNCTION store.revoke_certificate IS
	'make all members refuse the certificates with this key, and those that it has signed';

CREATE OR REPLACE FUNCTION store.unrevoke_certificate(certificate text)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_unrevoke_certificate';
COMMENT ON FUNCTION store.unrevoke_certificate IS 'undo store.revoke_certificate()';

CREATE OR REPLACE FUNCTION store_internal.cluster_roles()
RETURNS TABLE (name text, login text, has_password boolean, public_key text, tenant_prefix bytea,
	create_revision bigint, id text)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_cluster_roles';
COMMENT ON FUNCTION store_internal.cluster_roles IS 'the rows of store.roles';

CREATE OR REPLACE VIEW store.roles AS SELECT * FROM store_internal.cluster_roles();
COMMENT ON VIEW store.roles IS 'the roles that the cluster manages, or has granted access to';
COMMENT ON COLUMN store.roles.name IS 'name of the role';
COMMENT ON COLUMN store.roles.login IS
	'certificate or password; host for a role that each server manages itself';
COMMENT ON COLUMN store.roles.has_password IS 'whether the cluster has a password for it';
COMMENT ON COLUMN store.roles.public_key IS
	'the only key that its certificates may have; null for any';
COMMENT ON COLUMN store.roles.tenant_prefix IS 'key prefix, if the role is a tenant';
COMMENT ON COLUMN store.roles.create_revision IS 'revision of the etcd keys when it was created';
COMMENT ON COLUMN store.roles.id IS 'distinguishes it from earlier roles of the same name';

CREATE OR REPLACE FUNCTION store_internal.cluster_grants()
RETURNS TABLE (role text, access text, api_group text, kind text, namespace text, origin text,
	key bytea, range_end bytea, history_start bigint)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_cluster_grants';
COMMENT ON FUNCTION store_internal.cluster_grants IS 'the rows of store.grants';

CREATE OR REPLACE VIEW store.grants AS SELECT * FROM store_internal.cluster_grants();
COMMENT ON VIEW store.grants IS 'the replicated grants';
COMMENT ON COLUMN store.grants.role IS 'name of the role';
COMMENT ON COLUMN store.grants.access IS
	'read, write, read-keys, write-keys, monitor, admin or backup';
COMMENT ON COLUMN store.grants.api_group IS 'API group; null matches any';
COMMENT ON COLUMN store.grants.kind IS 'kind; null for all except Secrets';
COMMENT ON COLUMN store.grants.namespace IS
	'namespace; empty for cluster-scoped; null matches any';
COMMENT ON COLUMN store.grants.origin IS
	'sql or the origin of an API server; null for any of those';
COMMENT ON COLUMN store.grants.key IS 'first key of the range';
COMMENT ON COLUMN store.grants.range_end IS 'first key after the range; null if it has no end';
COMMENT ON COLUMN store.grants.history_start IS
	'earliest revision that the role can read; null if no history is hidden';

CREATE OR REPLACE FUNCTION store_internal.revoked_certificates()
RETURNS TABLE (public_key text, reason text)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_revoked_certificates';
COMMENT ON FUNCTION store_internal.revoked_certificates IS 'the rows of store.revoked_certificates';

CREATE OR REPLACE VIEW store.revoked_certificates AS
	SELECT * FROM store_internal.revoked_certificates();
COMMENT ON VIEW store.revoked_certificates IS 'the keys that all members refuse';
COMMENT ON COLUMN store.revoked_certificates.public_key IS 'result of store.public_key()';
COMMENT ON COLUMN store.revoked_certificates.reason IS 'why it was revoked';

CREATE OR REPLACE VIEW store_internal.marked_roles AS
	SELECT r.oid, rolname::text AS name, split_part(item, '=', 2) AS mark
	FROM pg_db_role_setting JOIN pg_roles AS r ON r.oid = setrole, unnest(setconfig) AS item
	WHERE setdatabase = 0 AND item ^@ 'store.cluster_role=';
COMMENT ON VIEW store_internal.marked_roles IS 'the roles of this server that the cluster manages';
