-- Keys, as clients of etcd have them.  Requests are protobuf messages; these functions
-- write them, and show answers.

CREATE FUNCTION pg_temp.varint(value bigint) RETURNS bytea LANGUAGE sql AS $$
	SELECT CASE WHEN value < 128 THEN set_byte('\x00', 0, value::integer)
		ELSE set_byte('\x00', 0, (value % 128 + 128)::integer) || pg_temp.varint(value / 128) END
$$;
-- a field: a number, or text, or another message
CREATE FUNCTION pg_temp.number(field integer, value bigint) RETURNS bytea LANGUAGE sql AS $$
	SELECT pg_temp.varint(field * 8) || pg_temp.varint(value)
$$;
CREATE FUNCTION pg_temp.message(field integer, value bytea) RETURNS bytea LANGUAGE sql AS $$
	SELECT pg_temp.varint(field * 8 + 2) || pg_temp.varint(length(value)) || value
$$;
CREATE FUNCTION pg_temp.string(field integer, value text) RETURNS bytea LANGUAGE sql AS $$
	SELECT pg_temp.message(field, convert_to(value, 'UTF8'))
$$;
-- the status, with the words of an error
CREATE FUNCTION pg_temp.outcome(answer bytea) RETURNS text LANGUAGE sql AS $$
	SELECT CASE get_byte(answer, 0) WHEN 0 THEN 'ok'
		ELSE get_byte(answer, 0) || ' ' || convert_from(substr(answer, 2), 'UTF8') END
$$;
CREATE FUNCTION pg_temp.call(method text, request bytea, role text DEFAULT CURRENT_USER)
RETURNS text LANGUAGE sql AS $$
	SELECT pg_temp.outcome(store_internal.etcd_call(method, request, role))
$$;
CREATE VIEW pg_temp.shown AS
	SELECT encode(key, 'escape') AS key, encode(value, 'escape') AS value, version,
		create_revision = mod_revision AS is_new, lease <> 0 AS has_lease
	FROM store.keys ORDER BY keys.key;

-- put: a version for each change, and a new life after a deletion
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'a') || pg_temp.string(2, 'one'));
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'a') || pg_temp.string(2, 'one'));
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'b') || pg_temp.string(2, 'two'));
SELECT * FROM pg_temp.shown;
SELECT pg_temp.call('KV/DeleteRange', pg_temp.string(1, 'a'));
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'a') || pg_temp.string(2, ''));
SELECT * FROM pg_temp.shown;

-- bytes come back exactly, NUL included
SELECT pg_temp.call('KV/Put', pg_temp.message(1, '\x0063ff') || pg_temp.message(2, '\x00fe00'));
SELECT key, value FROM store.keys WHERE key < 'a';
SELECT pg_temp.call('KV/DeleteRange', pg_temp.message(1, '\x0063ff'));

-- what etcd refuses is refused in its words
SELECT pg_temp.call('KV/Put', '');
SELECT pg_temp.call('KV/Put', '\xff');
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'c') || pg_temp.number(5, 1));
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'c') || pg_temp.number(3, 77));
SELECT pg_temp.call('KV/Range', pg_temp.string(1, 'c') || pg_temp.number(4, 1000000000));
SELECT pg_temp.call('KV/Range', pg_temp.string(1, 'c') || pg_temp.number(5, 9));
SELECT pg_temp.call('KV/Compact', pg_temp.number(1, 1000000000));
SELECT pg_temp.call('KV/Nothing', '');
-- a key must fit into an index, whatever its bytes: or no member could apply it
SELECT pg_temp.call('KV/Put', pg_temp.string(1, string_agg(md5(i::text), '')))
FROM generate_series(1, 65) AS i;
SELECT pg_temp.call('KV/Put', pg_temp.string(1, string_agg(md5(i::text), '')))
FROM generate_series(1, 64) AS i;
SELECT pg_temp.call('KV/DeleteRange', pg_temp.string(1, string_agg(md5(i::text), '')))
FROM generate_series(1, 64) AS i;
-- a write whose response would exceed 32 MB is refused, and changes nothing
SELECT count(pg_temp.call('KV/Put', pg_temp.string(1, 'z' || i)
	|| pg_temp.string(2, repeat('x', 1500000)))) FROM generate_series(1, 23) AS i;
