--
-- Custom resources behave as on Kubernetes; see also "make kubernetes-compare"
--
\pset format unaligned
\pset tuples_only on
\set SHOW_CONTEXT never

CREATE FUNCTION pg_temp.definition(spec jsonb, kind text DEFAULT 'Lamp') RETURNS jsonb
RETURN format('{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
	"metadata": {"name": "%1$ss.custom.test"}, "spec": {"group": "custom.test",
	"scope": "Namespaced", "names": {"plural": "%1$ss", "kind": "%2$s"}, "versions": [{
		"name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
		"schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": %3$s,
			"note": {"type": "string"}, "status": {"type": "object",
				"properties": {"hours": {"type": "integer"}}}}}}}]}}',
	lower(kind), kind, spec)::jsonb;
CREATE FUNCTION pg_temp.register(properties jsonb) RETURNS text
RETURN (store.register(pg_temp.definition(
	jsonb_build_object('type', 'object', 'properties', properties)))).op;
CREATE FUNCTION pg_temp.lamp(name text, spec jsonb, metadata jsonb DEFAULT '{}') RETURNS jsonb
RETURN jsonb_build_object('apiVersion', 'custom.test/v1', 'kind', 'Lamp', 'spec', spec,
	'metadata', jsonb_build_object('name', name, 'namespace', 'custom') || metadata);
CREATE FUNCTION pg_temp.verdict(function text, object jsonb) RETURNS text
RETURN (SELECT coalesce(nullif(detail, ''), message, state)
	FROM tests.refusal(format('SELECT store.%s(%L)', function, object)));
