\set k random(1, 2000)
SELECT store.get('ConfigMap', 'key' || :k::int::text, 'bench');