SELECT pg_temp.call('KV/DeleteRange', pg_temp.string(1, 'z') || pg_temp.string(2, '{')
	|| pg_temp.number(3, 1));
SELECT count(*) FROM store.keys WHERE key >= 'z';
SELECT pg_temp.string(1, 'z') || pg_temp.string(2, '{') AS all_z \gset
SELECT pg_temp.call('KV/Txn', pg_temp.message(2, pg_temp.message(2, pg_temp.string(1, 'z')))
	|| pg_temp.message(2, pg_temp.message(1, :'all_z'))) AS reads_stored_keys;
SELECT pg_temp.call('KV/Txn', pg_temp.message(2, pg_temp.message(2, pg_temp.string(1, 'z')
		|| pg_temp.string(2, repeat('x', 1500000))))
	|| string_agg(pg_temp.message(2, pg_temp.message(1, pg_temp.string(1, 'z'))), ''))
	AS reads_its_own_put
FROM generate_series(1, 23);
SELECT pg_temp.call('KV/Txn', string_agg(pg_temp.message(2, pg_temp.message(2,
	pg_temp.string(1, 'z' || i) || pg_temp.number(4, 1))), '')) AS puts_with_prev_kv
FROM generate_series(1, 23) AS i;
SELECT count(*), min(length(value)) FROM store.keys WHERE key >= 'z';
SELECT pg_temp.call('KV/DeleteRange', :'all_z');
SELECT count(*) FROM store.keys WHERE key >= 'z';

-- calls that come together: each with its own outcome, and its own revision
SELECT pg_temp.outcome(answer) FROM store_internal.etcd_calls(
	ARRAY['KV/Put', 'KV/Range', 'KV/Put', 'KV/Nothing', 'KV/Put', 'KV/DeleteRange'],
	ARRAY[pg_temp.string(1, 'm1'), pg_temp.string(1, 'b'), pg_temp.string(1, 'm2'), '', '\xff',
		pg_temp.string(1, 'm3')], array_fill(NULL::text, '{6}')) AS answer;
SELECT count(*), count(DISTINCT mod_revision) FROM store.keys WHERE key >= 'm' AND key < 'n';
-- also more of them than there are places for requests
SELECT count(*), count(DISTINCT answer) FROM store_internal.etcd_calls(
	(SELECT array_agg('KV/Put'::text) FROM generate_series(1, 1500)),
	(SELECT array_agg(pg_temp.string(1, 'm' || i)) FROM generate_series(1, 1500) AS i),
	array_fill(NULL::text, '{1500}')) AS answer;
SELECT count(*), count(DISTINCT mod_revision) FROM store.keys WHERE key >= 'm' AND key < 'n';
-- the count is exact (dc 0b), with or without a limit
SELECT name, substr(answer, length(answer) - 2) AS last_bytes
FROM (VALUES ('limit', pg_temp.number(3, 1)), ('count', pg_temp.number(9, 1)))
		AS ranges (name, options),
	store_internal.etcd_call('KV/Range',
		pg_temp.string(1, 'm') || pg_temp.string(2, 'n') || options) AS answer;
SELECT pg_temp.call('KV/DeleteRange', pg_temp.string(1, 'm') || pg_temp.string(2, 'n'));
-- behind a limit there is only "more" (18 01) and the count of all (20 03), alone the same
SELECT pg_temp.call('KV/Put', pg_temp.string(1, key)) FROM unnest('{m1, m2, m3}'::text[]) AS key;
SELECT name, substr(answer, length(answer) - 3) AS last_bytes
FROM (VALUES ('limit 1', pg_temp.number(3, 1)), ('limit 3', pg_temp.number(3, 3)),
	('count', pg_temp.number(9, 1)), ('limit 1, newest first', pg_temp.number(3, 1) ||
	pg_temp.number(5, 2) || pg_temp.number(6, 3))) AS ranges (name, options),
	store_internal.etcd_call('KV/Range',
		pg_temp.string(1, 'm') || pg_temp.string(2, 'n') || options) AS answer;
