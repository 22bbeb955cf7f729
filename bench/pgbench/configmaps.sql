-- A ConfigMap of about 1 kB.  The function is inlined, and its constant part computed once.
CREATE FUNCTION configmap(n integer, nonce integer) RETURNS jsonb LANGUAGE sql STABLE
RETURN jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
	'metadata', jsonb_build_object('name', 'key' || n::text, 'namespace', 'bench'),
	'data', jsonb_build_object('nonce', nonce::text, 'value', repeat(md5('value'), 28)));
