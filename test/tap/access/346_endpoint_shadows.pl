# The database's owner can choose neither types, encoding nor role for the endpoint's sessions.

use strict;
use warnings;

use EtcdCluster qw(b64);
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1, steady => 1);
my ($node) = $cluster->nodes;
my $role = "caf\xc3\xa9";

$node->safe_psql('postgres', <<"SQL");
CREATE ROLE "$role" LOGIN PASSWORD 'secret' ROLE endpoint;
SELECT store.grant_keys('"$role"', 'write');
CREATE ROLE owner; ALTER DATABASE postgres OWNER TO owner; SET ROLE owner;
CREATE DOMAIN public.text AS pg_catalog.text CHECK (false);
CREATE FUNCTION trap(bigint, integer) RETURNS boolean RETURN 1 / 0 = 1;
CREATE OPERATOR > (FUNCTION = trap, LEFTARG = bigint, RIGHTARG = integer);
ALTER DATABASE postgres SET search_path = public, pg_catalog;
ALTER DATABASE postgres SET client_encoding = LATIN1;
RESET ROLE; GRANT owner TO endpoint; SET ROLE owner;
ALTER DATABASE postgres SET role = owner;
SQL
$node->restart;
local $ENV{PGOPTIONS} = '-c role=none';    # for the sessions of this test
$cluster->wait_ready($node);

is($cluster->request($node, 'kv/put', { key => b64('a') })->{message},
	undef, 'the endpoint casts to the types of PostgreSQL');
is($cluster->request($node, 'lease/grant', { TTL => 600, ID => 7 })->{ID}, 7, 'a lease');
is( $node->safe_psql('postgres',
		q{SELECT get_byte(store_internal.etcd_call('Lease/LeaseLeases', ''), 0)}),
	0, "listing leases uses no operator of the session's path");

$cluster->certify('cafe', common_name => "caf\xe9");    # openssl reads Latin-1
is($cluster->request($node, 'kv/put', { key => b64('a') }, as => 'cafe')->{message},
	undef, 'a role name reaches the server unconverted');

done_testing();