SELECT pg_temp.call('KV/DeleteRange', pg_temp.string(1, 'm') || pg_temp.string(2, 'n'));
-- an answer that is long comes in parts: the same bytes, and each part says how many come after it
SELECT count(pg_temp.call('KV/Put', pg_temp.string(1, 'm' || i)
	|| pg_temp.string(2, repeat(i::text, 100000 + i)))) FROM generate_series(10, 49) AS i;
CREATE TEMP VIEW parts AS
SELECT name, method, count(*) AS n_parts,
	string_agg(substr(part, CASE get_byte(part, 0) WHEN 253 THEN 6 ELSE 2 END), '' ORDER BY number)
		= substr(store_internal.etcd_call(method, request), 2) AS same,
	bool_and(get_byte(part, 0) = 0 OR ('x' || encode(substr(part, 2, 4), 'hex'))::bit(32)::integer
		= length(store_internal.etcd_call(method, request)) - 1 - until) AS said
FROM (SELECT *, sum(length(part) - CASE get_byte(part, 0) WHEN 253 THEN 5 ELSE 1 END)
		OVER (PARTITION BY name ORDER BY number) AS until
	FROM (SELECT name, method, CASE method WHEN 'KV/Txn' THEN pg_temp.message(2,
			pg_temp.message(1, request)) ELSE request END AS request
		FROM (VALUES ('all', 'KV/Range', ''::bytea), ('13', 'KV/Range', pg_temp.number(3, 13)),
			('7', 'KV/Range', pg_temp.number(3, 7)), ('40', 'KV/Range', pg_temp.number(3, 40)),
			('newest first', 'KV/Range', pg_temp.number(5, 2) || pg_temp.number(6, 3)),
			('no values', 'KV/Range', pg_temp.number(8, 1)),
			('in a transaction', 'KV/Txn', '')) AS options (name, method, options),
			LATERAL (SELECT pg_temp.string(1, 'm') || pg_temp.string(2, 'n') || options AS request)
				AS range) AS calls,
		store_internal.etcd_calls(ARRAY[method], ARRAY[request], '{NULL}')
			WITH ORDINALITY AS parts (part, number)) AS parts
GROUP BY name, method, request;
SELECT * FROM parts ORDER BY name;
-- also if the last key fills a part, if keys were changed before, and if not all parts are read
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'm5') || pg_temp.string(2, repeat('x', 1400000)));
SELECT DISTINCT same, said FROM parts;
SELECT length(store_internal.etcd_calls('{KV/Range}',
	ARRAY[pg_temp.string(1, 'm') || pg_temp.string(2, 'n')], '{NULL}')) > 1000000 AS is_part
LIMIT 2;
-- of calls that come together each begins anew
SELECT get_byte(answer, 0), count(*), max(length(answer)) > 1000000 AS is_long
FROM store_internal.etcd_calls('{KV/Range, KV/Range}', ARRAY[pg_temp.string(1, 'm')
	|| pg_temp.string(2, 'n'), pg_temp.string(1, 'x')], '{NULL, NULL}') AS answer
GROUP BY 1 ORDER BY 1;
SELECT pg_temp.call('KV/DeleteRange', pg_temp.string(1, 'm') || pg_temp.string(2, 'n'));
-- and one that fails in the database takes no other with it
BEGIN READ ONLY;
SELECT pg_temp.outcome(answer) FROM store_internal.etcd_calls('{KV/Range, KV/Put, KV/Range}',
	ARRAY[pg_temp.string(1, 'b'), pg_temp.string(1, 'b'), pg_temp.string(1, 'c')],
	'{NULL, NULL, NULL}') AS answer;
