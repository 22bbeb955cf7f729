-- Mirrors.  "storectl mirror" keeps its checkpoint in the key store/mirror:PREFIX, and a copy
-- of it for each past gap under that key, a zero byte and a number.

-- The values are JSON, but a malformed one must not make other users' queries fail.
CREATE OR REPLACE VIEW store_internal.mirror_records AS
SELECT substring(key FROM 14 FOR position('\x00' IN key || '\x00'::bytea) - 14) AS prefix,
	position('\x00' IN key) = 0 AS is_checkpoint, mod_revision,
	substring(record, '"source": "([^"]*)"') AS source,
	substring(record, '"phase": "([a-z]+)"') AS phase,
	substring(record, '"revision": ([1-9][0-9]{0,17})')::bigint AS source_revision,
	to_timestamp(substring(record, '"synced_at": ' || seconds)::float8) AS synced_at,
	to_timestamp(substring(record, '"updated_at": ' || seconds)::float8) AS updated_at,
	substring(record, '"gap": "([a-z ]{1,30})"') AS gap,
	substring(record, '"gap_revision": ([0-9]{1,18})')::bigint AS gap_revision,
	to_timestamp(substring(record, '"gap_since": ' || seconds)::float8) AS gap_since,
	record ~ '"has_parts": true' AS has_parts,
	regexp_match(record, '^\["([^"]*)", "([^"]*)", "([a-z ]{0,30})", ([0-9]{1,18}), (?:'
		|| seconds || '|0)[0-9.]*, (?:' || seconds || '|null)') AS part
FROM (SELECT key, mod_revision, encode(substring(value FOR 8192), 'escape') AS record,
		'([0-9]{10}(?:[.][0-9]{1,6})?)' AS seconds
	FROM store.keys WHERE key >= 'store/mirror:' AND key < 'store/mirror;' OFFSET 0) AS k;
COMMENT ON VIEW store_internal.mirror_records IS 'checkpoints and past gaps of mirrors';

-- An idle mirror writes its checkpoint every 5 s.
CREATE OR REPLACE VIEW store.mirrors WITH (security_barrier) AS
SELECT encode(prefix, 'escape') AS prefix, source,
	CASE WHEN phase = 'finished' THEN phase
		WHEN CASE WHEN source_revision IS NULL OR synced_at IS NULL THEN updated_at
			ELSE synced_at END < now() - interval '15 s' THEN 'stalled'
		WHEN phase = 'following' AND gap IS NOT NULL THEN 'copying' ELSE phase END AS state,
	source_revision,
	CASE WHEN phase <> 'finished'
		THEN greatest(updated_at, now() - interval '5 s') - synced_at END AS lag,
	(SELECT count(*) FROM store_internal.mirror_records AS g
		WHERE g.prefix = m.prefix AND g.gap <> 'initial copy') AS gaps
FROM store_internal.mirror_records AS m WHERE is_checkpoint;
COMMENT ON VIEW store.mirrors IS
	'key prefixes that storectl mirror copies from etcd, kine or a Kubernetes API server';
COMMENT ON COLUMN store.mirrors.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirrors.source IS 'endpoint with which the mirror was started';
COMMENT ON COLUMN store.mirrors.state IS 'copying, following, stalled, cutover or finished';
COMMENT ON COLUMN store.mirrors.source_revision IS
	'last applied revision or resourceVersion of the source';
COMMENT ON COLUMN store.mirrors.lag IS 'how far the copy is behind the source';
COMMENT ON COLUMN store.mirrors.gaps IS 'number of recorded gaps after the initial copy';

CREATE OR REPLACE FUNCTION store_internal.sees_prefix(prefix bytea)
RETURNS boolean
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED COST 10000
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	last bytea := prefix || decode('ffffffff', 'hex');
BEGIN
	IF NOT (has_table_privilege('store.keys', 'SELECT')
		AND has_table_privilege('store.key_events', 'SELECT')
		AND has_table_privilege('store.key_history', 'SELECT')) THEN
		RETURN false;
	END IF;
	RETURN NOT row_security_active('store.keys')
		OR EXISTS (SELECT FROM store.keys WHERE key BETWEEN prefix AND last)
		OR EXISTS (SELECT FROM store.key_history WHERE key BETWEEN prefix AND last);
END
$$;
COMMENT ON FUNCTION store_internal.sees_prefix IS
	'whether the caller can read a current or past key with a prefix';

-- During a gap, an API mirror notes which kinds are behind; see storectl/mirror/api_gaps.py.
-- The note without a reason tells until when all other kinds were current.
CREATE OR REPLACE VIEW store.mirror_gaps WITH (security_barrier) AS
WITH parts AS MATERIALIZED (
	SELECT prefix, mod_revision, nullif(part[2], '') AS kind,
		CASE WHEN part[2] <> '' THEN part[1] END AS api_group, nullif(part[3], '') AS reason,
		part[4]::bigint AS first, CASE WHEN part[6] IS NOT NULL THEN mod_revision END AS following,
		to_timestamp(part[5]::float8) AS since, to_timestamp(part[6]::float8) AS until
	FROM store_internal.mirror_records WHERE part IS NOT NULL)
