# store-etcd serves no client that has not proven its identity, and its sessions log no data.

use strict;
use warnings;

use EtcdCluster qw(b64);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1, conf => "fsync = off\nlog_statement = all");
my ($node) = $cluster->nodes;

# Return the value of the key, or the error.
sub get
{
	my (%options) = @_;
	my $response = $cluster->request($node, 'kv/range', { key => b64('k') }, %options);

	return $response->{message} // $response->{kvs}[0]{value};
}

sub log_in
{
	my ($password) = @_;

	return $cluster->request($node, 'auth/authenticate',
		{ name => 'app', password => $password }, as => '')->{token};
}

sub reload
{
	my (@settings) = @_;
	my $offset = -s $node->logfile;

	$cluster->configure($node, @settings);
	return $node->wait_for_log(qr/store-etcd:\ configuration\ reloaded/x, $offset);
}

$cluster->request($node, 'kv/put', { key => b64('k'), value => b64('canary') });
is(get(), b64('canary'), 'a client with a certificate reads');
my $hex = unpack 'H*', 'canary';
like(slurp_file($node->logfile), qr/execute\ .*etcd_calls/x, 'its statements are logged');
unlike(slurp_file($node->logfile), qr/canary|$hex/x, 'their parameters are not');

is($node->safe_psql('postgres', 'SHOW log_parameter_max_length',
		connstr => $node->connstr('postgres') . ' user=app application_name=store-etcd'),
	-1, 'an ordinary role cannot evade logging');

for my $prefix (qw(cert token valid))
{
	$cluster->certify($prefix, common_name => "$prefix:app");
	is(get(as => $prefix), 'no response', "a common name cannot start with $prefix:");
}

my $token = log_in('secret');
is(get(as => '', token => $token), b64('canary'), 'a client with a password reads');

my $hba = $node->data_dir . '/pg_hba.conf';
my $rules = slurp_file($hba);
unlink $hba;
append_to_file($hba, "host all app 127.0.0.1/32 trust\n$rules");
reload();
is(log_in('wrong'), undef, 'a trust rule admits no etcd client');

my $watch = $cluster->stream($node, 'watch', { create_request => { key => b64('k') } },
	as => '', token => $token);
ok($cluster->await($watch, qr/"created":true/x), 'a client without a certificate watches');

my $plain = 'http://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
reload("store.etcd_listen = '@{[ $cluster->url($node) ]}, $plain'",
	'store.etcd_client_cert_auth = on');
is(get(as => '', token => $token), 'no response', 'a required certificate is required over TLS');
like(get(as => '', token => $token, url => $plain),
	qr/certificate\ is\ required/x, 'and cannot be avoided by plaintext');
ok($cluster->await($watch, qr/server\ stopped/x), 'an open connection without one is closed');

$watch = $cluster->stream($node, 'watch', { create_request => { key => b64('k') } });
ok($cluster->await($watch, qr/"created":true/x), 'a client with a certificate watches');
$cluster->certify('successor', issuer => '', is_ca => 1);
reload("store.etcd_client_ca = '" . $cluster->file('successor.crt') . "'");
ok($cluster->await($watch, qr/server\ stopped/x), 'a connection ends when its CA is removed');

done_testing();
