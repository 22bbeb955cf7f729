# Roles whose names and own settings would be SQL if they were pasted into a statement.

package RoleSettings;

use strict;
use warnings;

# Return SQL that makes the current session's text the default of a role.
sub from_current
{
	my ($role, $name, $value, $where) = @_;

	$where //= '';
	return qq{BEGIN; SET LOCAL ROLE $role; SELECT set_config('$name', \$v\$$value\$v\$, true);
		ALTER ROLE $role $where SET $name FROM CURRENT; COMMIT;};
}

# All settings are made by the roles themselves.  If one runs as SQL, it creates role "intruder".
sub create
{
	my ($node) = @_;
	my $tail = 'CREATE/**/ROLE/**/intruder';
	my $break = $node->pg_version < 19 ? "\n" : '';    # later versions refuse it in a name
	my $odd = qq{"o'dd ""%s\$\$\\$break;"};

	$node->safe_psql(
		'postgres', join "\n",
		map({ "CREATE ROLE $_; SELECT store.grant_read(\$r\$$_\$r\$);" } qw(pasted plain), $odd),
		from_current('pasted', 'search_path', "a;$tail"),
		from_current('pasted', 'local_preload_libraries', "a; $tail; --\"", 'IN DATABASE postgres'),
		from_current($odd, 'search_path', q{Traps ,"it's\\",pg_catalog,%s}, 'IN DATABASE postgres'),
		from_current($odd, 'local_preload_libraries', ''),
		<<'SQL');
SET ROLE plain;
ALTER ROLE plain SET search_path = "$user", "a;b", public;
ALTER ROLE plain SET temp_tablespaces = "no ""such"", one", pg_default, 'A';
ALTER ROLE plain SET application_name = 'it''s=100%\';
ALTER ROLE plain SET DateStyle = ISO, DMY;
ALTER ROLE plain IN DATABASE postgres SET temp_tablespaces = '';
ALTER ROLE plain IN DATABASE postgres SET search_path = '';
SQL
	return;
}

# Return all roles with their settings, read from the catalogs.
sub all
{
	my ($node) = @_;

	return $node->safe_psql('postgres', q{SET search_path = pg_catalog;
		SELECT rolname, setdatabase > 0, setconfig
		FROM pg_roles LEFT JOIN pg_db_role_setting ON setrole = oid ORDER BY 1, 2});
}

1;
