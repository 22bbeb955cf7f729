-- The extension's objects as text, without anything that differs between installations.
WITH members AS (
	SELECT classid, objid FROM pg_depend
	WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'
		AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'store')),
relations AS (
	SELECT c.* FROM pg_class c
	JOIN members ON classid = 'pg_class'::regclass AND objid = c.oid)
SELECT line FROM (
	SELECT 'member ' || pg_describe_object(classid, objid, 0) AS line FROM members
	UNION ALL
	SELECT format('comment %s: %s', pg_describe_object(d.classoid, d.objoid, d.objsubid),
		description)
	FROM pg_description d JOIN members ON classid = d.classoid AND objid = d.objoid
	UNION ALL
	SELECT 'function ' || pg_get_functiondef(p.oid) || ' ' || coalesce(
		(SELECT string_agg(a::text, ' ' ORDER BY a::text) FROM unnest(proacl) a), 'for all')
	FROM pg_proc p JOIN members ON classid = 'pg_proc'::regclass AND objid = p.oid
	UNION ALL
	SELECT format('relation %s: %s %s %s %s', r.oid::regclass, relkind, relpersistence,
		reloptions, coalesce(
			(SELECT string_agg(a::text, ' ' ORDER BY a::text) FROM unnest(relacl) a), 'owner'))
	FROM relations r
	UNION ALL
	SELECT format('column %s %s.%s: %s %s %s %s %s', attnum, r.oid::regclass, attname,
		format_type(atttypid, atttypmod), attnotnull, attstorage, attacl,
		pg_get_expr(adbin, adrelid))
	FROM relations r JOIN pg_attribute a ON attrelid = r.oid
	LEFT JOIN pg_attrdef ON adrelid = r.oid AND adnum = attnum
	WHERE attnum > 0 AND NOT attisdropped
	UNION ALL
	SELECT format('index %s, statistics %s', pg_get_indexdef(indexrelid),
		(SELECT string_agg(attstattarget::text, ' ') FROM pg_attribute
			WHERE attrelid = indexrelid))
	FROM relations r JOIN pg_index ON indrelid = r.oid
	UNION ALL
	SELECT 'constraint ' || pg_get_constraintdef(k.oid)
	FROM relations r JOIN pg_constraint k ON conrelid = r.oid
	UNION ALL
	SELECT 'trigger ' || pg_get_triggerdef(t.oid) || ' ' || tgenabled::text
	FROM relations r JOIN pg_trigger t ON tgrelid = r.oid
	UNION ALL
	SELECT format('view %s: %s', r.oid::regclass, pg_get_viewdef(r.oid))
	FROM relations r WHERE relkind = 'v'
	UNION ALL
	SELECT format('inherits %s from %s', inhrelid::regclass, inhparent::regclass)
	FROM relations r JOIN pg_inherits ON inhrelid = r.oid
	UNION ALL
	SELECT format('row security on %s', oid::regclass) FROM relations WHERE relrowsecurity
	UNION ALL
	SELECT format('policy %s', p) FROM pg_policies p WHERE schemaname = 'store'
	UNION ALL
	SELECT format('initial privileges %s %s', pg_describe_object(classid, objid, 0), initprivs)
	FROM pg_init_privs JOIN members ON classid = classoid AND objid = objoid
	UNION ALL
	SELECT format('schema %s %s', nspname, nspacl) FROM pg_namespace WHERE nspname ~ '^store'
	UNION ALL
	SELECT format('extension %s %s', extversion, cardinality(extconfig))
	FROM pg_extension WHERE extname = 'store'
) AS lines ORDER BY line COLLATE "C";