COMMIT;
SELECT count(*) FROM store_internal.etcd_calls('{}', '{}', '{}');
SELECT store_internal.etcd_calls('{KV/Range}', '{""}', '{}');
SELECT store_internal.etcd_calls('{KV/Range}', '{NULL}', '{NULL}');

-- a transaction: if a is of version 1, put both, else neither; twice the same key is too much
CREATE FUNCTION pg_temp.txn(version bigint, VARIADIC keys text[]) RETURNS text LANGUAGE sql AS $$
	SELECT pg_temp.call('KV/Txn',
		pg_temp.message(1, pg_temp.string(3, 'a') || pg_temp.number(4, version))
		|| string_agg(pg_temp.message(2, pg_temp.message(2,
			pg_temp.string(1, key) || pg_temp.string(2, 'txn'))), ''))
	FROM unnest(keys) AS key
$$;
SELECT pg_temp.txn(2, 'c', 'd');
SELECT count(*) FROM store.keys;
SELECT pg_temp.txn(1, 'c', 'd');
SELECT count(DISTINCT mod_revision), count(*) FROM store.keys WHERE value = 'txn';
SELECT pg_temp.txn(1, 'c', 'c');
-- an operation is one of four; what else there is in it does not count
SELECT pg_temp.call('KV/Txn', pg_temp.message(2, pg_temp.message(1, pg_temp.string(1, 'a'))
	|| pg_temp.number(9, 1)));
SELECT pg_temp.call('KV/Txn', pg_temp.message(2, pg_temp.number(9, 1)));

-- one that writes and reads the past: what was there before it, and at its own revision
SELECT max(revision) AS past FROM store.key_events WHERE key = 'b' \gset
SELECT encode(substr(answer, length(answer) - 25), 'escape') LIKE '%two%' AS past_value
FROM store_internal.etcd_call('KV/Txn',
	pg_temp.message(2, pg_temp.message(2, pg_temp.string(1, 'b') || pg_temp.string(2, 'new')))
	|| pg_temp.message(2, pg_temp.message(1, pg_temp.string(1, 'b')
		|| pg_temp.number(4, :past)))) AS answer;
SELECT value FROM store.keys WHERE key = 'b';

-- leases: their keys go with them, at one revision
SELECT pg_temp.call('Lease/LeaseGrant', pg_temp.number(1, 100) || pg_temp.number(2, 7));
SELECT pg_temp.call('Lease/LeaseGrant', pg_temp.number(1, 100) || pg_temp.number(2, 7));
SELECT pg_temp.call('KV/Put', pg_temp.string(1, 'l' || n) || pg_temp.number(3, 7))
FROM generate_series(1, 3) AS n;
SELECT id, ttl FROM store.leases;
SELECT * FROM pg_temp.shown;
SELECT pg_temp.call('Lease/LeaseRevoke', pg_temp.number(1, 7));
SELECT pg_temp.call('Lease/LeaseRevoke', pg_temp.number(1, 7));
SELECT count(*) FROM store.keys WHERE lease <> 0;
SELECT count(*) AS deleted, count(DISTINCT revision) AS revisions FROM store.key_events
WHERE deleted AND previous_lease = 7;

-- every change is there, in order, with what was before it
SELECT deleted, encode(substr(kv, 3, 1), 'escape') AS key, prev_kv IS NOT NULL AS had_value
FROM store_internal.etcd_changes(0) WHERE kv IS NOT NULL AND get_byte(kv, 1) = 1;
SELECT count(*) FROM store_internal.etcd_changes(0, 'a') WHERE kv IS NOT NULL;
SELECT count(*) FROM store_internal.etcd_changes(0, 'a', 'c') WHERE kv IS NOT NULL;
SELECT count(*) AS rows, max(revision) = (SELECT max(revision) FROM store.key_events) AS complete
FROM store_internal.etcd_changes((SELECT max(revision) FROM store.key_events));

