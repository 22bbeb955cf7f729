--
-- Kinds whose objects are judged
--

SELECT jsonb_build_object('apiVersion', 'apiextensions.k8s.io/v1',
	'kind', 'CustomResourceDefinition', 'metadata', '{"name": "boats.harbour.example.com"}'::jsonb,
	'spec', '{
	"group": "harbour.example.com", "scope": "Namespaced",
	"names": {"kind": "Boat", "plural": "boats", "singular": "boat", "listKind": "BoatList"},
	"versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
		"schema": {"openAPIV3Schema": {"type": "object", "required": ["spec"],
			"description": "A boat.", "properties": {
			"apiVersion": {"type": "string"}, "kind": {"type": "string"},
			"metadata": {"type": "object"},
			"spec": {"type": "object", "required": ["length"],
				"x-kubernetes-validations": [{"rule": "self.length > self.width"}],
				"properties": {
					"length": {"type": "integer", "format": "int32", "minimum": 1, "maximum": 400},
					"width": {"type": "number", "exclusiveMinimum": true, "minimum": 0},
					"name": {"type": "string", "pattern": "^[A-Z]", "maxLength": 8},
					"flag": {"type": "string", "enum": ["NO", "SE"], "default": "NO"},
					"port": {"x-kubernetes-int-or-string": true},
					"built": {"type": "string", "format": "date-time", "nullable": true},
					"engine": {"type": "object", "default": {}, "properties": {
						"fuel": {"type": "string", "default": "diesel"},
						"power": {"type": "integer", "multipleOf": 5}}},
					"crew": {"type": "array", "minItems": 1, "x-kubernetes-list-type": "map",
						"x-kubernetes-list-map-keys": ["name"], "items": {"type": "object",
							"required": ["name"], "properties": {"name": {"type": "string"},
								"age": {"type": "integer"}, "role": {"type": "string",
								"default": "sailor"}}}},
					"tags": {"type": "object", "additionalProperties": {"type": "string"}},
					"notes": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
					"berth": {"type": "object", "properties": {"pier": {"type": "string"},
							"buoy": {"type": "string"}},
						"oneOf": [{"required": ["pier"]}, {"required": ["buoy"]}]}}},
			"status": {"type": "object", "properties": {"at": {"type": "string"}}}}}}},
	{"name": "v1beta1", "served": false, "storage": false,
		"schema": {"openAPIV3Schema": {"type": "object", "properties": {
			"spec": {"type": "object"}}}}}]}'::jsonb) AS boats \gset

CREATE FUNCTION pg_temp.boat(name text, spec jsonb, more jsonb DEFAULT '{}') RETURNS jsonb
LANGUAGE sql IMMUTABLE AS $$
	SELECT jsonb_build_object('apiVersion', 'harbour.example.com/v1', 'kind', 'Boat',
		'metadata', jsonb_build_object('name', name, 'namespace', 'harbour'), 'spec', spec) || more
$$;

-- before it is registered, anything goes
SELECT op FROM store.put(pg_temp.boat('old', '{"lenght": 5, "length": 5}'));

SELECT op, object -> 'spec' = :'boats'::jsonb -> 'spec' AS as_it_is FROM store.register(:'boats');
SELECT op FROM store.register(:'boats');

