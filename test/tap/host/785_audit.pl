# The store's own statements stay out of pgaudit's log, and no ordinary role can follow them.
# The test reads pgaudit's setting, so it does not need that library.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, conf => "pgaudit.log = 'all'\n");
my ($node) = $cluster->nodes;

sub audited
{
	my ($role, $application) = @_;

	return $node->safe_psql('postgres', 'SHOW pgaudit.log',
		connstr => $node->connstr('postgres') . " user=$role application_name=$application");
}

$node->safe_psql('postgres', <<'SQL');
CREATE ROLE reader LOGIN BYPASSRLS;
CREATE FUNCTION report(text) RETURNS text LANGUAGE plpgsql IMMUTABLE
AS $$ BEGIN RAISE LOG 'audit of %: %', $1, current_setting('pgaudit.log'); RETURN $1; END $$;
CREATE INDEX ON store.resources (report(name));
SQL
$node->safe_psql('postgres', 'SELECT store.put(' . StoreCluster::configmap('worker', 1) . ')');
like(slurp_file($node->logfile), qr/audit[ ]of[ ]worker:[ ]none/x, 'a worker is not audited');

is(audited(postgres => 'store-etcd'), 'none', 'nor is the etcd endpoint');
is(audited(postgres => 'psql'), 'all', 'other sessions are');
is(audited(reader => 'store-etcd'), 'all', 'the application name exempts no ordinary role');
$node->safe_psql('postgres', q{ALTER ROLE postgres SET pgaudit.log = 'read'});
is(audited(postgres => 'store-etcd'), 'read', 'ALTER ROLE audits the endpoint');

done_testing();