-- a compaction hides what was before it from clients, and leaves it to SQL
SELECT count(*) AS before FROM store.key_events \gset
SELECT max(revision) AS newest FROM store.key_events \gset
SELECT pg_temp.call('KV/Compact', pg_temp.number(1, :newest));
SELECT pg_temp.call('KV/Compact', pg_temp.number(1, :newest));
SELECT pg_temp.call('KV/Range', pg_temp.string(1, 'a') || pg_temp.number(4, :newest - 1));
SELECT pg_temp.call('KV/Range', pg_temp.string(1, 'a') || pg_temp.number(4, :newest));
SELECT count(*) = :before AS still_there FROM store.key_events;
DO $$
BEGIN
	PERFORM * FROM store_internal.etcd_changes(0);
EXCEPTION WHEN OTHERS THEN
	RAISE NOTICE '% %', SQLSTATE, SQLERRM;
END
$$;

-- the tables are what was applied; nobody else writes them
SELECT agrees FROM store.verify();
INSERT INTO store.keys VALUES ('x', '', 1, 1, 1, 0);
CREATE ROLE regress_store_keys;
GRANT USAGE ON SCHEMA store, store_internal TO regress_store_keys;
GRANT SELECT ON store.keys TO regress_store_keys;
GRANT EXECUTE ON FUNCTION store_internal.etcd_call TO regress_store_keys;
SET ROLE regress_store_keys;
SELECT count(*) FROM store.keys;
-- not by itself, nor as another role, nor without credentials
SELECT convert_from(substr(store_internal.etcd_call('KV/Range', '\x0a0161', role), 2), 'UTF8')
FROM unnest(ARRAY[current_user, session_user, '', 'nobody of this name']) AS role;
RESET ROLE;
-- who may SET a role may act as it, and has its rights then, if it may log in
ALTER ROLE regress_store_keys LOGIN;
SELECT pg_temp.call('KV/Range', '\x0a0161', 'regress_store_keys');

-- rights on ranges: those that begin with "k", and from "m" up to "o", in two grants
CREATE FUNCTION pg_temp.may(method text, request bytea) RETURNS boolean LANGUAGE sql AS $$
	SELECT answer <> '7 etcdserver: permission denied'
	FROM pg_temp.call(method, request, 'regress_store_keys') AS answer
$$;
CREATE FUNCTION pg_temp.range(key text, range_end text DEFAULT '') RETURNS bytea
LANGUAGE sql AS $$ SELECT pg_temp.string(1, key) || pg_temp.string(2, range_end) $$;
SELECT store.grant_keys('regress_store_keys', 'read', 'k');
SELECT store.grant_keys('regress_store_keys', 'write', 'm', 'n'),
	store.grant_keys('regress_store_keys', 'write', 'n', 'o');
SELECT count(pg_temp.call('KV/Put', pg_temp.string(1, key)))
FROM unnest('{k1, l, m1, o}'::text[]) AS key;
SELECT polname ~ '^read' AS reads, pg_get_expr(polqual, polrelid) FROM pg_policy
WHERE polrelid = 'store.keys'::regclass ORDER BY 2;
SELECT key, range_end, pg_temp.may('KV/Range', pg_temp.range(key, range_end)) AS reads,
	pg_temp.may('Watch/Watch', pg_temp.range(key, range_end)) AS watches,
	pg_temp.may('KV/DeleteRange', pg_temp.range(key, range_end)) AS deletes
FROM (VALUES ('k', ''), ('k', 'l'), ('k', 'l0'), ('j', 'l'), ('l', ''), ('m', 'o'), ('m1', 'n1'),
	('m', 'o0'), ('o', '')) AS ranges (key, range_end);
SELECT
	pg_temp.may('KV/Range', pg_temp.message(1, '\x6d') || pg_temp.message(2, '\x00')) AS open_end,
	pg_temp.may('KV/Put', pg_temp.string(1, 'k')) AS puts_k,
	pg_temp.may('KV/Put', pg_temp.string(1, 'm')) AS puts_m,
	pg_temp.may('KV/Compact', pg_temp.number(1, 1)) AS compacts,
	pg_temp.may('Lease/LeaseGrant', pg_temp.number(1, 60) || pg_temp.number(2, 9)) AS grants,
	pg_temp.may('Maintenance/Status', '') AS asks;