SELECT encode(prefix, 'escape') AS prefix, coalesce(gap, 'stalled') AS reason,
	CASE WHEN gap IS NULL THEN synced_at ELSE gap_since END AS since,
	CASE WHEN NOT is_checkpoint THEN updated_at END AS until,
	int8range(least(CASE WHEN gap IS NOT NULL OR gap_revision > 0 THEN gap_revision END,
			mod_revision),
		CASE WHEN NOT is_checkpoint THEN mod_revision END) AS revisions,
	CASE WHEN has_parts OR is_checkpoint
		AND EXISTS (SELECT FROM parts AS p WHERE p.prefix = g.prefix AND p.reason IS NULL)
	THEN (SELECT coalesce(jsonb_agg(to_jsonb(p) - '{prefix,mod_revision}'::text[]
			|| jsonb_build_object('reason', coalesce(p.reason, 'stalled'))
			ORDER BY first, kind), '[]')
		FROM parts AS p
		WHERE p.prefix = g.prefix AND (p.reason IS NOT NULL OR p.since < now() - interval '15 s')
			AND CASE WHEN following IS NULL THEN is_checkpoint
				ELSE following > gap_revision AND (is_checkpoint OR following <= g.mod_revision)
			END)
	END AS parts
FROM store_internal.mirror_records AS g
WHERE (gap IS NOT NULL OR phase <> 'finished' AND synced_at < now() - interval '15 s')
	AND store_internal.sees_prefix(prefix);
COMMENT ON VIEW store.mirror_gaps IS 'periods in which the history of a mirror is unreliable';
COMMENT ON COLUMN store.mirror_gaps.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirror_gaps.reason IS
	'cause of the gap, such as initial copy, relist or stalled';
COMMENT ON COLUMN store.mirror_gaps.since IS 'start of the gap; null for the initial copy';
COMMENT ON COLUMN store.mirror_gaps.until IS 'end of the gap; null while it lasts';
COMMENT ON COLUMN store.mirror_gaps.revisions IS 'affected revisions of the store';
COMMENT ON COLUMN store.mirror_gaps.parts IS
	'the kinds that an API mirror missed, and when; null if the gap concerns all keys';

-- An API mirror keeps each kind's position under its checkpoint, a zero byte and "kinds/".
CREATE OR REPLACE VIEW store.mirror_kinds WITH (security_barrier) AS
SELECT DISTINCT encode(prefix, 'escape') AS prefix, field[1] AS api_group, field[2] AS kind
FROM (SELECT substring(key FROM 14 FOR position('\x00' IN key) - 14) AS prefix,
		regexp_match(encode(substring(value FOR 1024), 'escape'),
			'^\[\["([^"]*)", "[^"]*", "([^"]*)"') AS field
	FROM store.keys WHERE key > 'store/mirror:' AND key < 'store/mirror;'
		AND position('\000kinds/' IN key) > 0 OFFSET 0) AS k
WHERE field IS NOT NULL AND store_internal.sees_prefix(prefix);
COMMENT ON VIEW store.mirror_kinds IS 'the kinds that each mirror of an API server copies';
COMMENT ON COLUMN store.mirror_kinds.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirror_kinds.api_group IS 'API group; empty for the core group';
COMMENT ON COLUMN store.mirror_kinds.kind IS 'kind, whether or not it has objects';

-- A warning and not an error, because the query may concern only other origins.
CREATE OR REPLACE FUNCTION store_internal.check_mirror_gaps(since bigint, until bigint, origin text)
RETURNS boolean
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
	gap record;
	path text := encode(convert_to(origin || '/', 'UTF8'), 'escape');
BEGIN
	FOR gap IN SELECT DISTINCT ON (prefix) prefix, reason, g.since, g.until,
			count(*) OVER (PARTITION BY prefix) AS total
		FROM store.mirror_gaps AS g
		WHERE revisions && int8range(least($1, $2), $2, '[]')
			AND (path IS NULL OR starts_with(path, prefix) OR starts_with(prefix, path)
				OR starts_with(split_part(path, ':', 1) || '/', prefix))	-- a workspace of kcp
		ORDER BY prefix, revisions DESC
	LOOP
		RAISE WARNING 'history of mirror "%" has a gap', gap.prefix USING
			DETAIL = format('Changes from %s to %s can be missing or misdated (%s).%s',
				coalesce(gap.since::text, 'the beginning'), coalesce(gap.until::text, 'now'),
				gap.reason, ' This is the last of ' || nullif(gap.total, 1) || ' such gaps.'),
			HINT = 'See store.mirror_gaps.';
	END LOOP;
	RETURN true;
END
$$;
COMMENT ON FUNCTION store_internal.check_mirror_gaps IS
	'warn if a range of revisions overlaps a gap of a mirror, and return true';
