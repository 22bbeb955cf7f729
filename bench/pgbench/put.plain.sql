\set k random(1, 2000)
\set r random(1, 1000000000)
INSERT INTO objects
VALUES ('ConfigMap', 'bench', 'key' || :k::int::text, nextval('revisions'), configmap(:k, :r))
ON CONFLICT (kind, namespace, name) DO UPDATE SET (revision, object) = (excluded.revision, excluded.object);
