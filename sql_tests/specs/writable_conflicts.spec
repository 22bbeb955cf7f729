# Concurrent transactions on store.writable_resources.  None waits for another, and the second
# COMMIT of a conflicting pair fails without any of its writes.

setup
{
	CREATE FUNCTION account(name text) RETURNS jsonb RETURN jsonb_build_object(
		'apiVersion', 'v1', 'kind', 'Account', 'n', 10,
		'metadata', jsonb_build_object('name', name));
	CREATE FUNCTION add(account text, amount integer) RETURNS void LANGUAGE sql AS $$
		UPDATE store.writable_resources
		SET object = jsonb_set(object, ARRAY['n'], to_jsonb((object -> 'n')::integer + amount))
		WHERE kind = 'Account' AND name = account $$;
	CREATE VIEW accounts AS SELECT string_agg(name || '=' || (object ->> 'n'), ' ' ORDER BY name)
		AS accounts FROM store.writable_resources WHERE kind = 'Account';
	INSERT INTO store.writable_resources (object) VALUES (account('a')), (account('b'));
}

teardown
{
	DELETE FROM store.writable_resources WHERE kind = 'Account';
	DROP VIEW accounts;
	DROP FUNCTION account, add;
}

session one
setup			{ BEGIN; }
step repeatable	{ SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; }
step read1		{ TABLE accounts; }
step transfer1	{ DO $$ BEGIN PERFORM add('b', 1), add('a', -1); END $$; }
step check1		{ DO $$ BEGIN PERFORM add('b', 1), add('a', 0); END $$; }
step delete1	{ DELETE FROM store.writable_resources WHERE kind = 'Account'; }
step insert1	{ INSERT INTO store.writable_resources (object) VALUES (account('c')); }
step savepoint	{ SAVEPOINT s; }
step undo		{ ROLLBACK TO s; }
step commit1	{ COMMIT; }

session two
step read2		{ TABLE accounts; }
step add2		{ DO $$ BEGIN PERFORM add('a', 5); END $$; }
step delete2	{ DELETE FROM store.writable_resources WHERE kind = 'Account' AND name = 'a'; }
step recreate2	{ INSERT INTO store.writable_resources (object) VALUES (account('a')); }
step insert2	{ INSERT INTO store.writable_resources (object) VALUES (account('c')); }

# No dirty read
permutation transfer1 read2 commit1 read2

# No lost update
permutation transfer1 add2 commit1 read2
permutation repeatable read1 add2 transfer1 commit1 read2
permutation read1 add2 transfer1 commit1 read2

# Deletions conflict too.
permutation transfer1 delete2 commit1 read2
permutation delete1 add2 commit1 read2
permutation delete1 delete2 commit1 read2
permutation transfer1 delete2 recreate2 read1 commit1 read2
permutation transfer1 insert1 insert2 commit1 read2

# An update that changes nothing is a condition.  One that was rolled back is not.
permutation check1 add2 commit1 read2
permutation insert1 savepoint transfer1 add2 undo commit1 read2