CREATE FUNCTION pg_temp.accepts(spec jsonb) RETURNS boolean
RETURN pg_temp.verdict('put', pg_temp.lamp('probe', spec)) = 'accepted';
CREATE FUNCTION pg_temp.patch(patch jsonb, subresource text DEFAULT NULL) RETURNS text
RETURN (SELECT op || ', generation ' || (object #>> '{metadata,generation}')
	FROM store.patch('Lamp', 'old', patch, 'custom', 'custom.test/v1', subresource => subresource));

-- A definition that is only stored gets a notice.
SELECT op FROM store.put(pg_temp.definition('{"type": "object"}'));
SELECT op FROM store.apply(pg_temp.definition('{"type": "object"}'), 'me');
SELECT op FROM store.register(pg_temp.definition('{"type": "object"}'));
SELECT op FROM store.put(pg_temp.definition('{"type": "object"}'));

--
-- Patterns and formats: each rule has a valid and an invalid string
--
CREATE TEMP TABLE rule (keyword text, value text, valid text, invalid text, id serial);
INSERT INTO rule SELECT 'pattern', * FROM (VALUES
	('\bon\b', 'is on', 'neon'), ('o\B', 'on', 'no'), ('^.$', 'é', E'\n'),
	('(?s)^.$', E'\n', ''), ('(?m)^b$', E'a\nb\nc', 'abc'), ('\Aa\z', 'a', E'a\n'),
	('^[0-9-_]$', '-', 'A'), ('^[]\w-.]+$', ']-.', ','), ('^a(?i:b)c$', 'aBc', 'aBC'),
	('^(?i)[^k](?-i)x$', 'ax', 'Kx'), ('^[\p{L}\pN]+$', 'Größe٣', 'a b'), ('\P{Lu}', 'é', 'É'),
	('^[[:^alpha:]\S]$', 'é', ''), ('^\s$', E'\f', E'\x0B'), ('^\Q.*\E+$', '.**', 'ab'),
	('^\x41\101\x{20AC}\t$', E'AA€\t', 'AA'), ('^a{,2}$', 'a{,2}', 'aa'),
	('^(?P<n>a)+?$', 'aa', ''), ('^a{300,600}$', repeat('a', 600), repeat('a', 601)),
	('^a{300,}$', repeat('a', 300), repeat('a', 299))) AS v;
INSERT INTO rule SELECT 'format', * FROM (VALUES
	('bsonobjectid', repeat('a1', 12), repeat('a1', 11)), ('byte', 'YQ==', 'YQ='),
	('cidr', '10.0.0.0/32', '10.0.0.0/33'), ('date', '2024-02-29', '2023-02-29'),
	('creditcard', '4111 1111 1111 1111', '4111 1111 1111 1112'),
	('date-time', '2024-01-31t23:59:59.5+01:00', '2024-01-31T24:00:00Z'),
	('duration', '3 days', '3 years'), ('email', 'A <a@example.com>', 'a..b@example.com'),
	('hexcolor', '#fff', '#ffff'), ('hostname', 'bücher.example', repeat('a', 64) || '.example'),
	('ipv4', '010.0.0.1', '256.0.0.1'), ('ipv6', '::1', '1::2::3'),
	('isbn', '0-00-000006-X', '0-00-000006-1'), ('isbn13', '9780000000002', '9780000000003'),
	('mac', '00:00:5e:00:53:01', '00:00:5e-00:53:01'),
	('rgbcolor', 'rgb(0, 1,255)', 'rgb(0,1,256)'),
	('ssn', '000-00-0000', '000000000'), ('uri', 'https://example.com/%20', 'example.com'),
	('uuid4', '00000000-0000-4000-8000-000000000000', '00000000-0000-5000-8000-000000000000')) AS v;
SELECT pg_temp.register(jsonb_object_agg(id, jsonb_build_object('type', 'string', keyword, value)))
FROM rule;
SELECT count(*) AS rules, array_agg(value) FILTER (
	WHERE NOT pg_temp.accepts(jsonb_build_object(id, valid))
		OR pg_temp.accepts(jsonb_build_object(id, invalid))) AS wrong
FROM rule;
SELECT pg_temp.register('{"a": {"type": "string", "pattern": "\\p{Greek}"}}');

-- Fuzzing: a random pattern is refused or compiles; otherwise there would be a notice.
SELECT setseed(0.5);
CREATE FUNCTION pg_temp.pick(VARIADIC choices text[]) RETURNS text
RETURN choices[1 + floor(random() * cardinality(choices))];
SELECT DISTINCT pg_temp.verdict('register', pg_temp.definition(jsonb_build_object('type', 'string',
	'pattern', (SELECT string_agg(pg_temp.pick(VARIADIC string_to_array(
		'a € 0 7 . ^ $ | * + ? ( ) (?: (?m) (?P< > [ [^ ] - [:word:] { } , {2} {0,256} \ \b \W '
		'\Q \E \x \x{ \pZ \P', ' ')), '') FROM generate_series(0, i % 9)))))
	COLLATE "C"
FROM generate_series(1, 400) AS i ORDER BY 1;

-- Integers and metadata
SELECT pg_temp.register('{"n": {"type": "integer"}}');
SELECT object -> 'spec' FROM store.create(pg_temp.lamp('whole', '{"n": 40.0}'));
SELECT pg_temp.accepts('{"n": 9223372036854775807}'), pg_temp.accepts('{"n": 9223372036854775808}');
SELECT pg_temp.verdict('put', pg_temp.lamp('meta', '{}', metadata)) FROM (VALUES
	('{"labels": {"example.com/a": ""}, "annotations": {"Example.com/A": "a b"}}'::jsonb),
	('{"name": "Upper"}'), ('{"namespace": "a.b"}'), ('{"labels": {"a": "b c"}}'),
	('{"annotations": {"a/b/c": ""}}'), ('{"finalizers": ["-"]}'), ('{"lables": {}}'),
	('{"ownerReferences": [{"name": "a"}]}'),
	(jsonb_build_object('annotations', jsonb_build_object('a', repeat('x', 262144))))
) AS v(metadata);

-- Malformed definitions register nothing.
SELECT pg_temp.verdict('register', pg_temp.definition(spec, 'Bad')) FROM (VALUES
	('{"type": "text"}'::jsonb), ('{}'), ('{"type": "array"}'), ('{"type": "string", "maxlen": 1}'),
	('{"type": "number", "minimum": "1"}'), ('{"type": "string", "pattern": "(?=a)"}'),
	('{"type": "integer", "default": "a"}'), ('{"type": "string", "not": {"type": "string"}}'),
	('{"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["a"],
		"items": {"type": "object", "properties": {"a": {"type": "string"}}}}')) AS v(spec);
SELECT pg_temp.verdict('register',
	jsonb_set(pg_temp.definition('{"type": "string"}', 'Bad'), path::text[], value::jsonb))
FROM (VALUES ('{metadata,name}', '"x"'), ('{spec,scope}', '"Global"'),
	('{spec,versions,0,storage}', 'false'), ('{spec,versions,1}', '{}')) AS v(path, value);
SELECT count(*) FROM store.resources WHERE name LIKE 'Bad.%';

-- A lower-case kind needs its definition, and then works with least privileges.
SELECT pg_temp.lamp('small', '{}') || '{"kind": "bulb"}' AS bulb \gset
SELECT op FROM store.put(:'bulb');
SELECT count(*) FROM store.list('bulb', api_version => 'custom.test/v1');
SELECT op FROM store.register(pg_temp.definition(
	'{"type": "object", "properties": {"w": {"type": "integer", "default": 1}}}', 'bulb'));
CREATE ROLE regress_store_custom;
SELECT store.grant_write('regress_store_custom', 'custom.test', 'bulb');
SET ROLE regress_store_custom;
SELECT count(*) FROM store.list('bulb');
SELECT op FROM store.apply(:'bulb', 'me');
SELECT count(*) FROM store.diff(:'bulb', 'me');
SELECT type FROM store.watch(0, 'bulb');
SELECT op, object AS bulb FROM store.delete('bulb', 'small', 'custom') \gset
-- Its imports are validated, and cannot choose a uid.
SELECT op FROM store.import(:'bulb'::jsonb || '{"spec": 1}');
SELECT op, object #> '{metadata,uid}' <> :'bulb'::jsonb #> '{metadata,uid}'
FROM store.import(:'bulb');
RESET ROLE;
SELECT op FROM store.delete('ResourceSchema', 'bulb.v1.custom.test');
SELECT store.revoke_write('regress_store_custom', 'custom.test', 'bulb');
DROP OWNED BY regress_store_custom;
DROP ROLE regress_store_custom;

--
-- A schema becomes stricter and gains a default
--
SELECT '{"watts": {"type": "integer"}, "parts": {"type": "array", "x-kubernetes-list-type": "map",
	"x-kubernetes-list-map-keys": ["id"], "items": {"type": "object", "required": ["id"],
		"properties": {"id": {"type": "integer"}}}}}' AS loose \gset
