# Which sessions can get an etcd token, and which client certificates count.

use strict;
use warnings;

use EtcdCluster qw(b64);
use EtcdSql;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
my $DENIED = 'etcdserver: permission denied';

sub put
{
	my (%options) = @_;

	return $cluster->request($node, 'kv/put', { key => b64('k') }, %options)->{message} // 'OK';
}

# 'OK' if a session of this role gets a token for "app", else the error.
sub ask_for_token
{
	my ($role, $password, $setup) = @_;

	$setup //= '';
	return $node->safe_psql('postgres', <<"SQL", extra_params => [ -U => $role ]);
$setup;
SELECT CASE get_byte(answer, 0) WHEN 0 THEN 'OK' ELSE encode(substr(answer, 2), 'escape') END
FROM store_internal.etcd_calls('{Auth/Authenticate}', ARRAY[pb(1, 'app') || pb(2, '$password')],
	'{NULL}') AS answer
SQL
}

EtcdSql::install($node);
$node->safe_psql('postgres', <<'SQL');
CREATE ROLE person LOGIN IN ROLE app;
CREATE ROLE deputy LOGIN IN ROLE endpoint;
CREATE ROLE other_endpoint LOGIN BYPASSRLS IN ROLE app;
SQL
is(ask_for_token('person', ''), $DENIED, 'a member of a role gets no token for it');
is(ask_for_token('person', '', 'SET ROLE app'), $DENIED, 'nor after SET ROLE');
is(ask_for_token('person', 'secret'), $DENIED, 'and cannot test passwords');
is(ask_for_token('deputy', '', 'SET ROLE endpoint'), $DENIED, 'nor a member of store.etcd_role');
is(ask_for_token('other_endpoint', $_), $DENIED, "BYPASSRLS is not enough with the password '$_'")
  for '', 'wrong';
is(ask_for_token('other_endpoint', 'secret'), 'OK', 'a store-etcd of that role has the right one');
is(ask_for_token('endpoint', ''), 'OK', 'store.etcd_role needs none, as after a login by LDAP');

my $login = $cluster->request($node, 'auth/authenticate', { name => 'app', password => 'secret' });
is(put(as => '', token => $login->{token}), 'OK', 'a login at a least-privilege endpoint works');

# Common names.
$cluster->certify('last', common_name => 'Users/CN=app');
$cluster->certify('first', common_name => 'app/CN=Users');
is(put(as => 'last'), 'OK', 'the last common name is the identity');
is(put(as => 'first'), $DENIED, 'an earlier one is not');

# Write ISSUER.crl, which revokes one certificate.
sub revoke
{
	my ($issuer, $name, @validity) = @_;
	my $index = $cluster->file("$issuer.index");
	my @ca = (
		qw(openssl ca -name ca -md sha256 -config), "$index.conf",
		-cert => $cluster->file("$issuer.crt"),
		-keyfile => $cluster->file("$issuer.key"));

	append_to_file($index, '');
	append_to_file("$index.conf", "[ca]\ndatabase = $index\n");
	system_or_bail(@ca, -revoke => $cluster->file("$name.crt"));
	system_or_bail(@ca, '-gencrl', @validity, -out => $cluster->file("$issuer.crl"));
	return;
}

# One CA has a current CRL, one an expired one, and one none.  "middle" is revoked by its root.
$cluster->certify($_, issuer => '', is_ca => 1) for qw(expired unlisted root);
$cluster->certify('middle', issuer => 'root', is_ca => 1);
$cluster->certify("${_}_kept", issuer => $_, common_name => 'app')
  for qw(ca expired unlisted middle);
$cluster->certify("${_}_stolen", issuer => $_, common_name => 'app') for qw(ca expired);
revoke('ca', 'ca_stolen', qw(-crldays 2));
revoke('root', 'middle', qw(-crldays 2));
revoke('expired', 'expired_stolen',
	qw(-crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z));

my $bundle = $cluster->file('bundle');
my $offset = -s $node->logfile;
append_to_file($bundle, slurp_file($cluster->file($_)))
  for qw(ca.crt expired.crt unlisted.crt root.crt middle.crt ca.crl expired.crl root.crl);
$cluster->configure($node, "store.etcd_client_ca = '$bundle'");
$node->wait_for_log(qr/store-etcd:[ ]configuration[ ]reloaded/x, $offset);

is(put(as => $_), 'OK', "$_ is accepted") for qw(ca_kept expired_kept unlisted_kept);
is(put(as => $_), 'no response', "$_ is refused") for qw(ca_stolen expired_stolen middle_kept);

$cluster->has_no_crashes('no server crashed');
done_testing();
