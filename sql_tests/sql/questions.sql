-- examples/cluster.sql, on a small cluster with everything that it looks for.

CREATE FUNCTION pg_temp.bytes(number integer, value text) RETURNS bytea LANGUAGE sql AS $$
	SELECT set_byte('\x00', 0, number * 8 + 2)
		|| CASE WHEN octet_length(value) < 128 THEN set_byte('\x00', 0, octet_length(value))
			ELSE set_byte(set_byte('\x0000', 0, octet_length(value) % 128 + 128), 1,
				octet_length(value) / 128) END
		|| convert_to(value, 'UTF8')
$$;
-- as an API server would: with a uid, and the manager who wrote it
CREATE FUNCTION pg_temp.apply(kind text, namespace text, name text, rest jsonb DEFAULT '{}',
	metadata jsonb DEFAULT '{}') RETURNS integer LANGUAGE sql AS $$
	SELECT get_byte(store_internal.etcd_call('KV/Put',
		pg_temp.bytes(1, concat_ws('/', '/registry', lower(kind) || 's', namespace, name))
		|| pg_temp.bytes(2, (jsonb_build_object('apiVersion', 'v1', 'kind', kind, 'metadata',
			jsonb_strip_nulls(jsonb_build_object('name', name, 'namespace', namespace,
				'uid', md5(concat(kind, namespace, name))::uuid, 'managedFields',
				'[{"manager": "kubectl", "time": "2026-01-01T00:00:00Z"}]'::jsonb)) || metadata)
			|| rest)::text)), 0)
$$;
CREATE FUNCTION pg_temp.pod(name text, node text, label text, owner text) RETURNS integer
LANGUAGE sql AS $$
	SELECT pg_temp.apply('Pod', 'shop', name, jsonb_build_object('spec', jsonb_build_object(
			'nodeName', node, 'volumes', '[{"secret": {"secretName": "db"}}]'::jsonb, 'containers',
			'[{"image": "web:1", "resources": {"requests": {"cpu": "100m"},
					"limits": {"cpu": "1"}}},
				{"image": "log:2", "resources": {"requests": {"cpu": "0.5"}}}]'::jsonb)),
		jsonb_build_object('labels', jsonb_build_object('app', label), 'ownerReferences',
			jsonb_build_array(jsonb_build_object('kind', 'ReplicaSet', 'name', owner,
				'uid', md5(concat('ReplicaSet', 'shop', owner))::uuid))))
$$;
\o /dev/null
SELECT pg_temp.apply('Namespace', NULL, 'shop', metadata => '{"labels": {"team": "red"}}');
SELECT pg_temp.apply('ReplicaSet', 'shop', 'web');
SELECT pg_temp.pod('web-1', 'one', 'web', 'web'), pg_temp.pod('web-2', 'one', 'web', 'web'),
	pg_temp.pod('old-1', 'two', 'old', 'old');
SELECT pg_temp.apply('Service', 'shop', 'web', '{"spec": {"selector": {"app": "web"}}}'),
	pg_temp.apply('Service', 'shop', 'lost', '{"spec": {"selector": {"app": "lost"}}}');
SELECT pg_temp.apply('Secret', 'shop', 'db'), pg_temp.apply('ConfigMap', 'shop', 'unused');
SELECT pg_temp.apply('Deployment', 'shop', 'web', jsonb_build_object('spec', jsonb_build_object(
	'template', jsonb_build_object('spec', jsonb_build_object('containers', jsonb_build_array(
		jsonb_build_object('image', 'web:' || version)))))))
FROM generate_series(0, 1) AS version;
-- a certificate has more, but two times in this order
SELECT pg_temp.apply('Secret', 'shop', 'tls', jsonb_build_object('type', 'kubernetes.io/tls',
	'data', jsonb_build_object('tls.crt', encode(convert_to(E'-----BEGIN CERTIFICATE-----\n'
		|| encode('\x301e170d' || '200101000000Z'::bytea || '\x170d' || '210101000000Z'::bytea,
			'base64') || E'\n-----END CERTIFICATE-----\n', 'UTF8'), 'base64'))));
CREATE ROLE regress_store_analyst;
SELECT store.grant_read('regress_store_analyst', origin => '/registry'),
	store.grant_read('regress_store_analyst', kind => 'Secret', origin => '/registry');
\o
\getenv folder PG_ABS_SRCDIR
\set file :folder '/../examples/cluster.sql'
SET ROLE regress_store_analyst;
\i :file
RESET ROLE;
DROP OWNED BY regress_store_analyst;
DROP ROLE regress_store_analyst;
\o /dev/null
SELECT store_internal.etcd_call('KV/DeleteRange', pg_temp.bytes(1, '/') || pg_temp.bytes(2, '0'));
\o
REINDEX INDEX store.keys_object;