SELECT pg_temp.register(:'loose');
SELECT op FROM store.create(pg_temp.lamp('old', '{"watts": 100, "parts": [{"id": 100}]}',
	'{"finalizers": ["custom.test/a", "custom.test/b"]}'));
SELECT pg_temp.register(replace(:'loose', '"integer"', '"integer", "maximum": 60')::jsonb
	|| '{"color": {"type": "string", "default": "white"}}');
SELECT store.get('Lamp', 'old', 'custom') #> '{spec,color}',
	store.list_page('Lamp') #> '{items,0,spec,color}',
	(SELECT DISTINCT o #> '{spec,color}' FROM store.list('Lamp') AS o),
	(SELECT object #> '{spec,color}' FROM store.watch(0, 'Lamp') WHERE name = 'old');
SELECT pg_temp.patch('{"status": {"hours": 1}}', 'status');
SELECT pg_temp.patch('{"metadata": {"labels": {"room": "hall"}}}');
SELECT pg_temp.patch('{"spec": {"parts": [{"id": 1}, {"id": 100}]}}');
SELECT pg_temp.patch('{"spec": {"watts": 99, "parts": [{"id": 99}]}}');
SELECT pg_temp.register(jsonb_set(:'loose', '{parts,maxItems}', '1'));
SELECT pg_temp.patch('{"spec": {"parts": [{"id": 100}, {"id": 1}]}}');
SELECT pg_temp.patch('{"note": "outside spec"}');
SELECT op, object #> '{metadata,generation}' FROM store.delete('Lamp', 'old', 'custom');
SELECT pg_temp.patch('{"metadata": {"finalizers": ["custom.test/b"]}}');
SELECT store.get('Lamp', 'old', 'custom') AS backup \gset
SELECT pg_temp.patch('{"metadata": {"finalizers": null}}');
-- An administrator can restore it, although it violates the schema.
SELECT op, object #- '{metadata,resourceVersion}' = :'backup'::jsonb #- '{metadata,resourceVersion}'
FROM store.import(:'backup');
SELECT pg_temp.patch('{"metadata": {"finalizers": null}}');

-- Defaults do not keep a section alive that an apply has given up.
SELECT pg_temp.register('{"timer": {"type": "object", "required": ["at"], "properties": {
	"at": {"type": "integer"}, "repeat": {"type": "object", "default": {},
		"properties": {"days": {"type": "integer", "default": 1}}}}}}');
SELECT object -> 'spec' FROM store.apply(pg_temp.lamp('timed', '{"timer": {"at": 7}}'), 'me');
SELECT object -> 'spec' FROM store.apply(pg_temp.lamp('timed', '{}'), 'me');

