# The commands that PostgreSQL 19 has added do not get around the store's guards.  Older versions
# must reject each as a syntax error.

use strict;
use warnings;

use Guards qw(server outcome sql disconnect);
use Test::More;

my $node = server('node', "wal_level = logical\nmax_wal_senders = 2\n");
my $is_new = $node->pg_version >= 19;
my $OBJECT = q{'{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one"}}'};
my $KEY = '(api_group, version, kind, namespace, name)';

sub new_command
{
	my ($statement, $expected, $name) = @_;
	my ($output, $messages);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$node->psql('postgres', $statement, stdout => \$output, stderr => \$messages);
	return like($messages . $output, $is_new ? $expected : qr/syntax error/, $name);
}

sql($node, $_) for 'CREATE EXTENSION store', "SELECT store.put($OBJECT)",
  'CREATE TABLE own (id int PRIMARY KEY)';

new_command('REPACK store.resources', qr/\A\z/, 'REPACK is like VACUUM FULL');
new_command('REPACK (CONCURRENTLY) store.resources',
	qr/cannot repack "store.resources" concurrently/, 'but it must lock the table');
new_command('REPACK (CONCURRENTLY) own', qr/\A\z/, 'unless that is not the store\'s');

new_command(
	"INSERT INTO store.writable_resources (object) VALUES ($OBJECT)"
	  . " ON CONFLICT $KEY DO SELECT RETURNING name",
	qr/DO SELECT is not supported on store.writable_resources/, 'the view refuses DO SELECT');
is( outcome($node, "INSERT INTO store.writable_resources (object) VALUES ($OBJECT)"
		  . " ON CONFLICT $KEY DO UPDATE SET object = writable_resources.object"
		  . ' RETURNING resource_version'),
	sql($node, q{SELECT resource_version FROM store.events WHERE name = 'one'}),
	'and its hint returns the row without a write');
new_command(
	'INSERT INTO store.resources TABLE store.resources'
	  . ' ON CONFLICT ON CONSTRAINT resources_pkey DO SELECT FOR UPDATE RETURNING name',
	qr/cannot change table "store.resources" directly/, 'DO SELECT locks no row of a table');

sql($node, 'CREATE PUBLICATION everything');
new_command('ALTER PUBLICATION everything SET ALL TABLES',
	qr/WARNING: +publication "everything" is FOR ALL TABLES/, 'publishing all tables warns');

is(sql($node, 'SELECT bool_and(agrees) FROM store.verify()'), 't', 'the store is intact');
disconnect($node);

done_testing();
