-- Leader election on Lease objects, in the format of Kubernetes' client library.  The times in them
-- are informational; see src/api/write/lead.c.

CREATE OR REPLACE FUNCTION store_internal.take_lease
(
	name text,
	holder text,
	seconds integer,
	namespace text,
	too_old bigint,
	OUT leads boolean,
	OUT leader text,
	OUT resource_version bigint,
	OUT fence jsonb,
	OUT duration integer
)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_variable
DECLARE
	key CONSTANT jsonb := jsonb_build_object('apiVersion', 'coordination.k8s.io/v1', 'kind',
		'Lease', 'namespace', namespace, 'name', name);
	lease jsonb;
	spec jsonb;
	now jsonb;
BEGIN
	IF holder = '' THEN
		RAISE 'argument "holder" must not be empty' USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Use a name that no other process has.';
	END IF;
	LOOP
		lease := store.get('Lease', name, namespace, 'coordination.k8s.io/v1', origin => 'sql');
		spec := lease -> 'spec';
		leader := coalesce(spec ->> 'holderIdentity', '');
		duration := coalesce((spec ->> 'leaseDurationSeconds')::numeric::integer, seconds);
		resource_version := lease #>> '{metadata,resourceVersion}';
		leads := leader IN ('', holder) OR resource_version = too_old;
		EXIT WHEN NOT leads;

		now := to_jsonb(to_char(clock_timestamp() AT TIME ZONE 'UTC',
			'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'));
		spec := coalesce(spec, '{}') || jsonb_build_object('holderIdentity', holder,
			'leaseDurationSeconds', seconds, 'renewTime', now);
		IF leader <> holder THEN
			spec := spec || jsonb_build_object('acquireTime', now, 'leaseTransitions',
				CASE WHEN lease IS NULL THEN 0
					ELSE coalesce((spec ->> 'leaseTransitions')::numeric, 0) + 1 END);
		END IF;
		SELECT txn.succeeded, txn.resource_version INTO leads, resource_version FROM store.txn(
			jsonb_build_array(jsonb_build_object('key', key) || CASE WHEN lease IS NULL
				THEN '{"exists": false}'
				ELSE jsonb_build_object('resourceVersion', resource_version::text) END),
			jsonb_build_array(jsonb_build_object('put', coalesce(lease, jsonb_build_object(
				'apiVersion', key -> 'apiVersion', 'kind', key -> 'kind', 'metadata',
				jsonb_build_object('namespace', namespace, 'name', name)))
				|| jsonb_build_object('spec', spec))), reason => 'controller') AS txn;
		leader := holder;
		duration := seconds;
		EXIT WHEN leads;
	END LOOP;
	fence := jsonb_build_array(jsonb_build_object('key', key, 'resourceVersion',
		resource_version::text));
END
$$;
COMMENT ON FUNCTION store_internal.take_lease IS
	'renew a Lease, or take one that is free or still has a version that is too old';

CREATE OR REPLACE FUNCTION store.lead
(
	name text,
	holder text,
	ttl interval DEFAULT '15 s',
	namespace text DEFAULT 'default',
	OUT leads boolean,
	OUT leader text,
	OUT resource_version bigint,
	OUT fence jsonb
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1
AS 'MODULE_PATHNAME', 'store_lead';
COMMENT ON FUNCTION store.lead IS
	'acquire or renew a Lease object for leader election; pass the returned fence to store.txn()'
	' to write only while leading';

CREATE OR REPLACE FUNCTION store.resign
(
	name text,
	holder text,
	namespace text DEFAULT 'default'
)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lease jsonb := store.get('Lease', name, namespace, 'coordination.k8s.io/v1', origin => 'sql');
	now text := to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"');
BEGIN
	IF lease #>> '{spec,holderIdentity}' IS DISTINCT FROM holder THEN
		RETURN false;
	END IF;
	RETURN succeeded FROM store.txn(
		jsonb_build_array(jsonb_build_object('key', lease - 'metadata' - 'spec' ||
			jsonb_build_object('namespace', namespace, 'name', name),
			'resourceVersion', lease #> '{metadata,resourceVersion}')),
		jsonb_build_array(jsonb_build_object('put', lease || jsonb_build_object('spec',
			lease -> 'spec' || jsonb_build_object('holderIdentity', '', 'leaseDurationSeconds', 1,
				'renewTime', now, 'acquireTime', now)))), reason => 'controller');
END
$$;
COMMENT ON FUNCTION store.resign IS 'release a Lease object; false if holder does not hold it';