-- a good one gets its defaults, and loses nulls that say nothing
SELECT op, jsonb_pretty(object -> 'spec') AS spec
FROM store.put(pg_temp.boat('tilda', '{"length": 12, "name": null,
	"built": null, "port": "http", "tags": {"a": "b"}, "notes": {"x": [1]},
	"crew": [{"name": "ann"}, {"name": "bo", "role": "captain"}]}'));

-- bad ones are told each field
CREATE FUNCTION pg_temp.judged(spec jsonb) RETURNS TABLE (state text, message text, detail text)
LANGUAGE sql AS $$
	SELECT state, message, detail
	FROM tests.refusal(format('SELECT store.put(%L)', pg_temp.boat('bad', spec)))
$$;
\pset format unaligned
SELECT * FROM pg_temp.judged('{"lenght": 5, "name": "tilda", "flag": "DK", "width": 0}');
SELECT * FROM pg_temp.judged('{"length": 0.5, "port": 1.5, "built": "today", "tags": {"a": 1}}');
SELECT * FROM pg_temp.judged('{"length": 401, "name": "Ottilia II", "engine": {"power": 7}}');
SELECT * FROM pg_temp.judged('{"length": 9999999999, "crew": []}');
SELECT * FROM pg_temp.judged('{"length": 5, "crew": [{"name": "a"}, {"age": 3}, {"name": "a"}]}');
SELECT * FROM pg_temp.judged('{"length": 5, "crew": [{"name": "a", "hat": 1}], "berth": {}}');
SELECT * FROM pg_temp.judged('[]');
SELECT * FROM pg_temp.judged(jsonb_build_object('length', 1, 'crew',
	(SELECT jsonb_agg(jsonb_build_object('name', n, 'age', 'old'))
	FROM generate_series(1, 22) AS n)));
\pset format aligned
SELECT count(*) AS boats FROM store.list('Boat');

-- what was there before the schema may have fields that it does not know: they go
SELECT op, object -> 'spec' AS spec
FROM store.patch('Boat', 'old', '{"spec": {"width": 2}}', 'harbour');
SELECT state, detail FROM tests.refusal(
	$$SELECT store.patch('Boat', 'old', '{"spec": {"lenght": 3}}', 'harbour')$$);

-- every way to write is judged
SELECT v.way, r.state, r.detail FROM (VALUES
	('create', format('store.create(%L)', pg_temp.boat('bad', '{}'))),
	('update', format('store.update(%L)', pg_temp.boat('old', '{}'))),
	('merge', $$store.patch('Boat', 'old', '{"spec": {"length": null}}', 'harbour')$$),
	('json', $$store.patch('Boat', 'old', '[{"op": "remove", "path": "/spec/length"}]', 'harbour',
		type => 'json')$$),
	('strategic', $$store.patch('Boat', 'old', '{"spec": {"length": null}}', 'harbour',
		type => 'strategic')$$),
	('apply', format('store.apply(%L, ''a'')', pg_temp.boat('bad', '{}'))),
	('import', format('store.import(%L)', pg_temp.boat('bad', '{}'))),
	('txn create', format('store.txn(''[]'', %L)',
		jsonb_build_array(jsonb_build_object('create', pg_temp.boat('bad', '{}'))))),
	('txn put', format('store.txn(''[]'', %L)',
		jsonb_build_array(jsonb_build_object('put', pg_temp.boat('old', '{}'))))),
	('txn patch', $$store.txn('[]', '[{"patch": {"key": {"apiVersion": "harbour.example.com/v1",
		"kind": "Boat", "namespace": "harbour", "name": "old"},
		"patch": {"spec": {"length": null}}}}]')$$)) AS v(way, call),
	tests.refusal('SELECT ' || call) AS r;
-- and does what it does otherwise
SELECT op, object -> 'spec' AS spec
FROM store.create(pg_temp.boat('new', '{"length": 1}'), ttl => '1 h');
SELECT state, message FROM tests.refusal(format('SELECT store.create(%L)',
	pg_temp.boat('new', '{"length": 1}')));
SELECT op, object #> '{spec,length}' AS length, object #> '{metadata,generation}' AS generation
FROM store.patch('Boat', 'new', '[{"op": "test", "path": "/spec/length", "value": 1},
	{"op": "replace", "path": "/spec/length", "value": 2}]', 'harbour', type => 'json');
SELECT expires_at IS NOT NULL AS expires FROM store.resources WHERE kind = 'Boat' AND name = 'new';
SELECT state, message FROM tests.refusal($$SELECT store.patch('Boat', 'new',
	'[{"op": "test", "path": "/spec/length", "value": 1}]', 'harbour', type => 'json')$$);
SELECT op FROM store.put(pg_temp.boat('new', '{"length": 2}'));
SELECT op FROM store.put(pg_temp.boat('new', '{"length": 2}'));
SELECT state, message FROM tests.refusal(format('SELECT store.put(%L, 1)',
	pg_temp.boat('new', '{"length": 3}')));
SELECT op FROM store.patch('Boat', 'nowhere', '{"spec": {"length": null}}', 'harbour');
SELECT op, object #> '{metadata,managedFields,0,fieldsV1}' AS owned
FROM store.apply(pg_temp.boat('applied', '{"length": 2}'), 'a');
SELECT op FROM store.apply(pg_temp.boat('applied', '{"length": 2}'), 'a');
SELECT state, detail FROM tests.refusal(format('SELECT store.apply(%L, ''b'')',
	pg_temp.boat('applied', '{"length": 3}')));
