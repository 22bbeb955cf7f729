# A transaction of store.writable_resources holds 10,000 small objects.

use strict;
use warnings;

use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1);
my ($node) = $cluster->others($cluster->wait_for_leader);
my $VIEW = 'store.writable_resources';
my $REVISIONS =
  'SELECT count(*), count(DISTINCT resource_version), max(generation) FROM store.resources';

sub sql { my ($statement) = @_; return $node->safe_psql('postgres', $statement) }

my $rows = join '', map { <<"END" =~ s/\s*\n(?=.)/ /grx } 1 .. 10_000;
{"apiVersion": "v1", "kind": "Item", "spec": {"text": "${\ ('x' x 200)}"},
"metadata": {"name": "item-$_", "namespace": "shop", "labels": {"app": "shop", "n": "$_"}}}
END
sql("COPY $VIEW (object) FROM stdin;\n$rows\\.\n");
is(sql($REVISIONS), '10000|1|1', 'COPY writes them at one revision');

my $UPDATE = "UPDATE $VIEW SET object = jsonb_set(object, '{spec,n}', to_jsonb(random()));";
sql("BEGIN; $UPDATE $UPDATE COMMIT");
is(sql($REVISIONS), '10000|1|2', 'each can be updated twice');
sql(<<"SQL");
DO \$\$ BEGIN FOR i IN 1 .. 10000 LOOP
	UPDATE $VIEW SET object = object || '{"spec": {}}'
	WHERE (api_group, version, kind, namespace, name) = ('', 'v1', 'Item', 'shop', 'item-' || i);
END LOOP; END \$\$
SQL
is(sql($REVISIONS), '10000|1|3', 'or one by one');
$cluster->is_same_everywhere('all members have them');
sql("DELETE FROM $VIEW");
is(sql($REVISIONS), '0|0|', 'and deleted');

done_testing();
