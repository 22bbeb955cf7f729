# What a bad disk does to the files of a server, and how to wait for the response.

package Damage;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use PostgreSQL::Test::Utils;
use StoreCluster;

our @EXPORT_OK = qw(sql await set file_of toast_of block_of write_at zero_page flip_bit
  while_stopped fill await_check await_detached await_repair);

my $PAGE = 8192;

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub await
{
	my ($node, $query) = @_;

	return StoreCluster::poll($node->name . ": $query",
		sub { ($node->psql('postgres', $query))[1] eq 't' });
}

sub set
{
	my ($node, $name, $value) = @_;

	sql($node, "ALTER SYSTEM SET $name = '$value'");
	return await($node, "SELECT pg_reload_conf() AND current_setting('$name') = '$value'");
}

sub file_of
{
	my ($node, $relation) = @_;

	return $node->data_dir . '/' . sql($node, "SELECT pg_relation_filepath('$relation')");
}

sub toast_of
{
	my ($node, $table) = @_;

	return sql($node,
		"SELECT reltoastrelid::regclass FROM pg_class WHERE oid = '$table'::regclass");
}

sub block_of
{
	my ($node, $table, $condition) = @_;

	return sql($node, "SELECT min((ctid::text::point)[0]) FROM $table WHERE $condition");
}

sub write_at
{
	my ($path, $offset, $bytes) = @_;

	open my $file, '+<:raw', $path or croak "$path: $!";
	seek $file, $offset, 0;
	print {$file} $bytes;
	close $file or croak "$path: $!";
	return;
}

sub zero_page
{
	my ($path, $block) = @_;

	return write_at($path, $block * $PAGE, "\0" x $PAGE);
}

sub flip_bit
{
	my ($path, $block) = @_;
	my $offset = $block * $PAGE + $PAGE - 100;

	return write_at($path, $offset, chr(ord(substr slurp_file($path), $offset, 1) ^ 16));
}

# The restart stands in for the page leaving the cache.
sub while_stopped
{
	my ($node, $change) = @_;

	$node->stop;
	$change->();
	$node->start;
	return;
}

# Write the labeled ConfigMaps cm-1, ... and the keys /k/1001, ...  Every 50th needs TOAST.
sub fill
{
	my ($node, $count, $version) = @_;

	return sql($node, <<"SQL");
SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
		'metadata', jsonb_build_object('name', 'cm-' || i, 'namespace', 'default',
			'labels', jsonb_build_object('n', 'n' || i, 'v', '$version')),
		'data', jsonb_build_object('value', value)))),
	count(store.import(jsonb_build_object('key', encode(('/k/' || 1000 + i)::bytea, 'base64'),
		'value', encode(value::bytea, 'base64'))))
FROM generate_series(1, $count) AS i,
	LATERAL (SELECT '$version' || string_agg(md5(i || ' ' || n), '') AS value
		FROM generate_series(1, CASE i % 50 WHEN 0 THEN 300 ELSE 8 END) AS n) AS v
SQL
}

# Wait until a background check has passed since the server started.
sub await_check
{
	my ($node) = @_;

	return await($node, 'SELECT last_check > pg_postmaster_start_time() FROM store.integrity');
}

sub await_detached
{
	my ($node) = @_;

	return await($node, q{SELECT state = 'detached' FROM store.member_state()});
}

# Wait until the member serves after so many repairs in all.
sub await_repair
{
	my ($node, $count) = @_;

	return await($node, <<"SQL");
SELECT repairs = $count AND (SELECT bool_and(resolved_at IS NOT NULL) FROM store.damage_log)
	AND (store.health()).status = 'OK' FROM store.integrity
SQL
}

1;
