SELECT count(store.put(configmap(n, 0))) FROM generate_series(1, 2000) AS n;
CREATE ROLE writer LOGIN;
SELECT store.grant_write('writer', kind => 'ConfigMap', namespace => 'bench');