-- of calls that come together, each by the role of its client
SELECT pg_temp.outcome(answer) FROM store_internal.etcd_calls('{KV/Put, KV/Put, KV/Put, KV/Put}',
	ARRAY[pg_temp.string(1, 'k'), pg_temp.string(1, 'm'), pg_temp.string(1, 'k'),
		pg_temp.string(1, 'k')],
	'{regress_store_keys, regress_store_keys, NULL, ""}') AS answer;
-- a transaction needs all that it could do; a lease belongs to those who may write its keys
SELECT pg_temp.may('KV/Txn', pg_temp.message(2, pg_temp.message(2, pg_temp.string(1, 'm')))
	|| pg_temp.message(3, pg_temp.message(1, pg_temp.string(1, name)))) AS may, name
FROM unnest('{k, l}'::text[]) AS name;
SELECT pg_temp.may('Lease/LeaseKeepAlive', pg_temp.number(1, 9)) AS keeps_its_own,
	pg_temp.call('KV/Put', pg_temp.string(1, 'k') || pg_temp.number(3, 9)) AS another_adds_a_key;
SELECT pg_temp.may('Lease/LeaseKeepAlive', pg_temp.number(1, 9)) AS keeps,
	pg_temp.may('Lease/LeaseRevoke', pg_temp.number(1, 9)) AS revokes,
	pg_temp.may('KV/Put', pg_temp.string(1, 'm') || pg_temp.number(3, 9)) AS adds,
	pg_temp.may('Lease/LeaseTimeToLive', pg_temp.number(1, 9) || pg_temp.number(2, 1)) AS lists;
SELECT pg_temp.call('Lease/LeaseRevoke', pg_temp.number(1, 9));
-- SQL shows the same keys, and their history
SET ROLE regress_store_keys;
SELECT convert_from(key, 'UTF8') AS key FROM store.keys ORDER BY 1;
SELECT DISTINCT convert_from(substr(key, 1, 1), 'UTF8') AS key FROM store.key_events ORDER BY 1;
SELECT count(*) > 0 AS changes
FROM store_internal.etcd_changes((SELECT max(mod_revision) - 1 FROM store.keys), 'm', 'o');
SELECT store_internal.etcd_changes(0, 'l');
RESET ROLE;
-- a policy that looks at more than the key permits no range, and a restrictive one refuses all
CREATE POLICY own ON store.keys FOR SELECT TO regress_store_keys USING (key < 'k' AND version > 0);
SELECT pg_temp.may('KV/Range', pg_temp.string(1, 'a'));
CREATE POLICY not_m ON store.keys AS RESTRICTIVE TO regress_store_keys USING (key < 'm');
SELECT pg_temp.may('KV/Range', pg_temp.string(1, 'm')) AS m,
	pg_temp.may('KV/Range', pg_temp.string(1, 'k')) AS k;
SELECT store.revoke_keys('regress_store_keys', 'read', 'k');
SELECT pg_temp.may('KV/Range', pg_temp.string(1, 'k'));
SELECT store.revoke_keys('regress_store_keys', 'read', 'k');
SELECT store.grant_keys('regress_store_keys', 'all');
-- who may read tables past all policies may not write for that
DROP OWNED BY regress_store_keys;
ALTER ROLE regress_store_keys BYPASSRLS;
GRANT pg_read_all_data TO regress_store_keys;
SELECT pg_temp.may('KV/Range', pg_temp.range('a', 'z')) AS reads,
	pg_temp.may('KV/Put', pg_temp.string(1, 'm')) AS puts,
	pg_temp.may('KV/DeleteRange', pg_temp.string(1, 'm')) AS deletes,
	pg_temp.may('Lease/LeaseGrant', pg_temp.number(1, 60)) AS grants,
	pg_temp.may('KV/Compact', pg_temp.number(1, 1)) AS compacts;
SELECT store_internal.key_condition('', NULL), store_internal.key_condition('\xff', NULL),
	store_internal.key_condition('\x61ff', NULL), store_internal.key_condition('a', '\x00');
