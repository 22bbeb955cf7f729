# store.export_access() copies a role's own settings exactly, and runs none of their text.

use strict;
use warnings;

use RoleSettings;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => 'fsync = off');

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sub export
{
	my ($column) = @_;

	return sql("SELECT $column || ';' FROM store.export_access() WHERE kind = 'setting'");
}

sql('CREATE EXTENSION store');
RoleSettings::create($node);
sql(<<'SQL');
CREATE SCHEMA traps;
CREATE FUNCTION traps.quote_ident(name) RETURNS text RETURN 1 / 0;
CREATE FUNCTION traps.concat(text, text, text, text) RETURNS text RETURN 1 / 0;
CREATE FUNCTION traps.set_config(text, text, boolean) RETURNS text RETURN 1 / 0;
SQL
sql('ALTER ROLE plain SET ' . join('.', ('a' x 40) x 2) . ' = 1');
my $original = RoleSettings::all($node);
my ($statements, $undo) = map { export($_) } qw(statement undo);
my $escapes = $node->pg_version < 19 ? 'SET standard_conforming_strings = off;' : '';

for my $session ('', "SET search_path = traps, pg_catalog; $escapes")
{
	sql("$session $undo");
	is(sql('SELECT count(*) FROM pg_db_role_setting'), 0, 'undo resets all settings');
	is( sql("$session BEGIN; $statements SHOW search_path; COMMIT"),
		sql("$session SHOW search_path"), 'the session keeps its own search path');
	is(RoleSettings::all($node), $original, 'the copy equals the original');
}

sql(RoleSettings::from_current('pasted', 'temp_tablespaces', 'PG_default ,""'));
sql(export('statement'));
like(RoleSettings::all($node), qr/temp_tablespaces=pg_default, \\"\\""/,
	'a list of tablespaces keeps its meaning');

# This value is valid only in a transaction that has it already.
sql(q{BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL ROLE pasted;
	ALTER ROLE pasted SET transaction_isolation = serializable; COMMIT});
my ($status, undef, $warning) = $node->psql('postgres', export('statement'));
like("$status $warning",
	qr/^0 .*WARNING:  could not copy setting "transaction_isolation" of role "pasted"/s,
	'a role cannot make the copy fail');

done_testing();
