# A snapshot file has no policies, so a restore must not return a grant that one of them limited.

use strict;
use warnings;

use Guards qw(server sql await disconnect);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $GRANTS = q{SELECT string_agg(concat_ws(':', role, access, nullif(origin, 'sql')), ' '
	ORDER BY role COLLATE "C", access COLLATE "C", origin COLLATE "C") FROM store.grants};
my ($source, $target) = map { server($_) } qw(source target);
my $n_files = 0;

# Restore a snapshot on the other server.  Return its grants, and the warnings of the save.
sub restored
{
	my $path = $target->basedir . '/' . ++$n_files;
	my (undef, $file, $warnings) =
	  $source->psql('postgres', q{SELECT encode(string_agg(p, ''), 'hex') FROM store.snapshot() p},
		on_error_die => 1);

	append_to_file($path, pack 'H*', $file);
	sql($target, 'DROP EXTENSION IF EXISTS store CASCADE; CREATE EXTENSION store');
	sql($target, "SELECT store.restore_snapshot('$path')");
	return (sql($target, $GRANTS), $warnings);
}

sub omits
{
	my ($policy, $roles, $remaining) = @_;
	my ($table, $clauses) = split /[ ]/x, $policy, 2;

	sql($source, "CREATE POLICY own ON store.$table AS RESTRICTIVE $clauses");
	my ($grants, $warnings) = restored();
	is($grants, $remaining, "the grants after a policy on $policy");
	like($warnings, qr/omits[ ]grants.*these[ ]roles:[ ]\Q$roles\E[.]/sx, 'it names the roles');
	return sql($source, "DROP POLICY own ON store.$table");
}

sql($source, 'CREATE EXTENSION store');
sql($source, $_)
  for q{SELECT store.put_role(r) FROM unnest('{app,kube}'::text[]) AS r},
  q{SELECT store.grant_access('app', a) FROM unnest('{monitor,read,write}'::text[]) AS a},
  q{SELECT store.grant_access('app', 'read', origin => '/registry')},
  q{SELECT store.grant_access('kube', 'write-keys')}, 'SELECT store.await_access()',
  'CREATE ROLE team ROLE app',
  'CREATE POLICY more ON store.resources TO app USING (true)';

is_deeply([ restored() ],
	[ 'app:monitor app:read:/registry app:read app:write kube:write-keys', '' ],
	'without a restrictive policy, the file has all grants');
omits('resources TO app USING (false)', 'app', 'app:monitor app:read:/registry kube:write-keys');
omits('events FOR SELECT TO team USING (false)', 'app',
	'app:monitor app:read:/registry kube:write-keys');
omits('resources FOR INSERT WITH CHECK (false)', 'app',
	'app:monitor app:read:/registry app:read kube:write-keys');
omits('keys TO kube USING (false)', 'kube', 'app:monitor app:read:/registry app:read app:write');
omits('key_events USING (false)', 'app, kube', 'app:monitor app:read app:write');

# The first grant of a kind makes the access worker run GRANT, which this transaction holds up.
my $holder = $source->background_psql('postgres');
$holder->query_safe('BEGIN; GRANT EXECUTE ON FUNCTION store.remove_member TO team');
sql($source, q{SELECT store.grant_access('app', 'admin')});
await($source, 'a lock that keeps a restore from truncating tables during the GRANT', q{
	SELECT count(*) > 0 FROM pg_locks JOIN pg_stat_activity USING (pid)
	WHERE (backend_type, wait_event, mode, relation) =
		('store access worker', 'transactionid', 'RowExclusiveLock', 'store.resources'::regclass)});
$holder->quit;
sql($source, 'SELECT store.await_access()');
is(sql($source, q{SELECT has_function_privilege('app', 'store.compact(bigint)', 'EXECUTE')}),
	't', 'the GRANT completes afterwards');

disconnect($source, $target);

done_testing();
