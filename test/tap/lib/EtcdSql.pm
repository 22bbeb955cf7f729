
=pod

=head1 NAME

EtcdSql - SQL helpers that build etcd requests, for tests that need many or ordered requests

=head1 DESCRIPTION

EtcdSql::install(nodes) creates pb(field, value), which encodes a protobuf field, and
etcd(method, requests), which sends one batch and returns the number of successful requests.

=cut

package EtcdSql;

use strict;
use warnings;

my $FUNCTIONS = <<'SQL';
CREATE FUNCTION varint(n bigint) RETURNS bytea LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	RETURN CASE WHEN n < 128 THEN set_byte(' ', 0, n::int)
		ELSE set_byte(' ', 0, (n % 128 + 128)::int) || varint(n / 128) END;
END $$;
CREATE FUNCTION pb(field int, value bigint) RETURNS bytea
	RETURN varint(field * 8) || varint(value);
CREATE FUNCTION pb(field int, value text) RETURNS bytea
	RETURN varint(field * 8 + 2) || varint(length(value::bytea)) || value::bytea;
CREATE FUNCTION etcd(method text, requests bytea[]) RETURNS bigint
	RETURN (SELECT count(*) FROM store_internal.etcd_calls(
		array_fill(method, ARRAY[cardinality(requests)]), requests,
		array_fill(NULL::text, ARRAY[cardinality(requests)])) AS answer
		WHERE get_byte(answer, 0) = 0);
SQL

sub install
{
	my (@nodes) = @_;

	$_->safe_psql('postgres', $FUNCTIONS) for @nodes;
	return;
}

1;
