# store.health() and store.problems report what will break next: differing roles,
# grants and settings, expiring certificates, and peer credentials that no longer work.

use strict;
use warnings;

use EtcdCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(nodes => 2, steady => 1);
my ($one, $two) = $cluster->nodes;

sub sql
{
	my ($node, $sql) = @_;

	return $node->safe_psql('postgres', $sql);
}

# Compare now: store.problems has the findings of the last run.
sub findings
{
	my ($node) = @_;

	return sql($node,
		'SELECT code, message FROM store_internal.compare_members(store_internal.ask_members())');
}

is(findings($two), '', 'equal members have no findings');
$two->reload;
StoreCluster::becomes_healthy($two, 'and are healthy');

# Only one of the two older members has this role.
my $reader = q{CREATE ROLE reader; SELECT store.grant_read('reader')};
sql($one, $reader);
like(findings($two), qr/^grants_differ\|role "reader" lacks policy read_\w+ on store.resources/,
	'a grant on a minority is a finding');

my $three = $cluster->add_server('node3', steady => 1);
$cluster->start_endpoint($three);
my (undef, $notices) =
  StoreCluster::sqlstate($three, "SELECT store.join('@{[$cluster->address($one)]}')");
like($notices, qr/local grants differ/, 'join() warns');
StoreCluster::has_problem($three, 'grants_differ', 'the new member lacks a grant',
	objects => 'app', health => 'WARNING');
ok($cluster->wait_ready($three), 'which does not close its endpoint to other clients');

sql($three, q{CREATE ROLE app LOGIN PASSWORD 'secret' ROLE endpoint;
	SELECT store.grant_keys('app', 'write')});
sql($_, $reader) for $two, $three;
$three->reload;
StoreCluster::becomes_healthy($three, 'with all grants it is healthy');

sql($two, q{SELECT store.revoke_read('reader')});
like(findings($one), qr/^grants_differ.* on member "node2"/, 'the others warn of a revocation');
sql($_, q{SELECT store.grant_read('reader', kind => 'Pod')}) for $one, $two;
sql($_, q{SELECT store.grant_read('reader', kind => 'Job')}) for $two, $three;
like(findings($_), qr/for \(kind = 'Job'::text\) on member "node1"/,
	$_->name . ' names the scope of a missing grant') for $one, $two;
like(findings($two), qr/\A(?:grants_differ.*\n?){3}\z/, 'each difference is a finding');
$cluster->sql_everywhere('DROP OWNED BY reader');

sql($two, 'ALTER ROLE app PASSWORD NULL');
like(findings($one), qr/^grants_differ\|role "app" lacks a password on member "node2"/,
	'attributes');
sql($two, q{ALTER ROLE app PASSWORD 'secret'; CREATE ROLE guest IN ROLE app});
like(findings($one), qr/role "guest" lacks policy write_/, 'role memberships');
sql($two, 'DROP ROLE guest');

$cluster->sql_everywhere(q{ALTER ROLE reader PASSWORD 'secret'});
sql($two, q{SELECT store.grant_read('reader')});
like(findings($one), qr/\A(?:grants_differ.*lacks policy read_.*\n?){2}\z/,
	'a member without the grant is not said to lack the password');
sql($two, 'DROP OWNED BY reader');

sql($_, "CREATE POLICY own ON store.resources USING (name = '@{[$_->name]}')") for $cluster->nodes;
like(findings($one), qr/policy own on store.resources differs/, 'conditions of custom policies');
$cluster->sql_everywhere('DROP POLICY own ON store.resources');

$cluster->configure($two, q{store.history_retention = '2h'});
$two->reload;
StoreCluster::has_problem($two, 'setting_differs', 'settings',
	objects => 'store.history_retention', health => 'WARNING', message => qr/"7200s" on "node2"/);
like(sql($two, 'SELECT * FROM store.health()'),
	qr/^WARNING\|setting store.history_retention differs/, 'store.health() has its text');
$cluster->configure($two, q{store.history_retention = '60min'});
$two->reload;
StoreCluster::becomes_healthy($two, 'but not their spelling');

sql($three, 'ALTER ROLE peer PASSWORD $$changed$$');
$two->reload;
StoreCluster::has_problem($two, 'member_unreachable',
	'peer credentials that would fail on reconnect', members => 'node3', health => 'WARNING',
	message => qr/password/);
sql($one, q{SELECT store.remove_member('node3')});

$cluster->certify('server', days => 29);
$two->reload;
StoreCluster::has_problem($two, 'certificate_expiring', 'a certificate that expires in 29 days',
	objects => qr/server\.crt$/, health => 'WARNING');
$cluster->certify('server', days => 31);
$two->reload;
StoreCluster::becomes_healthy($two, 'but not in 31 days');

$cluster->certify('second', issuer => '', is_ca => 1, days => 1);
append_to_file($cluster->file('ca.crt'), slurp_file($cluster->file('second.crt')));
is( sql($two, q{SELECT setting FROM store.certificates
		WHERE subject = '/CN=second' AND not_after <= now() + '24 hours' ORDER BY 1}),
	"sslrootcert\nstore.etcd_client_ca", 'all certificates of a bundle are listed');
unlink $cluster->file('server.crt');
like(findings($two), qr/could not read a certificate from ".*server.crt"/, 'a missing file');

$cluster->has_no_crashes('no crashes');
done_testing();