--
-- However far patches grow an object, it can be written back
--
SET store.max_object_size = '2kB';
SELECT op FROM store.put(pg_temp.lamp('big', to_jsonb(repeat('x', 1850))) || '{"kind": "Shade"}');
SELECT DISTINCT state COLLATE "C", pg_temp.verdict('update', store.get('Shade', 'big', 'custom'))
FROM generate_series(1, 100) AS n, tests.refusal(format(
	$$SELECT store.patch('Shade', 'big', '{"note": "%s"}', 'custom')$$, repeat('x', n)))
ORDER BY 1;
-- An object above the limit can still be restored, and can shrink.
SET store.max_object_size = '1kB';
SELECT op FROM store.import((store.delete('Shade', 'big', 'custom')).object);
SELECT op FROM store.patch('Shade', 'big', '{"note": null}', 'custom');
RESET store.max_object_size;

--
-- Property: an accepted apply, repeated later, is Unchanged and has no diff
--
CREATE FUNCTION pg_temp.random_schema(depth integer) RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
	IF depth = 0 THEN
		RETURN '{"type": "integer"}' ||
			pg_temp.pick('{}', '{"default": 1}', '{"default": 1, "nullable": true}')::jsonb;
	END IF;
	RETURN format(pg_temp.pick('{%s}', '{%s, "default": {}}',
			'{%s, "x-kubernetes-map-type": "atomic"}', '{"type": "array", "items": {%s}}',
			'{"type": "object", "additionalProperties": {%s}}',
			'{"type": "array", "items": {%s}, "x-kubernetes-list-type": "map",
				"x-kubernetes-list-map-keys": ["k"]}'),
		format('"type": "object", "properties": {"a": %s, "b": %s,
			"k": {"type": "integer", "default": 0}}',
			pg_temp.random_schema(depth - 1), pg_temp.random_schema(0)));
END $$;
CREATE FUNCTION pg_temp.random_value(schema jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
	RETURN CASE
		WHEN schema ? 'items' THEN (
			SELECT coalesce(jsonb_agg(pg_temp.random_value(schema -> 'items')), '[]')
			FROM generate_series(1, floor(random() * 3)::integer))
		WHEN schema ? 'properties' THEN (
			SELECT coalesce(jsonb_object_agg(key, pg_temp.random_value(value)), '{}')
			FROM jsonb_each(schema -> 'properties') WHERE random() < 0.7)
		WHEN schema ? 'additionalProperties' THEN jsonb_build_object(pg_temp.pick('x', 'y'),
			pg_temp.random_value(schema -> 'additionalProperties'))
		ELSE pg_temp.pick('1', '2', '3.0', 'null')::jsonb END;
END $$;
DO $$
DECLARE
	schema jsonb;
	manifest jsonb;
	manager text;
	applied jsonb;
	accepted integer := 0;
BEGIN
	FOR i IN 0..399 LOOP
		IF i % 10 = 0 THEN
			schema := pg_temp.random_schema(3);
			PERFORM store.register(pg_temp.definition(schema));
		END IF;
		-- Each object lives through two schemas.  One in four is of an unregistered kind.
		manifest := pg_temp.lamp('random-' || i / 20, pg_temp.random_value(schema)) ||
			pg_temp.pick('{}', '{}', '{"status": {"hours": 1}}', '{"kind": "Shade"}')::jsonb;
		manager := pg_temp.pick('one', 'two');
		BEGIN
			applied := (store.apply(manifest, manager, force => random() < 0.7)).object;
		EXCEPTION WHEN invalid_parameter_value OR serialization_failure THEN
			CONTINUE;
		END;
		accepted := accepted + 1;
		-- Backdate managedFields instead of waiting for the clock.
		PERFORM store.update(regexp_replace(applied::text, '"time": "[^"]*"',
			'"time": "2001-01-01T00:00:00Z"', 'g')::jsonb, field_manager => 'clock')
		WHERE random() < 0.7;
		IF EXISTS (SELECT FROM store.diff(manifest, manager))
			OR (store.apply(manifest, manager)).op <> 'Unchanged' THEN
			RAISE 'apply % of % changed %', i, manifest, applied USING DETAIL = schema;
		END IF;
	END LOOP;
	RAISE NOTICE 'most applies were accepted: %', accepted > 200;
END $$;

SELECT bool_and((store.delete(kind, name, namespace, api_group || '/' || version)).op = 'Deleted')
FROM store.resources WHERE api_group = 'custom.test' OR name LIKE '%.custom.test';
