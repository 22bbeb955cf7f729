\set k random(1, 2000)
SELECT object FROM objects
WHERE kind = 'ConfigMap' AND namespace = 'bench' AND name = 'key' || :k::int::text;
