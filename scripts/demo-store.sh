# demo-store.sh
#	  The tour of scripts/demo: manifests, SQL over them, watch events by
#	  NOTIFY, a leader that is killed, and a node that catches up.
#
# Sourced by scripts/demo, when three nodes run.
#
# Copyright (c) 2026, store contributors

configmap()
{
	say "'{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\",
		\"metadata\": {\"name\": \"$1\", \"namespace\": \"shop\"}, \"data\": {\"value\": \"$2\"}}'"
}

try_put()
{
	node_sql "$1" "SELECT resource_version FROM store.put($(configmap "$2" "$3"))" \
		>"$WORKSHOP/answer" 2>>"$WORKSHOP/errors"
}

fingerprint()
{
	node_sql "$1" "SELECT store.barrier()" >/dev/null
	node_sql "$1" "SELECT md5(string_agg(object::text, ''
		ORDER BY api_group, version, kind, namespace NULLS FIRST, name)) FROM store.resources"
}

chapter "Kubernetes manifests, put through the three nodes in turn"
cat scripts/demo-data/*.jsonl ${STORE_MANIFESTS:+"$STORE_MANIFESTS"} >"$WORKSHOP/load.jsonl"
count=$(wc -l <"$WORKSHOP/load.jsonl")
for n in 1 2 3; do
	sed -n "$n~3p" "$WORKSHOP/load.jsonl" |
		sed "s/'/''/g; s/^/SELECT FROM store.put('/; s/\$/');/" >"$WORKSHOP/load$n.sql"
done
started=$SECONDS
for n in 1 2 3; do
	node_psql "$n" -q -t -A -v ON_ERROR_STOP=1 -f "$WORKSHOP/load$n.sql" >/dev/null
done
say "$count objects in $((SECONDS - started)) s."
show 3 "SELECT store.barrier() > 0 AS up_to_date;"
show 3 "SELECT kind, count(*), pg_size_pretty(sum(pg_column_size(object))) AS size
FROM store.resources GROUP BY kind ORDER BY count(*) DESC, kind LIMIT 8;"

chapter "Questions that etcd cannot answer"
say "A join: which workloads does each Service of the shop reach, by its selector?"
show 2 "SELECT s.namespace, s.name AS service, w.kind, w.name AS workload,
	w.object #> '{spec,replicas}' AS replicas
FROM store.resources s
LEFT JOIN store.resources w ON w.kind IN ('Deployment', 'StatefulSet', 'DaemonSet')
	AND w.namespace = s.namespace
	AND w.object #> '{spec,template,metadata,labels}' @> (s.object #> '{spec,selector}')
WHERE s.kind = 'Service' AND s.namespace = 'shop'
ORDER BY s.name, w.name;"
say "\"recommendations\" reaches nothing: somebody forgot to deploy it."
say ""
say "An aggregate: how much memory may each namespace take, replicas counted?"
show 3 "WITH container AS (
	SELECT namespace, coalesce((object #>> '{spec,replicas}')::int, 1) AS replicas,
		jsonb_path_query(object, '\$.spec.template.spec.containers[*].resources.limits.memory')
			#>> '{}' AS memory
	FROM store.resources WHERE kind IN ('Deployment', 'StatefulSet', 'DaemonSet'))
SELECT coalesce(namespace, '(not given)') AS namespace, count(*) AS containers,
	pg_size_pretty(sum(replicas * pg_size_bytes(replace(memory, 'i', 'B')))) AS memory_limit
FROM container WHERE memory ~ '^[0-9]+[KMG]i\$'
GROUP BY container.namespace ORDER BY count(*) DESC, 1;"
say "And where do the images come from?"
show 1 "SELECT CASE WHEN image ~ '^[^/]+[.:][^/]*/' THEN split_part(image, '/', 1)
		ELSE 'docker.io (implied)' END AS registry,
	count(*) AS containers, count(DISTINCT split_part(image, ':', 1)) AS images
FROM store.resources, jsonb_path_query(object, 'strict \$.**.containers[*].image') i,
	LATERAL (SELECT i #>> '{}' AS image) t
GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 8;"

# ----------------------------------------------------------------------------

chapter "Watch events arrive at another node"
say "A session on node3 listens; node1 writes."
mkfifo "$WORKSHOP/listener"
node_psql 3 -q -f - <"$WORKSHOP/listener" >"$WORKSHOP/heard" 2>&1 &
tour_pids=$!
exec 3>"$WORKSHOP/listener"
listen()
{
	say "$1" >&3
}
# psql tells of notifications when it has run something
heard_of()
{
	listen "SELECT;"
	grep -q "\"resourceVersion\":\"$1\"" "$WORKSHOP/heard"
}
say ""
say "  node3=# LISTEN \"store.ConfigMap\";"
listen 'LISTEN "store.ConfigMap";'
listen '\echo listening'
wait_until 30 grep -q listening "$WORKSHOP/heard" || die "the listener did not start"
show 1 "SELECT op, resource_version FROM store.put($(configmap banner "Spring sale"));"
show 2 "SELECT op, resource_version FROM store.patch('ConfigMap', 'banner',
	'{\"data\": {\"value\": \"Summer sale\"}}', 'shop');"
last=$(node_sql 1 "SELECT resource_version FROM store.delete('ConfigMap', 'banner', 'shop')")
say "  node1=# SELECT store.delete('ConfigMap', 'banner', 'shop');"
wait_until 30 heard_of "$last" || die "the last event did not arrive"
say ""
grep '^Asynchronous' "$WORKSHOP/heard" | cut -c 1-230 | sed 's/^/  /; s/$/ .../'
exec 3>&-
wait "$tour_pids"
tour_pids=

# ----------------------------------------------------------------------------

chapter "The leader dies"
leader=$(cluster_leader)
alive=$((leader % 3 + 1))
term=$(node_sql "$alive" "SELECT term FROM store.status")
say "node$leader leads in term $term.  SIGKILL to its postmaster; node$alive keeps writing."
started=$(date +%s%N)
node_kill "$leader"
until try_put "$alive" after-the-kill 1; do
	if [ $(($(date +%s%N) - started)) -gt 60000000000 ]; then
		die "writes did not resume: $(tail -n 3 "$WORKSHOP/errors")"
	fi
done
say "The first write after it was acknowledged $((($(date +%s%N) - started) / 1000000)) ms later."
for i in 2 3 4 5; do
	wait_until 30 try_put "$alive" after-the-kill "$i" || die "a write failed"
done
show "$alive" "SELECT name, state, term, leader, commit_index FROM store.status;"

chapter "It comes back and catches up by itself"
node_start "$leader"
wait_until 60 node_sql "$leader" "SELECT store.barrier()" >/dev/null 2>>"$WORKSHOP/errors" ||
	die "node$leader did not catch up"
show "$leader" "SELECT object #>> '{data,value}' AS value FROM store.resources
WHERE name = 'after-the-kill';"
say ""
say "The checksum of all objects is equal on the three nodes:"
for n in 1 2 3; do
	fingerprint "$n" >"$WORKSHOP/print$n"
	say "  node$n  $(cat "$WORKSHOP/print$n")"
done
cmp -s "$WORKSHOP/print1" "$WORKSHOP/print2" && cmp -s "$WORKSHOP/print1" "$WORKSHOP/print3" ||
	die "the nodes differ"
