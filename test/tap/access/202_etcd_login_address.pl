# Logins of roles through the etcd API, on a server that does not listen on localhost.

use strict;
use warnings;

use HTTP::Tiny;
use JSON::PP;
use PostgreSQL::Test::Cluster;
use StoreCluster;
use Test::More;

my $port = PostgreSQL::Test::Cluster::get_free_port();
my $node = StoreCluster->server('node',
	conf => "listen_addresses = '127.0.0.2'\nstore.etcd_listen = '127.0.0.1:$port'\n");

sub request
{
	my ($method, $token, %message) = @_;
	my %headers = $token ? (Authorization => $token) : ();
	my $response = HTTP::Tiny->new(no_proxy => '127.0.0.1')->post(
		"http://127.0.0.1:$port/v3/$method",
		{ content => encode_json(\%message), headers => \%headers });

	return eval { decode_json($response->{content}) } // {};
}

sub log_in
{
	my ($name) = @_;

	return request('auth/authenticate', undef, name => $name, password => 'secret')->{token};
}

unlink $node->data_dir . '/pg_hba.conf';
$node->append_conf('pg_hba.conf', <<'HBA');
host all by_tcp 127.0.0.0/8 scram-sha-256
local all by_socket scram-sha-256
local all all trust
HBA
$node->reload;
$node->safe_psql('postgres', <<'SQL');
CREATE EXTENSION store;
CREATE ROLE by_tcp SUPERUSER LOGIN PASSWORD 'secret';
CREATE ROLE by_socket LOGIN PASSWORD 'secret';
CREATE ROLE trusted LOGIN PASSWORD 'secret';
SQL
StoreCluster::poll('the endpoint', sub { request('auth/status')->{enabled} });

my $token = log_in('by_tcp');
like($token, qr/^r[0-9a-f.]+$/, 'a login on the listen address gives a token');
ok(log_in('by_socket'), 'the socket is tried if that address rejects the role');
is(log_in('trusted'), undef, 'a connection that needs no password proves nothing');
ok(request('auth/role/add', $token, name => 'r')->{header}, 'the token is accepted');

done_testing();
