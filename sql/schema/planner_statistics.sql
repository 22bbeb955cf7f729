-- Initial statistics, and sample sizes.

-- Without statistics the planner takes every kind and namespace for rare, and reads all
-- objects of one where the index of labels would find a few.  ANALYZE comes a minute later,
-- or much.  So both tables begin with statistics of rows that are not there any more: few
-- kinds and namespaces, in equal parts, and many labels.  (With a target of 1 they do not
-- name the kinds, so that any other seems as frequent.)
DO $$
DECLARE
	key_columns text[] := '{api_group, version, kind, namespace}';
	target integer;
	part text;
BEGIN
	FOREACH target IN ARRAY '{1, -1}'::integer[] LOOP
		FOREACH part IN ARRAY key_columns LOOP
			EXECUTE format('ALTER TABLE store.resources ALTER %I SET STATISTICS %s', part, target);
			EXECUTE format('ALTER TABLE store.keys ALTER %I SET STATISTICS %s',
				replace(part, 'version', 'kind_version'), target);
		END LOOP;
		CONTINUE WHEN target < 0;
		INSERT INTO store.resources
			SELECT k % 3, k % 3, k % 3, k % 3, k, '{}', gen_random_uuid(), k, k, k,
				jsonb_build_object('name', k)
			FROM generate_series(1, 300) AS k;
		INSERT INTO store.keys
			SELECT k::text::bytea, '', k, k, k, 0, '', k % 3, k % 3, k % 3, k % 3, k,
				gen_random_uuid(), k, jsonb_build_object('name', k)
			FROM generate_series(1, 300) AS k;
		ANALYZE store.resources, store.keys;
		TRUNCATE store.resources, store.keys;
	END LOOP;
END
$$;

-- Autovacuum analyzes a segment again and again while it is being filled, on all members at
-- once.  A sample of 3,000 rows tells enough for that, and takes a tenth of the time.
DO $$
DECLARE
	segment record;
BEGIN
	FOR segment IN
		SELECT attrelid::pg_catalog.regclass AS name, pg_catalog.string_agg(
			pg_catalog.format('ALTER %I SET STATISTICS 10', attname), ', ') AS changes
		FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_inherits ON inhrelid = attrelid
		WHERE inhparent IN ('store.events'::pg_catalog.regclass,
			'store.key_events'::pg_catalog.regclass) AND attnum > 0
		GROUP BY attrelid
	LOOP
		EXECUTE pg_catalog.format('ALTER TABLE %s %s', segment.name, segment.changes);
	END LOOP;
END
$$;