DROP OWNED BY regress_store_keys;
DROP ROLE regress_store_keys;
-- a role can have more leases than the 10,000 of release 0.1
CREATE ROLE regress_store_keys LOGIN;
SELECT store.grant_keys('regress_store_keys', 'write', 'k');
CREATE FUNCTION pg_temp.grant_leases(n integer, role text)
RETURNS TABLE (outcome text, leases bigint) LANGUAGE sql AS $$
	SELECT pg_temp.outcome(answer), count(*) FROM store_internal.etcd_calls(
		array_fill('Lease/LeaseGrant'::text, ARRAY[n]),
		array_fill(pg_temp.number(1, 1000), ARRAY[n]), array_fill(role, ARRAY[n])) AS answer
	GROUP BY 1 ORDER BY 1
$$;
SELECT * FROM pg_temp.grant_leases(10002, 'regress_store_keys');
SELECT * FROM pg_temp.grant_leases(1, CURRENT_USER);
SELECT role = CURRENT_USER AS own, count(*) FROM store.leases GROUP BY 1 ORDER BY 1;
SELECT pg_temp.outcome(answer), count(*) FROM (SELECT array_agg(pg_temp.number(1, id)) AS requests,
	array_agg('Lease/LeaseRevoke'::text) AS methods, array_agg(NULL::text) AS roles
	FROM store.leases) AS l, store_internal.etcd_calls(methods, requests, roles) AS answer
GROUP BY 1;
DROP OWNED BY regress_store_keys;
DROP ROLE regress_store_keys;
-- the apply worker looks at no more keys for a write than it has time for
SELECT count(pg_temp.call('KV/Txn', (SELECT string_agg(pg_temp.message(2, pg_temp.message(2,
	pg_temp.string(1, 'w' || i * 100 + j))), '') FROM generate_series(1, 100) AS j)))
FROM generate_series(1, 11) AS i;
SELECT n, (SELECT pg_temp.call('KV/Txn', string_agg(pg_temp.message(1, pg_temp.string(3, 'w')
	|| pg_temp.string(64, 'x') || pg_temp.number(4, 1)), '')
	|| pg_temp.message(2, pg_temp.message(2, pg_temp.string(1, 'w')))) FROM generate_series(1, n))
FROM unnest('{128, 2}'::integer[]) AS n;
SELECT max(mod_revision) - 1 AS past FROM store.keys \gset
SELECT n, (SELECT pg_temp.call('KV/Txn', string_agg(pg_temp.message(2, pg_temp.message(1,
	pg_temp.string(1, 'w') || pg_temp.number(4, :past))), '')
	|| pg_temp.message(2, pg_temp.message(2, pg_temp.string(1, 'w')))) FROM generate_series(1, n))
FROM unnest('{33, 2}'::integer[]) AS n;
SELECT pg_temp.call('KV/DeleteRange', pg_temp.string(1, 'w') || pg_temp.string(2, 'x'));

-- a revoke deletes all keys at one revision before it responds, however large they are
SELECT pg_temp.call('Lease/LeaseGrant', pg_temp.number(1, 1000) || pg_temp.number(2, 7));
SELECT count(pg_temp.call('KV/Put', pg_temp.string(1, 'w' || i) || pg_temp.number(3, 7)
	|| pg_temp.string(2, repeat('x', 1500000)))) FROM generate_series(11, 33) AS i;
SELECT pg_temp.call('Lease/LeaseRevoke', pg_temp.number(1, 7)),
	pg_temp.call('KV/Put', pg_temp.string(1, 'w') || pg_temp.number(3, 7)) AS uses_it;
SELECT count(*), count(DISTINCT revision) AS revisions FROM store.key_events
WHERE key >= 'w' AND previous_lease = 7;
SELECT count(*) FROM store.keys WHERE key >= 'w' AND key < 'x';

SELECT pg_temp.call('KV/DeleteRange', pg_temp.message(1, '\x00') || pg_temp.message(2, '\x00'));
SELECT count(*) FROM store.keys;
