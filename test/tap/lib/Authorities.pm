
=pod

=head1 NAME

Authorities - make CAs with openssl, as users bring them to storectl certs

=head1 SYNOPSIS

  make_ca("$top/root");                          # writes ca.crt and ca.key there
  make_ca("$top/sub", issuer => "$top/root", key => 'rsa:2048', extensions => [...]);
  is(invalid_certificates("$top/sub"), '');

=cut

package Authorities;

use strict;
use warnings;

use Carp;
use Exporter 'import';
use File::Basename;
use File::Path qw(make_path);
use PostgreSQL::Test::Utils;
use Storectl qw(capture);

our @EXPORT_OK = qw(openssl make_ca invalid_certificates);

sub openssl
{
	my (@arguments) = @_;
	my ($status, $out, $err) = capture('openssl', @arguments);

	croak "openssl @arguments: $err" if $status ne '0';
	return $out;
}

sub make_ca
{
	my ($directory, %options) = @_;
	my $issuer = $options{issuer};
	my @key = split / /, $options{key} // 'ec -pkeyopt ec_paramgen_curve:P-256';
	my @extensions = @{ $options{extensions} // [] };

	push @extensions, 'basicConstraints=critical,CA:true' if !grep { /^basic/ } @extensions;
	make_path($directory);
	openssl(
		qw(req -x509 -config /dev/null -nodes -newkey), @key,
		'-days', $options{days} // 3650,
		'-subj', '/CN=' . ($options{name} // basename($directory)),
		'-keyout', "$directory/ca.key", '-out', "$directory/ca.crt",
		($issuer ? ('-CA', "$issuer/ca.crt", '-CAkey', "$issuer/ca.key") : ()),
		map { ('-addext', $_) } @extensions);
	append_to_file("$directory/ca.crt", slurp_file("$issuer/ca.crt")) if $issuer;
	return $directory;
}

# The certificates in the bundles that openssl refuses with a CA file, or that lack their key.
sub invalid_certificates
{
	my ($directory, $trust) = @_;
	my @certificates = glob "$directory/*/client.crt $directory/*/server.crt";
	my $is_valid = sub {
		my ($path) = @_;
		my @verify = (qw(openssl verify -no-CApath -no-CAstore -untrusted), $path, '-purpose',
			'ssl' . basename($path, '.crt'), '-CAfile', $trust // dirname($path) . '/ca.crt');

		return (capture(@verify, $path))[0] == 0
		  && openssl(qw(x509 -noout -pubkey -in), $path) eq
		  openssl(qw(pkey -pubout -in), $path =~ s/crt$/key/r);
	};

	croak "$directory has no certificates" if !@certificates;
	return join ' ', grep { !$is_valid->($_) } @certificates;
}

1;
