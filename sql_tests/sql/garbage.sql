--
-- Garbage collection: what becomes of objects whose owners are deleted
--

CREATE FUNCTION pg_temp.uid(name text) RETURNS text
LANGUAGE sql AS $$
	SELECT store.get('Part', name, 'garbage', 'example.com/v1') #>> '{metadata,uid}'
$$;

-- Create an object that is owned by others, each "name" or "name!" (it blocks their deletion).
CREATE FUNCTION pg_temp.make(name text, VARIADIC owners text[] DEFAULT '{}') RETURNS text
LANGUAGE sql AS $$
	SELECT op FROM store.create(jsonb_build_object('apiVersion', 'example.com/v1', 'kind', 'Part',
		'metadata', jsonb_build_object('name', name, 'namespace', 'garbage', 'ownerReferences',
			(SELECT jsonb_agg(jsonb_build_object('apiVersion', 'example.com/v1', 'kind', 'Part',
				'name', trim('!' FROM owner), 'uid', pg_temp.uid(trim('!' FROM owner)),
				'blockOwnerDeletion', owner LIKE '%!')) FROM unnest(owners) AS owner))))
$$;

CREATE FUNCTION pg_temp.drop(name text, propagation text DEFAULT NULL) RETURNS text
LANGUAGE sql AS $$
	SELECT op FROM store.delete('Part', name, 'garbage', 'example.com/v1',
		propagation => propagation)
$$;

-- Wait until just these are left, or as long as all of these may wait together; return them.
CREATE TEMP TABLE patience AS SELECT clock_timestamp() + interval '2 min' AS until;
CREATE FUNCTION pg_temp.left_are(VARIADIC names text[] DEFAULT '{}') RETURNS text[]
LANGUAGE plpgsql AS $$
DECLARE
	found text[];
BEGIN
	LOOP
		SELECT coalesce(array_agg(name::text ORDER BY name), '{}') INTO found
		FROM store.resources WHERE kind = 'Part' AND namespace = 'garbage';
		EXIT WHEN found = names OR clock_timestamp() > (SELECT until FROM patience);
		PERFORM pg_sleep(0.02);
	END LOOP;
	RETURN found;
END
$$;

-- Deletions in their order, with who did them.
CREATE FUNCTION pg_temp.deletions(VARIADIC names text[]) RETURNS text
LANGUAGE sql AS $$
	SELECT string_agg(format('%s by %s', name, reason), ', ' ORDER BY resource_version)
	FROM store.events WHERE kind = 'Part' AND type = 'DELETED' AND name = ANY (names)
$$;

-- a chain goes from its top
SELECT pg_temp.make('a'), pg_temp.make('b', 'a'), pg_temp.make('c', 'b'), pg_temp.make('other');
SELECT pg_temp.drop('a');
SELECT pg_temp.left_are('other');
SELECT pg_temp.deletions('a', 'b', 'c');

-- of a diamond the bottom goes when both sides have gone
SELECT pg_temp.make('top'), pg_temp.make('left', 'top'), pg_temp.make('right', 'top');
SELECT pg_temp.make('bottom', 'left', 'right');
SELECT pg_temp.drop('top');
SELECT pg_temp.left_are('other');

-- of two owners the last one counts; the reference to the first one goes
SELECT pg_temp.make('one'), pg_temp.make('two'), pg_temp.make('shared', 'one', 'two');
SELECT pg_temp.drop('one');
CREATE FUNCTION pg_temp.has_owners(name text, wanted text[]) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
	found text[];
BEGIN
	LOOP
		found := ARRAY(SELECT jsonb_path_query(store.get('Part', has_owners.name, 'garbage',
			'example.com/v1'), '$.metadata.ownerReferences[*].name') #>> '{}');
		EXIT WHEN found = wanted OR clock_timestamp() > (SELECT until FROM patience);
		PERFORM pg_sleep(0.02);
	END LOOP;
	RETURN found = wanted;
END
$$;
SELECT pg_temp.has_owners('shared', '{two}');
SELECT pg_temp.drop('two');
SELECT pg_temp.left_are('other');

-- in the foreground, the owner goes last; only what blocks it is waited for
SELECT pg_temp.make('owner'), pg_temp.make('child', 'owner!'), pg_temp.make('grandchild', 'child!');
SELECT op FROM store.patch('Part', 'grandchild',
	'{"metadata": {"finalizers": ["example.com/wait"]}}', 'garbage', 'example.com/v1');
SELECT pg_temp.drop('owner', 'foreground');
CREATE FUNCTION pg_temp.is_going(name text) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
	metadata jsonb;
BEGIN
	LOOP
		metadata := store.get('Part', name, 'garbage', 'example.com/v1') -> 'metadata';
		EXIT WHEN metadata ? 'deletionTimestamp'
			OR clock_timestamp() > (SELECT until FROM patience);
		PERFORM pg_sleep(0.02);
	END LOOP;
	RETURN metadata -> 'finalizers';
END
$$;
SELECT pg_temp.is_going('grandchild'), pg_temp.is_going('child'), pg_temp.is_going('owner');
SELECT op FROM store.patch('Part', 'grandchild', '{"metadata": {"finalizers": null}}',
	'garbage', 'example.com/v1');
SELECT pg_temp.left_are('other');
SELECT pg_temp.deletions('owner', 'child', 'grandchild');

-- an owner no longer waits for what stops blocking it (the collector has done all else by then)
SELECT pg_temp.make('owner'), pg_temp.make('child', 'owner!');
SELECT op FROM store.patch('Part', 'child',
	'{"metadata": {"finalizers": ["example.com/wait"]}}', 'garbage', 'example.com/v1');
SELECT pg_temp.drop('owner', 'foreground');
SELECT pg_temp.is_going('child');
SELECT pg_temp.make('one'), pg_temp.make('two', 'one');
SELECT pg_temp.drop('one');
SELECT pg_temp.left_are('child', 'other', 'owner');
SELECT op FROM store.patch('Part', 'child', '[{"op": "replace",
	"path": "/metadata/ownerReferences/0/blockOwnerDeletion", "value": false}]',
	'garbage', 'example.com/v1', type => 'json');
