# A query on store.writable_resources sees its transaction's writes, whatever it says about names.

use strict;
use warnings;

use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => 'fsync = off');

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sql(<<'SQL');
CREATE EXTENSION store;
CREATE FUNCTION pot(name text, n integer) RETURNS jsonb IMMUTABLE RETURN jsonb_build_object(
	'apiVersion', 'v1', 'kind', 'Pot', 'n', n, 'metadata', jsonb_build_object('name', name));
CREATE VIEW pots AS SELECT *, name || (object ->> 'n') AS state FROM store.writable_resources;
CREATE FUNCTION all_states() RETURNS text LANGUAGE plpgsql
	AS $$ BEGIN RETURN (SELECT string_agg(state, ' ' ORDER BY name) FROM pots); END $$;
SELECT store.put(pot(name, 1)) FROM unnest('{a, b, c}'::text[]) AS name;
SQL

sub pending
{
	my ($statements) = @_;

	return sql("BEGIN; UPDATE pots SET object = pot(name, 2); $statements; ROLLBACK") =~ s/\n/ /grx;
}

for my $case (
	[ q{name = 'b'}, 'b2' ],
	[ q{'b' = name}, 'b2' ],
	[ q{name <> 'b'}, 'a2 c2' ],
	[ q{name = 'a' OR name = 'c'}, 'a2 c2' ],
	[ q{version = 'v1'}, 'a2 b2 c2' ],
	[ q{name = lower(name)}, 'a2 b2 c2' ],
	[ q{name = (SELECT 'c')}, 'c2' ],
	[ q{name = nullif(current_user::text, current_user::text)}, '' ])
{
	my ($condition, $expected) = @$case;

	is(pending("SELECT state FROM pots WHERE $condition ORDER BY name"), $expected, $condition);
}

# Without ICU, no collation makes different names equal.
if (sql(q{SELECT 1 FROM pg_collation WHERE collname = 'und-x-icu'}))
{
	sql(q{CREATE COLLATION any_case
		(provider = icu, locale = 'und-u-ks-level2', deterministic = false)});
	is(pending(q{SELECT state FROM pots WHERE name = 'B' COLLATE any_case}),
		'b2', 'a collation that ignores case');
}

is(pending(q{SELECT state FROM pots WHERE name = 'a' UNION ALL
	SELECT state FROM pots WHERE name = 'b' ORDER BY 1}),
	'a2 b2', 'two names in one query');
is(pending(q{SELECT all_states() FROM pots WHERE name = 'a'}), 'a2 b2 c2',
	'the name does not restrict a nested query');
is(pending(q{DECLARE one CURSOR FOR SELECT state FROM pots WHERE name = 'a';
	SELECT all_states(); FETCH ALL one}),
	'a2 b2 c2 a2', 'nor a query beside an open cursor');

# The catalog lists one of these before the extension's function, and one after it.
sql('CREATE SCHEMA later');
sql(<<"SQL") for qw(public later);
CREATE FUNCTION $_.lock_row(text, text, text, text, text, bigint) RETURNS void LANGUAGE plpgsql
	AS 'BEGIN RAISE ''hijacked''; END'
SQL
is(join('', ($node->psql('postgres', <<'SQL'))[ 1, 2 ]), 'a', "a lock calls no user's function");
BEGIN; SELECT name FROM store.writable_resources WHERE name = 'a' FOR UPDATE; COMMIT
SQL

done_testing();