SELECT op, m ->> 'manager' AS manager, m -> 'fieldsV1' AS owned
FROM store.patch('Boat', 'applied', '{"spec": {"width": 3}}', 'harbour', field_manager => 'b'),
	jsonb_array_elements(object #> '{metadata,managedFields}') AS m ORDER BY 2;

-- status is written through its subresource, and only there
SELECT op, object -> 'spec' -> 'length' AS length, object -> 'status' AS status
FROM store.put(pg_temp.boat('new', '{"length": 4}', '{"status": {"at": "sea"}}'));
SELECT op, object -> 'spec' -> 'length' AS length, object -> 'status' AS status
FROM store.put(pg_temp.boat('new', '{"length": 5}', '{"status": {"at": "sea"}}'),
	subresource => 'status');
SELECT op, object -> 'status' AS status
FROM store.patch('Boat', 'new', '{"spec": {"length": 6}, "status": {"at": "home"}}', 'harbour');
SELECT op, object -> 'status' AS status
FROM store.apply(pg_temp.boat('new', '{"flag": "SE"}', '{"status": {"at": "home"}}'), 'a', true);
SELECT state, detail FROM tests.refusal($$SELECT store.patch('Boat', 'new', '{"status": {"at": 1}}',
	'harbour', subresource => 'status')$$);
-- in a transaction, too
SELECT succeeded FROM store.txn('[]', replace('[
	{"patch": {"key": BOAT, "patch": {"spec": {"length": 7}, "status": {"at": "home"}}}},
	{"patch": {"key": BOAT, "subresource": "status",
		"patch": {"spec": {"length": 8}, "status": {"at": "quay"}}}}]', 'BOAT',
	'{"apiVersion": "harbour.example.com/v1", "kind": "Boat", "namespace": "harbour",
		"name": "new"}')::jsonb);
SELECT object -> 'spec' -> 'length' AS length, object -> 'status' AS status
FROM store.resources WHERE kind = 'Boat' AND name = 'new';
-- an import has it
SELECT op, object -> 'status' AS status
FROM store.import(pg_temp.boat('imported', '{"length": 4}', '{"status": {"at": "sea"}}'));

-- finalizers let go
SELECT op FROM store.patch('Boat', 'new', '{"metadata": {"finalizers": ["x/a"]}}', 'harbour');
SELECT op FROM store.delete('Boat', 'new', 'harbour');
SELECT op FROM store.patch('Boat', 'new', '{"metadata": {"finalizers": null}}', 'harbour');

-- a transaction: each operation sees what those before it make
SELECT succeeded, r ->> 'op' AS op, r #> '{object,spec}' AS spec FROM store.txn('[]',
	jsonb_build_array(jsonb_build_object('create', pg_temp.boat('t', '{"length": 1}')),
		'{"patch": {"key": {"apiVersion": "harbour.example.com/v1", "kind": "Boat",
			"namespace": "harbour", "name": "t"}, "patch": {"spec": {"width": 1}}}}'::jsonb,
		jsonb_build_object('put', pg_temp.boat('t', '{"length": 2}')),
		'{"patch": {"key": {"apiVersion": "harbour.example.com/v1", "kind": "Boat",
			"namespace": "harbour", "name": "old"}, "patch": {"spec": {"width": 3}}}}'::jsonb)),
	jsonb_array_elements(results) AS r;
-- a branch that is not taken may not fit
SELECT succeeded, results FROM store.txn('[{"key": {"apiVersion": "harbour.example.com/v1",
	"kind": "Boat", "namespace": "harbour", "name": "t"}, "exists": false}]',
	jsonb_build_array(jsonb_build_object('create', pg_temp.boat('t', '{"length": 1}'))));

-- versions and scope
SELECT detail FROM tests.refusal(format('SELECT store.put(%L)',
	pg_temp.boat('x', '{}', '{"apiVersion": "harbour.example.com/v1beta1"}')));

-- The kind is known before there is any
SELECT op FROM store.register(replace(replace(:'boats', 'Boat', 'Ship'), 'boat', 'ship')::jsonb
	#- '{spec,versions,0,schema,openAPIV3Schema,properties,spec,x-kubernetes-validations}');
SELECT store.list_page('Ship') ->> 'apiVersion' AS api_version;
SELECT op FROM store.register(jsonb_set(store.get('CustomResourceDefinition',
	'ships.harbour.example.com'), '{spec,scope}', '"Cluster"'));
SELECT detail FROM tests.refusal(format('SELECT store.put(%L)',
	pg_temp.boat('x', '{"length": 1}', '{"kind": "Ship"}')));

-- What is no definition
SELECT r.state, r.message, r.detail FROM (VALUES
	('{"kind": "ConfigMap", "apiVersion": "v1"}'::jsonb), ('{"spec": 1}'),
	('{"spec": {"group": "x.y"}}'),
	('{"spec": {"group": "x.y", "names": {"kind": "Boat"}, "versions": []}}'),
	('{"spec": {"group": "x.y", "names": {"kind": "boat"}, "versions": [{"name": "v1"}]}}'),
	('{"spec": {"group": "x.y", "names": {"kind": "Boat"}, "versions": [{"name": "v1"}]}}'),
	('{"spec": {"group": "apps", "names": {"kind": "Deployment"}, "versions": [{"name": "v1",
		"schema": {"openAPIV3Schema": {"type": "object", "properties": {}}}}]}}')) AS v(parts),
	tests.refusal(format('SELECT store.register(%L)', :'boats'::jsonb || parts)) AS r;