SELECT pg_temp.left_are('child', 'other');
SELECT op FROM store.patch('Part', 'child', '{"metadata": {"finalizers": null}}',
	'garbage', 'example.com/v1');

-- nor does a circle wait for itself
SELECT pg_temp.make('hen'), pg_temp.make('egg', 'hen!');
SELECT op FROM store.patch('Part', 'hen', jsonb_build_object('metadata', jsonb_build_object(
	'ownerReferences', jsonb_build_array(jsonb_build_object('apiVersion', 'example.com/v1',
		'kind', 'Part', 'name', 'egg', 'uid', pg_temp.uid('egg'), 'blockOwnerDeletion', true)))),
	'garbage', 'example.com/v1');
SELECT pg_temp.drop('hen', 'foreground');
SELECT pg_temp.left_are('other');

-- orphans stay, without the reference
SELECT pg_temp.make('parent'), pg_temp.make('orphan', 'parent'), pg_temp.make('ward', 'orphan');
SELECT pg_temp.drop('parent', 'orphan');
SELECT pg_temp.left_are('orphan', 'other', 'ward');
SELECT pg_temp.has_owners('orphan', '{}'), pg_temp.has_owners('ward', '{orphan}');
SELECT pg_temp.drop('orphan', 'background');
SELECT pg_temp.left_are('other');

-- Another object of the same name is no owner, and one that never was here is no reason: what
-- names them is there when what was deleted later is collected.
SELECT pg_temp.make('named'), pg_temp.make('old', 'named');
SELECT pg_temp.uid('named') AS uid \gset
BEGIN;
SELECT results #>> '{0,op}' AS first, results #>> '{1,op}' AS second FROM store.txn('[]', '[
	{"delete": {"apiVersion": "example.com/v1", "kind": "Part", "namespace": "garbage",
		"name": "named"}},
	{"create": {"apiVersion": "example.com/v1", "kind": "Part", "metadata": {
		"namespace": "garbage", "name": "named"}}}]');
COMMIT;
SELECT pg_temp.make('new', 'named');
SELECT op FROM store.create('{"apiVersion": "example.com/v1", "kind": "Part", "metadata": {
	"name": "foreign", "namespace": "garbage", "ownerReferences": [{"apiVersion": "v1",
		"kind": "Pod", "name": "x", "uid": "0badcafe-0000-4000-8000-000000000000"}]}}');
SELECT op FROM store.create('{"apiVersion": "example.com/v1", "kind": "Part", "metadata": {
	"name": "odd", "namespace": "garbage", "ownerReferences": [{"uid": "no uid"}, {}]}}');
SELECT pg_temp.left_are('foreign', 'named', 'new', 'odd', 'other');
-- A dependent created after its owner's deletion is collected, unless it is imported.
SELECT jsonb_build_object('apiVersion', 'example.com/v1', 'kind', 'Part',
	'metadata', jsonb_build_object('name', 'late', 'namespace', 'garbage', 'ownerReferences',
		jsonb_build_array(jsonb_build_object('apiVersion', 'example.com/v1', 'kind', 'Part',
			'name', 'named', 'uid', :'uid')))) AS late \gset
SELECT op FROM store.import(:'late');
SELECT op FROM store.create(jsonb_set(:'late', '{metadata,name}', '"racing"'));
SELECT pg_temp.drop('named');
SELECT pg_temp.left_are('foreign', 'late', 'odd', 'other');

-- Ownership survives an import, even if the collector runs before the owner has arrived.
SELECT pg_temp.make('saved'), pg_temp.make('saved-child', 'saved');
CREATE TEMP TABLE backup AS SELECT name, object FROM store.resources WHERE name LIKE 'saved%';
SELECT pg_temp.drop('saved');
SELECT pg_temp.left_are('foreign', 'late', 'odd', 'other');
SELECT op FROM backup, store.import(object) WHERE name = 'saved-child';
SELECT pg_temp.make('one'), pg_temp.make('two', 'one'), pg_temp.drop('one');
SELECT pg_temp.left_are('foreign', 'late', 'odd', 'other', 'saved-child');
SELECT op FROM backup, store.import(object) WHERE name = 'saved';
SELECT pg_temp.drop('saved');
SELECT pg_temp.left_are('foreign', 'late', 'odd', 'other');

-- a thousand of them
SELECT pg_temp.make('many');
SELECT count(*) FROM generate_series(1, 1000) AS i, LATERAL pg_temp.make('part-' || i, 'many');
SELECT pg_temp.drop('many');
SELECT pg_temp.left_are('foreign', 'late', 'odd', 'other');

SELECT store.delete('Part', 'other', 'garbage', 'example.com/v1', propagation => 'sideways');
SELECT count(*) FROM unnest('{foreign,late,odd,other}'::text[]) AS name, LATERAL pg_temp.drop(name);
