-- Calls in the form that they had before release 0.1.
CREATE ROLE regress_store_old;
CREATE TEMP VIEW granted AS
	SELECT string_agg(proname, ' ' ORDER BY proname) AS functions FROM pg_proc
	WHERE pronamespace = 'store'::regnamespace
		AND has_function_privilege('regress_store_old', oid, 'EXECUTE');

-- GRANT and REVOKE by the nine signatures that changed
GRANT EXECUTE ON FUNCTION
	store.patch(text, text, jsonb, text, text, text, bigint, text, text, boolean, text),
	store."delete"(text, text, text, text, bigint, text, text),
	store.txn(jsonb, jsonb, jsonb, text, text, OUT boolean, OUT bigint, OUT jsonb),
	store.get(kind text, name text, namespace text, api_version text, resource_version bigint),
	store.list(text, text, text, text, text),
	store.list_page(text, text, text, text, text, integer, text, bigint, text),
	store.watch(bigint, text, text, text, text, text, integer, interval),
	store.grant_read(regrole, text, text, text),
	store.revoke_read(regrole, text, text, text) TO regress_store_old;
TABLE granted;
SET search_path = store;
REVOKE ALL ON ROUTINE get(text, text, text, text, int8), patch FROM regress_store_old;
RESET search_path;
TABLE granted;
-- other signatures and other schemas are not rewritten
GRANT EXECUTE ON FUNCTION store.get(text, text) TO regress_store_old;
GRANT EXECUTE ON FUNCTION store.patch(text) TO regress_store_old;
CREATE FUNCTION public.get(integer, text) RETURNS integer RETURN 1;
GRANT EXECUTE ON FUNCTION public.get(integer) TO regress_store_old;
DROP FUNCTION public.get;

SELECT store.grant_write('regress_store_old', namespace => 'old');
SET ROLE regress_store_old;
SELECT max(resource_version) AS created FROM unnest('{a, b}'::text[]) AS name,
	store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Lease',
		'metadata', jsonb_build_object('name', name, 'namespace', 'old'))) \gset

-- the eleventh argument of patch() is the subresource, or the TTL as in release 0.1
SELECT op, object - 'metadata' AS object FROM store.patch('Lease', 'a',
	'{"spec": {"a": 1}, "status": {"a": 1}}', 'old', 'v1', 'merge', NULL, 'operator', 'm', false,
	'status');
SELECT op FROM store.patch('Lease', 'a', '{"spec": {"a": 2}}', 'old', 'v1', 'merge', NULL,
	'operator', NULL, false, NULL);
SELECT op FROM store.patch('Lease', 'b', '{"spec": {"a": 3}}', 'old', 'v1', 'merge', NULL,
	'operator', NULL, false, '1 hour');
SELECT op FROM store.patch('Lease', 'b', '{"spec": {"a": 4}}', 'old', 'v1', 'merge', NULL,
	'operator', NULL, false, interval '1 hour');
SELECT name, expires_at IS NOT NULL AS expires FROM store.resources ORDER BY name;

-- without api_version, a built-in kind that is stored as v1 is found
SELECT store.get('Lease', 'a', 'old') ->> 'apiVersion' AS get,
	(SELECT count(*) FROM store.list('Lease', 'old')) AS list,
	store.get('Lease', 'a', 'old', 'coordination.k8s.io/v1') AS explicit;
SELECT store.list_page('Lease', 'old', "limit" => 1,
	continue => store.list_page('Lease', 'old', "limit" => 1) #>> '{metadata,continue}')
	#>> '{items,0,metadata,name}' AS second_page;
SELECT op FROM store.patch('Lease', 'b', '{"spec": {"a": 5}}', 'old');
-- except by delete, which must be safe to repeat
SELECT op FROM store.delete('Lease', 'b', 'old');
SELECT op FROM store.delete('Lease', 'b', 'old', 'v1');
SELECT store.get('Lease', 'b', 'old', resource_version => :created) ->> 'apiVersion' AS past;
-- the kind's own group takes precedence
SELECT op FROM store.put('{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
	"metadata": {"name": "a", "namespace": "old"}}');
SELECT store.get('Lease', 'a', 'old') ->> 'apiVersion' AS get,
	store.list('Lease', 'old') ->> 'apiVersion' AS list,
	store.list_page('Lease', 'old') #>> '{items,0,apiVersion}' AS page;
SELECT object ->> 'apiVersion' AS deleted FROM store.delete('Lease', 'a', 'old');
SELECT op FROM store.delete('Lease', 'a', 'old', 'v1');

RESET ROLE;
DROP OWNED BY regress_store_old;
DROP ROLE regress_store_old;
