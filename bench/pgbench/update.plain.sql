\set k random(1, 2000)
\set r random(1, 1000000000)
UPDATE objects
SET revision = nextval('revisions'), object = jsonb_set(object, '{data,nonce}', to_jsonb(:r::text))
WHERE kind = 'ConfigMap' AND namespace = 'bench' AND name = 'key' || :k::int::text;