--
-- A function that judges
--

CREATE SCHEMA harbour;
CREATE FUNCTION harbour.master(object jsonb, stored jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
	IF object #>> '{spec,name}' = 'Titanic' THEN
		RAISE 'not this one' USING ERRCODE = '22023', DETAIL = 'Field spec.name is taken.';
	END IF;
	IF (object #>> '{spec,length}')::int < (stored #>> '{spec,length}')::int THEN
		RETURN NULL;			-- boats do not shrink
	END IF;
	RETURN jsonb_set(object, '{metadata,labels}', '{"seen": "yes"}');
END
$$;
SELECT op, object -> 'spec' AS spec FROM store.admit('Boat', 'harbour.master');
SELECT op, object #> '{metadata,labels}' AS labels
FROM store.put(pg_temp.boat('f', '{"length": 3}'));
SELECT r.* FROM (VALUES ('{"length": 2}'::jsonb), ('{"length": 4, "name": "Titanic"}')) AS v(spec),
	tests.refusal(format('SELECT store.put(%L)', pg_temp.boat('f', spec))) AS r;
-- another version does not get around it
SELECT * FROM tests.refusal(format('SELECT store.put(%L)',
	pg_temp.boat('g', '{}') || '{"apiVersion": "harbour.example.com/v9"}'));
SELECT op FROM store.put(pg_temp.boat('g', '{}') || '{"apiVersion": "lake.example.com/v9"}');
SELECT op FROM store.delete('Boat', 'g', 'harbour', 'lake.example.com/v9');
-- of a kind of Kubernetes, too; it may write what it likes
CREATE FUNCTION harbour.quota(object jsonb) RETURNS jsonb LANGUAGE sql AS $$
	SELECT CASE WHEN object ? 'data' THEN object - 'data' || '{"immutable": true}' END
$$;
SELECT op FROM store.admit('ConfigMap', 'harbour.quota');
SELECT op, object - 'metadata' AS object
FROM store.create('{"apiVersion": "v1", "kind": "ConfigMap", "metadata":
	{"name": "c", "namespace": "harbour"}, "data": {"a": "b"}}');
SELECT * FROM tests.refusal(
	$$SELECT store.patch('ConfigMap', 'c', '{"immutable": null}', 'harbour')$$);
-- a member that lacks it refuses the kind
ALTER FUNCTION harbour.quota RENAME TO other;
SELECT * FROM tests.refusal($$SELECT store.patch('ConfigMap', 'c', '{"data": {}}', 'harbour')$$);
SELECT op FROM store.delete('ConfigMap', 'c', 'harbour');
SELECT op FROM store.admit('ConfigMap', NULL);
SELECT op FROM store.create('{"apiVersion": "v1", "kind": "ConfigMap",
	"metadata": {"name": "c", "namespace": "harbour"}}');
SELECT * FROM tests.refusal($$SELECT store.admit('ConfigMap', 'harbour.nowhere')$$);

-- it runs with the rights of its owner, and is for administrators to name
CREATE TABLE harbour.log (name text);
CREATE FUNCTION harbour.logged(object jsonb, stored jsonb) RETURNS jsonb LANGUAGE sql AS $$
	INSERT INTO harbour.log VALUES (object #>> '{metadata,name}' || ' by ' || current_user);
	SELECT object
$$;
SELECT op FROM store.admit('Boat', 'harbour.logged');
CREATE ROLE regress_store_sailor;
SELECT store.grant_write('regress_store_sailor');
SET ROLE regress_store_sailor;
SELECT op FROM store.put(pg_temp.boat('sailed', '{"length": 3}'));
SELECT store.delete('ResourceAdmission', 'Boat.v1.harbour.example.com');
SELECT store.txn('[]', '[{"delete": {"apiVersion": "schema.store/v1",
	"kind": "ResourceAdmission", "name": "Boat.v1.harbour.example.com"}}]');
RESET ROLE;
SELECT name = 'sailed by ' || current_user AS by_its_owner FROM harbour.log;
SELECT store.revoke_write('regress_store_sailor');
DROP OWNED BY regress_store_sailor;
DROP ROLE regress_store_sailor;
SELECT op FROM store.admit('Boat', NULL);

-- Without its definition the kind is as free as any other
SELECT op FROM store.delete('CustomResourceDefinition', 'boats.harbour.example.com');
SELECT op FROM store.put(pg_temp.boat('free', '{"anything": "goes"}'));

DROP SCHEMA harbour CASCADE;
SELECT count(store.delete(kind, name, namespace, concat_ws('/', nullif(api_group, ''), version)))
FROM store.resources WHERE namespace = 'harbour' OR api_group = 'schema.store'
	OR kind = 'CustomResourceDefinition';
