-- Encrypted values are identified by their keys; CBOR values are decoded.

CREATE FUNCTION pg_temp.field(number integer, value bytea) RETURNS bytea LANGUAGE sql AS $$
	SELECT set_byte(set_byte(set_byte('\x000000', 0, number * 8 + 2),
		1, length(value) % 128 + 128), 2, length(value) / 128) || value
$$;
CREATE FUNCTION pg_temp.call(method text, key text, value bytea) RETURNS boolean LANGUAGE sql AS $$
	SELECT get_byte(store_internal.etcd_call(method,
		pg_temp.field(1, key::bytea) || pg_temp.field(2, value)), 0) = 0
$$;

SELECT bool_and(pg_temp.call('KV/Put', key, 'k8s:enc:aescbc:v1:key:data')) FROM unnest('{
	/k/secrets/shop/a, /k/secrets/jobs/a, /k/secrets/services/a, /k/secrets/minions/a,
	/k/secrets/secrets/a, /k/configmaps/secrets/a, /k/pods/namespaces/a, /k/namespaces/secrets,
	/k/minions/a.example.com, /k/services/specs/jobs/a, /k/services/endpoints/shop/a,
	/k/ingress/shop/a, /k/controllers/shop/a, /k/networkpolicies/shop/a, /k/deployments/shop/a,
	/k/events/shop/a, /k/horizontalpodautoscalers/shop/a, /k/clusterroles/system:a,
	/k/apiextensions.k8s.io/customresourcedefinitions/a, /k/apiregistration.k8s.io/apiservices/a,
	/k/example.com/widgets/shop/a, /k/example.com/widgets/a, /k/example.com/services/specs/a,
	/k/example.com/minions/a, /k/example.com/secrets/a, /k/example.com/secrets/shop/a,
	/k.io/pods/shop/a, /k.io/minions/a, /k/tenant/pods/shop/a, /k/unknown/shop/a, /k/pods/, /k
	}'::text[]) AS key;
SELECT encode(k.key, 'escape') AS path, o.origin, object ->> 'apiVersion' AS api_version, o.kind,
	o.namespace
FROM store.keys AS k LEFT JOIN store.objects AS o USING (key)
WHERE key >= '/k' AND key < '/k0' ORDER BY key;

-- kcp has a workspace in each key; similar keys of other API servers keep their origin
SELECT bool_and(pg_temp.call('KV/Put', '/k/w/' || path, jsonb_strip_nulls(jsonb_build_object(
	'apiVersion', version, 'kind', kind,
	'metadata', jsonb_build_object('name', 'a', 'namespace', namespace)))::text::bytea))
FROM (VALUES ('core/configmaps/first/shop/a', 'v1', 'ConfigMap', 'shop'),
		('core/configmaps/system:admin/shop/a', 'v1', 'ConfigMap', 'shop'),
		('core/namespaces/first/a', 'v1', 'Namespace', NULL),
		('rbac.authorization.k8s.io/roles/first/shop/a', 'rbac.authorization.k8s.io/v1', 'Role',
			'shop'),
		('example.com/mice/customresources/first/a', 'example.com/v1', 'Mouse', NULL),
		('example.com/mice/' || repeat('0f', 32) || '/second/shop/a', 'example.com/v1', 'Mouse',
			'shop'),
		('core/blue/configmaps/shop/a', 'v1', 'ConfigMap', 'shop'),
		('example.com/mice/shop/a', 'example.com/v1', 'Mouse', 'shop')
	) AS example (path, version, kind, namespace);
SELECT bool_and(pg_temp.call('KV/Put', '/k/w/' || path, 'k8s:enc:aescbc:v1:key:data'))
FROM unnest('{core/secrets/first/shop/a, core/secrets/pods/shop/a, core/pods/secrets/shop/a,
	core/blue/pods/shop/a}'::text[]) AS path;
SELECT left(encode(key, 'escape'), 50) AS path, origin, kind, namespace FROM store.keys
WHERE key >= '/k/w/' AND key < '/k/w0' ORDER BY key;

-- CBOR as kube-apiserver writes it, and cut short
\set widget '\\331\\331\\367\\243DkindFWidgetJapiVersionNexample.com/v1'
\set widget :widget 'Hmetadata\\243DnameAbInamespaceDshopFlabels\\241CappCweb'
SELECT pg_temp.call('KV/Put', '/k/example.com/widgets/shop/b', :'widget'),
	pg_temp.call('KV/Put', '/k/example.com/widgets/shop/c', substr(:'widget'::bytea, 1, 30));
SELECT kind, labels, object #- '{metadata,resourceVersion}' AS object
FROM store.objects WHERE origin = '/k' AND name IN ('b', 'c') ORDER BY name;

-- each type of data item, as the value of a field
SELECT item, store.decode('\xd9d9f7a14176' || decode(item, 'hex')) FROM unnest('{
	17, 1818, 1901f4, 1a00010000, 1bffffffffffffffff, 20, 3b7fffffffffffffff, f4, f5, f6,
	f94100, f9c400, f90200, fa3e200000, fb3fb999999999999a, 40, 43225c0a, 63616263, d64400ff1020,
	d640, 80, a0, 8201a1616102, d9d9f701,
	"", 0101, 19ff, 1c, 3bffffffffffffffff, 5bffffffffffffffff, 9bffffffffffffffff, 9f01ff, a10101,
	c101, d601, f7, f97c00, f97e00}'::text[]) AS item;
SELECT store.decode('\xd9d9f7a14176' || decode(repeat('81', 100000) || '01', 'hex')) AS too_deep;

SELECT pg_temp.call('KV/DeleteRange', '/k', '/k0');
-- later tests expect a store without objects of API servers
REINDEX INDEX store.keys_object;
