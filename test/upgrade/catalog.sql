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
		reloptions, (SELECT string_agg(a::text, ' ' ORDER BY a::text)
			FROM unnest(coalesce(relacl, acldefault('r', relowner))) a))
	FROM relations r
	UNION ALL
	SELECT format('column %s %s.%s: %s %s %s %s %s %s %s %s', attnum, r.oid::regclass, attname,
		format_type(atttypid, atttypmod), attcollation::regcollation, attnotnull, attstorage,
		attcompression, attstattarget, attacl,
		pg_get_expr(adbin, adrelid))
	FROM relations r JOIN pg_attribute a ON attrelid = r.oid
	LEFT JOIN pg_attrdef ON adrelid = r.oid AND adnum = attnum
	WHERE attnum > 0 AND NOT attisdropped
	UNION ALL
	SELECT format('TOAST table of %s: %s', r.oid::regclass, t.reloptions)
	FROM relations r JOIN pg_class t ON t.oid = r.reltoastrelid
	UNION ALL
	SELECT format('type %s: %s %s %s', t.oid::regtype, typbasetype::regtype,
		typcollation::regcollation, typacl)
	FROM pg_type t JOIN members ON classid = 'pg_type'::regclass AND objid = t.oid
	WHERE typelem = 0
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
	-- The owner's privileges alone are the default for these.
	WHERE classid NOT IN ('pg_class'::regclass, 'pg_namespace'::regclass)
		OR cardinality(initprivs) > 1
	UNION ALL
	SELECT format('schema %s %s', nspname, coalesce(nspacl, acldefault('n', nspowner)))
	FROM pg_namespace WHERE nspname ~ '^store'
	UNION ALL
	SELECT format('extension %s %s %s', extversion, extconfig::regclass[], extcondition)
	FROM pg_extension WHERE extname = 'store'
) AS lines ORDER BY line COLLATE "C";
