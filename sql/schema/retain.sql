-- Sets and removes the rules that retention.sql shows.

CREATE OR REPLACE FUNCTION store.retain
(
	kind text,
	duration interval,
	max_size text DEFAULT NULL,
	origin text DEFAULT NULL,
	except_kinds text[] DEFAULT NULL
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	seconds numeric := ceil(extract(epoch FROM duration));
	bytes bigint := pg_size_bytes(max_size);
	kinds text[] := ARRAY(SELECT DISTINCT k COLLATE "C" FROM unnest(except_kinds) AS k ORDER BY 1);
	is_scoped boolean := kind IS NULL OR origin IS NOT NULL;
	rule text := CASE WHEN NOT is_scoped THEN kind ELSE 'scope:' || left(encode(
		sha256(convert_to(jsonb_build_array(kind, origin)::text, 'UTF8')), 'hex'), 32) END;
	named text;
BEGIN
	IF num_nonnulls(kind, origin, except_kinds) = 0 THEN
		RAISE 'one of the arguments "kind", "origin" and "except_kinds" is required'
			USING ERRCODE = 'null_value_not_allowed',
			HINT = 'For all kinds, also pass "origin", or "except_kinds", which may be empty.';
	ELSIF kind IS NOT NULL AND except_kinds IS NOT NULL THEN
		RAISE 'cannot specify both "kind" and "except_kinds"'
			USING ERRCODE = 'invalid_parameter_value';
	ELSIF duration IS NULL THEN
		PERFORM store.delete('HistoryRetention', rule, api_version => 'schema.store/v1');
		RETURN;
	ELSIF seconds NOT BETWEEN 1 AND 36500 * 86400.0 THEN
		RAISE 'argument "duration" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1 second to 36500 days.', HINT = 'Null removes the rule.';
	ELSIF bytes NOT BETWEEN 1024 AND pg_size_bytes('1PB') THEN
		RAISE 'argument "max_size" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1kB to 1PB.';
	ELSIF origin !~ '^(sql|/.*[^/])$'
		AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.origin = retain.origin)
	THEN
		RAISE 'invalid origin "%"', origin USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Spell the origin as store.objects does, like /registry or sql.';
	END IF;
	FOREACH named IN ARRAY CASE WHEN kind IS NULL THEN kinds ELSE ARRAY[kind] END LOOP
		IF (named ~ '^[A-Z][A-Za-z0-9]*$') IS NOT TRUE
			AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.kind = named)
		THEN
			RAISE 'invalid kind "%"', named USING ERRCODE = 'invalid_parameter_value',
				HINT = 'Spell the kind as store.objects does, like ConfigMap.';
		END IF;
	END LOOP;
	-- A default below the current limit would delete history.
	bytes := coalesce(bytes, (store.get('HistoryRetention', rule, api_version => 'schema.store/v1')
		#>> '{spec,maxBytes}')::bigint, pg_size_bytes('1GB'));
	PERFORM store.put(jsonb_build_object('apiVersion', 'schema.store/v1',
		'kind', 'HistoryRetention', 'metadata', jsonb_build_object('name', rule),
		'spec', jsonb_strip_nulls(jsonb_build_object('seconds', seconds, 'maxBytes', bytes,
			'scope', CASE WHEN is_scoped THEN jsonb_build_object('kind', kind, 'origin', origin,
				'exceptKinds', nullif(kinds, '{}')) END))));
END
$$;
COMMENT ON FUNCTION store.retain IS
	'keep the history of one or all kinds for a duration, up to a size for each origin;'
	' a null duration removes the rule';
