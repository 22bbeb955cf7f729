-- cluster.sql
--	  Ten questions on a Kubernetes cluster that kubectl cannot answer.
--
-- The API server keeps its objects here (doc/etcd.md).  Run all with
-- "psql -f examples/cluster.sql", or take the one that you need.  The role needs
-- store.grant_read(role, origin => '/registry') and, for 7 and 8, the same with kind => 'Secret'.

-- 1. Which images run where, and how often?
SELECT container ->> 'image' AS image, object #>> '{spec,nodeName}' AS node, count(*) AS containers
FROM store.objects, jsonb_array_elements(object #> '{spec,containers}') AS container
WHERE kind = 'Pod'
GROUP BY 1, 2 ORDER BY 1, 2;

-- 2. Which Pods get which Secrets, by a volume, a variable, or all of them as variables?
SELECT DISTINCT namespace, secret #>> '{}' AS secret, name AS pod
FROM store.objects, LATERAL (
	SELECT jsonb_path_query(object, '$.spec.volumes[*].secret.secretName')
	UNION SELECT jsonb_path_query(object, '$.spec.volumes[*].projected.sources[*].secret.name')
	UNION SELECT jsonb_path_query(object, '$.spec.containers[*].env[*].valueFrom.secretKeyRef.name')
	UNION SELECT jsonb_path_query(object, '$.spec.containers[*].envFrom[*].secretRef.name')
) AS used(secret)
WHERE kind = 'Pod'
ORDER BY 1, 2, 3;

-- 3. Which Services select no Pod?
SELECT namespace, name, object #> '{spec,selector}' AS selector
FROM store.objects AS service
WHERE kind = 'Service' AND object #> '{spec,selector}' <> '{}' AND NOT EXISTS (
	SELECT FROM store.objects AS pod
	WHERE pod.kind = 'Pod' AND pod.origin = service.origin AND pod.namespace = service.namespace
		AND pod.labels @> (service.object #> '{spec,selector}'))
ORDER BY 1, 2;

-- 4. What does each team ask for, in cores, and what may it take?  (A namespace has the
-- label "team".  One container without a limit may take everything.)
WITH container AS (
	SELECT ns.labels ->> 'team' AS team, c #>> '{resources,requests,cpu}' AS request,
		c #>> '{resources,limits,cpu}' AS most
	FROM store.objects AS pod
	JOIN store.objects AS ns ON ns.kind = 'Namespace' AND ns.name = pod.namespace
		AND ns.origin = pod.origin,
		jsonb_array_elements(pod.object #> '{spec,containers}') AS c
	WHERE pod.kind = 'Pod')
SELECT team,
	sum(store.quantity(request)) AS requested,
	sum(store.quantity(most)) AS limited,
	count(*) FILTER (WHERE most IS NULL) AS without_limit
FROM container
GROUP BY team ORDER BY team;

-- 5. What changed in the last ten minutes, or since the history begins?  (The field manager
-- is shown where managedFields prove it.  Only the API server's audit log has the user.)
SELECT type, kind, namespace, name, path, manager
FROM store.changes(greatest(now() - interval '10 min', store.history_start()))
WHERE kind NOT IN ('Lease', 'Event') AND origin <> 'sql'
ORDER BY resource_version, ordinal, path;

-- 6. Which objects have an owner that is gone?
SELECT kind, namespace, name, owner ->> 'kind' AS owner_kind, owner ->> 'name' AS owner
FROM store.objects, jsonb_array_elements(object #> '{metadata,ownerReferences}') AS owner
WHERE NOT EXISTS (SELECT FROM store.objects AS o
	WHERE o.origin = objects.origin AND o.uid::text = owner ->> 'uid')
ORDER BY 1, 2, 3;

-- 7. Which certificates end within 30 days?  (The second time in a certificate is its end.)
SELECT namespace, name, to_char(ends, 'YYYY-MM-DD') AS ends
FROM store.objects, LATERAL (
	SELECT convert_from(decode(object #>> '{data,tls.crt}', 'base64'), 'UTF8') AS pem) AS a,
	LATERAL (SELECT encode(decode(split_part(split_part(pem, '-----', 3), '-----', 1), 'base64'),
		'escape') AS der) AS b,
	LATERAL (SELECT to_timestamp((regexp_match(der, '\d{12}Z.*?(\d{12})Z'))[1], 'YYMMDDHH24MISS')
		AS ends) AS c
WHERE kind = 'Secret' AND object ->> 'type' = 'kubernetes.io/tls'
	AND ends < now() + interval '30 days'
ORDER BY 3;

-- 8. Which Secrets and ConfigMaps does no Pod mention?
SELECT kind, namespace, name
FROM store.objects AS config
WHERE kind IN ('Secret', 'ConfigMap') AND name <> 'kube-root-ca.crt' AND origin <> 'sql'
	AND NOT EXISTS (
	SELECT FROM store.objects AS pod
	WHERE pod.kind = 'Pod' AND pod.origin = config.origin AND pod.namespace = config.namespace
		AND jsonb_path_exists(pod.object, '$.spec.** ? (@ == $name)',
			jsonb_build_object('name', config.name)))
ORDER BY 1, 2, 3;

-- 9. Which workloads have all of their Pods on one node?
SELECT namespace, owner ->> 'name' AS owner, min(object #>> '{spec,nodeName}') AS node,
	count(*) AS pods
FROM store.objects, jsonb_array_elements(object #> '{metadata,ownerReferences}') AS owner
WHERE kind = 'Pod'
GROUP BY origin, 1, 2 HAVING count(*) > 1 AND count(DISTINCT object #>> '{spec,nodeName}') = 1
ORDER BY 1, 2;

-- 10. Which images did Deployments have before, and have now?
SELECT DISTINCT now.namespace, now.name, was.image AS before, is_now.image AS now
FROM store.objects AS now
JOIN store.object_states AS past USING (origin, api_group, kind, namespace, name),
	LATERAL (SELECT previous #>> '{spec,template,spec,containers,0,image}') AS was(image),
	LATERAL (SELECT now.object #>> '{spec,template,spec,containers,0,image}') AS is_now(image)
WHERE kind = 'Deployment' AND was.image <> is_now.image
ORDER BY 1, 2, 3;
