\set k random(1, 2000)
\set r random(1, 1000000000)
UPDATE store.writable_resources SET object = jsonb_set(object, '{data,nonce}', to_jsonb(:r::text))
WHERE api_group = '' AND version = 'v1' AND kind = 'ConfigMap' AND namespace = 'bench'
	AND name = 'key' || :k::int::text;
