# SQL helpers that write objects to keys as an API server would: object(kind, namespace, name,
# fields, metadata) builds one, put(key, value) stores it, and del(key) deletes it.

package KeyObjects;

use strict;
use warnings;

use EtcdSql;

my $FUNCTIONS = <<'SQL';
CREATE FUNCTION object(kind text, namespace text, name text, fields jsonb = '{}',
	metadata jsonb = '{}') RETURNS jsonb
	RETURN fields || jsonb_build_object('apiVersion', 'v1', 'kind', kind, 'metadata',
		jsonb_strip_nulls(jsonb_build_object('namespace', namespace, 'name', name)) || metadata);
CREATE FUNCTION put(key text, value text) RETURNS bigint
	RETURN 1 / etcd('KV/Put', ARRAY[pb(1, key) || varint(18) || varint(octet_length(value))
		|| convert_to(value, 'UTF8')]);
CREATE FUNCTION put(key text, value jsonb) RETURNS bigint RETURN put(key, value::text);
CREATE FUNCTION del(key text) RETURNS bigint RETURN etcd('KV/DeleteRange', ARRAY[pb(1, key)]);
SQL

sub install
{
	my ($node) = @_;

	EtcdSql::install($node);
	$node->safe_psql('postgres', $FUNCTIONS);
	return;
}

1;
