\set k random(1, 2000)
\set r random(1, 1000000000)
SELECT (store.put(configmap(:k, :r))).op;
