-- Load for bench/history: copies of the 200 Pods in the table "objects" for each of :namespaces,
-- then 5 rounds in which the kubelet reports a new container for every Pod.

CREATE FUNCTION pb(field integer, value bytea) RETURNS bytea IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	RETURN set_byte(set_byte(set_byte('...', 0, field * 8 + 2),
		1, length(value) % 128 + 128), 2, length(value) / 128) || value;
END $$;

-- Offsets at which bytes are overwritten.  No length changes, so the protobuf stays valid.
CREATE TABLE templates AS
	SELECT key, value, position('team-0001' IN key) AS key_at,
		position('team-0001' IN value) AS namespace_at,
		position('machine' IN value) AS node_at,
		position('cdcd' IN value) AS container_at,
		position(E'kubelet\x12\x06Update\x1a\x02v1"' IN value) + 23 AS time_at
	FROM objects WHERE position('/pods/' IN key) > 0;

-- A transaction spans 100 namespaces, so the rows of one namespace are scattered.
CREATE FUNCTION write_pods(pod templates, round integer, namespaces integer)
RETURNS SETOF bytea LANGUAGE sql AS $$
	SELECT store_internal.etcd_call('KV/Txn', string_agg(pb(2, pb(2,
		pb(1, overlay(pod.key PLACING namespace::bytea FROM pod.key_at)) ||
		pb(2, overlay(overlay(overlay(set_byte(pod.value, pod.time_at - 1, 128 + round)
			PLACING namespace::bytea FROM pod.namespace_at)
			PLACING format('rack-%s-', n % 10)::bytea FROM pod.node_at)
			PLACING md5(namespace || round)::bytea FROM pod.container_at)))), ''))
	FROM generate_series(0, namespaces - 1) AS n, concat('team-', 1000 + n) AS namespace
	GROUP BY n / 100
$$;

CREATE TABLE rounds (round integer, ended timestamptz);
SELECT CASE WHEN key IS NULL THEN format('INSERT INTO rounds VALUES (%s, now())', round)
	ELSE format('SELECT FROM templates, write_pods(templates, %s, %s) WHERE key = %L',
		round, :namespaces, key) END
FROM generate_series(0, 5) AS round, (SELECT key FROM templates UNION SELECT NULL) AS steps
ORDER BY round, key NULLS LAST \gexec

VACUUM ANALYZE;
