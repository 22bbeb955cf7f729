-- What the leader proposes when owners are deleted; see src/workers/garbage_collector.c.
--
-- Usually nothing depends on a deleted object.  Sequential scans are disabled because a planner
-- that expects some rows would read the whole table in search of the first.

-- An import restores uids, so the history can have several deletions of one owner.
CREATE OR REPLACE FUNCTION store_internal.deletion_of(owner text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
AS $$
DECLARE
	named record;
BEGIN
	SELECT namespace, reference ->> 'kind' AS kind, reference ->> 'name' AS name INTO named
	FROM store.resources, jsonb_path_query(object, '$.metadata.ownerReferences[*]') AS reference
	WHERE owners ? owner AND reference ->> 'uid' = owner LIMIT 1;
	-- "+ 0" keeps the planner from scanning the whole history backward for the maximum.
	RETURN coalesce(
		(SELECT max(resource_version + 0) FROM store.events AS e
			WHERE e.kind = named.kind AND e.namespace = named.namespace AND e.name = named.name
				AND type = 'DELETED' AND object #>> '{metadata,uid}' = owner),
		(SELECT max(resource_version + 0) FROM store.events AS e
			WHERE e.kind = named.kind AND e.namespace IS NULL AND e.name = named.name
				AND type = 'DELETED' AND object #>> '{metadata,uid}' = owner));
END
$$;
COMMENT ON FUNCTION store_internal.deletion_of IS
	'the version at which this owner was deleted, to which there are references; null if the'
	' history does not tell of that';

CREATE OR REPLACE FUNCTION store_internal.find_garbage
(
	suspects text[],
	most integer,
	imports_marked_since bigint,
	OUT api_group text,
	OUT version text,
	OUT kind text,
	OUT namespace text,
	OUT name text,
	OUT resource_version bigint,
	OUT patch jsonb,
	OUT foreground boolean,
	OUT size integer
)
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
AS $$
#variable_conflict use_column
DECLARE
	lost jsonb;			-- maps deleted and terminating owners to the version of their deletion
	waiting text[];		-- owners in foreground deletion
	leaving text[];		-- owners that orphan their dependents
BEGIN
	-- One index probe per suspect: ?| would compare each row found with all suspects.
	suspects := ARRAY(SELECT DISTINCT suspect FROM unnest(suspects) AS suspect
		WHERE EXISTS (SELECT FROM store.resources WHERE owners ? suspect));
	IF suspects = '{}' THEN
		RETURN;
	END IF;
	SELECT jsonb_object_agg(suspect, deletion),
		array_agg(suspect) FILTER (WHERE object #> '{metadata,finalizers}' ? 'foregroundDeletion'),
		array_agg(suspect) FILTER (WHERE object #> '{metadata,finalizers}' ? 'orphan')
	INTO lost, waiting, leaving
	FROM unnest(suspects) AS suspect LEFT JOIN store.resources ON uid = suspect::uuid,
		LATERAL (SELECT CASE WHEN uid IS NULL THEN store_internal.deletion_of(suspect)
			WHEN owners ? suspect THEN 9223372036854775807 END AS deletion) AS d
	WHERE deletion IS NOT NULL;

	-- Remove the finalizer of owners that no dependent blocks.
	RETURN QUERY SELECT o.api_group, o.version, o.kind, o.namespace, o.name, o.resource_version,
		jsonb_build_object('metadata', jsonb_build_object('finalizers',
			(o.object #> '{metadata,finalizers}') - 'orphan' - 'foregroundDeletion')), false,
		pg_column_size(o.object)
	FROM store.resources AS o
	WHERE o.uid = ANY (waiting::uuid[] || leaving::uuid[]) AND NOT EXISTS (
		SELECT FROM store.resources AS d
		WHERE d.owners ? o.uid::text AND d.uid <> o.uid
			AND (o.uid = ANY (leaving::uuid[])
				OR d.object #> '{metadata,ownerReferences}' @> jsonb_build_array(
					jsonb_build_object('uid', o.uid, 'blockOwnerDeletion', true))))
	LIMIT most;

	-- Delete a dependent with its last owner; otherwise, or if it is orphaned, remove the
	-- references.  Foreground deletion cascades, except in cycles.  A dependent imported after
	-- its owner's deletion is kept, because the owner may come later in the same backup.
	RETURN QUERY SELECT d.api_group, d.version, d.kind, d.namespace, d.name, d.resource_version,
		CASE WHEN kept IS NOT NULL OR d.owners ?| leaving THEN jsonb_build_object('metadata',
			jsonb_build_object('ownerReferences', kept)) END,
		coalesce(d.owners ?| waiting, false)
			AND EXISTS (SELECT FROM store.resources AS own WHERE own.owners ? d.uid::text)
			AND NOT EXISTS (SELECT FROM store.resources AS own
				WHERE own.owners ? d.uid::text AND own.owners ? own.uid::text),
		pg_column_size(d.object)
	FROM jsonb_object_keys(lost) AS owner, store.resources AS d, LATERAL (
		SELECT jsonb_agg(reference) FILTER (WHERE NOT is_lost) AS kept, bool_or(is_lost) AS loses
		FROM jsonb_path_query(d.object, '$.metadata.ownerReferences[*]') AS reference,
			LATERAL (SELECT (lost ->> (reference ->> 'uid'))::bigint AS deletion) AS o,
			LATERAL (SELECT deletion IS NOT NULL
				AND d.create_revision NOT BETWEEN deletion AND imports_marked_since
				AND (deletion > d.resource_version OR NOT EXISTS (
					SELECT FROM store.events AS e
					WHERE e.resource_version IN (d.create_revision, d.resource_version)
						AND e.resource_version > deletion AND e.reason = 'import'))
				AS is_lost) AS l) AS fate
	WHERE d.owners ? owner AND loses
		AND d.object #> '{metadata,deletionTimestamp}' IS NULL
	LIMIT most;
END
$$;
COMMENT ON FUNCTION store_internal.find_garbage IS
	'objects to patch or, if the patch is null, to delete after changes to the suspected owners';
