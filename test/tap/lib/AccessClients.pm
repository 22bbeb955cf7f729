# Clients of the members of InitCluster, each with a directory that has its certificate.

package AccessClients;

use strict;
use warnings;

use Exporter qw(import);
use InitCluster qw(port etcd_url);
use JSON::PP;
use MIME::Base64;
use StoreCluster;
use Storectl qw(capture);

our @EXPORT_OK = qw(curl etcd key put_key login psql_as);

my ($CURL_REFUSED, $UNAVAILABLE) = (7, 14);

sub curl
{
	my ($directory, $member, $path, @more) = @_;

	return (qw(curl --silent --show-error --no-buffer --noproxy * --cacert), "$directory/ca.crt",
		'--cert', "$directory/client.crt", '--key', "$directory/client.key", @more,
		etcd_url($member) . $path);
}

sub key { my ($text) = @_; return encode_base64($text, '') }

# Return the response to a request, as a hash.  An error has "code" and "message".  As etcd's
# clients do, repeat the request while the member is unavailable, as during an election.
sub etcd
{
	my ($directory, $member, $method, %request) = @_;
	my $response;

	StoreCluster::poll("member $member to serve", sub {
		my ($status, $out, $err) =
		  capture(curl($directory, $member, "/v3/$method", '--data', encode_json(\%request)));

		$response = $out ? decode_json($out) : { code => 'TLS', message => $err };
		return $status ne $CURL_REFUSED && ($response->{code} // 0) ne $UNAVAILABLE;
	});
	return $response;
}

# Return the status code.
sub put_key
{
	my ($directory, $member, $key, $value) = @_;

	return etcd($directory, $member, 'kv/put', key => key($key), value => key($value))->{code} // 0;
}

sub login
{
	my ($directory, $member, $role) = @_;

	return "host=127.0.0.1 port=${\port($member)} dbname=postgres user=$role sslmode=verify-full"
	  . " sslrootcert=$directory/ca.crt sslcert=$directory/client.crt sslkey=$directory/client.key";
}

# Return the output of a query, with any error.
sub psql_as
{
	my ($login, $query) = @_;
	my (undef, $out, $err) = capture(qw(psql -XAtqw), $login, '-c', $query);

	return "$out$err" =~ s/\n$//rx;
}

1;
