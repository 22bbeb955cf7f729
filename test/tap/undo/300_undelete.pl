# storectl undelete on a follower: SQL resources, and keys that controllers compete for.

use strict;
use warnings;

use KeyObjects;
use StoreCluster;
use Storectl qw(succeeds fails);
use StorectlGuards qw(answer);
use Test::More;

my $cluster = StoreCluster->new(conf => 'store.etcd_max_txn_ops = 4');
my ($node) = $cluster->others($cluster->wait_for_leader);
my $CONTENTS = q{SELECT uid, generation, object #- '{metadata,resourceVersion}'
	FROM store.resources ORDER BY kind, namespace, name};

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sub undelete
{
	my ($role, @arguments) = @_;

	return [ qw(undelete -n shop --dsn), $node->connstr('postgres') . " user=$role", @arguments ];
}

sub collected
{
	return $node->poll_query_until('postgres',
		q{SELECT count(*) = 0 FROM store.resources WHERE kind = 'Pod'});
}

KeyObjects::install($node);
sql(<<'SQL');
CREATE ROLE oncall LOGIN;
CREATE ROLE writer LOGIN;
SELECT store.grant_admin('oncall'), store.grant_write('writer');
CREATE FUNCTION owned_by(uid uuid) RETURNS jsonb RETURN jsonb_build_object('ownerReferences',
	jsonb_build_array(
		jsonb_build_object('apiVersion', 'v1', 'kind', 'Pod', 'name', 'x', 'uid', uid)));
SELECT store.put(object('Namespace', NULL, 'shop'));
SELECT store.put(object('Secret', 'shop', 'db', '{"data": {"a": "Yg=="}}'));
SELECT store.put(object('Pod', 'shop', 'c', jsonb_build_object('spec', i)))
FROM generate_series(1, 2) AS i;
SELECT store.put(object('Pod', 'shop', 'b', '{}', owned_by(uid))) FROM store.resources
WHERE name = 'c';
SELECT store.put(object('Pod', 'shop', 'a', '{}', owned_by(uid))) FROM store.resources
WHERE name = 'b';
SQL
my $before = sql($CONTENTS);
my $DELETE_PODS = q{SELECT store.delete('Pod', 'c', 'shop', propagation => 'foreground')};
sql("SELECT store.delete('Namespace', 'shop'), store.delete('Secret', 'db', 'shop'); $DELETE_PODS");
ok(collected(), 'the dependents are deleted');

fails(undelete(qw(writer ns/shop -y)), 1, qr/permission denied/, 'a writer cannot choose uids');
sql('GRANT EXECUTE ON FUNCTION store_internal.undelete TO writer');
fails(undelete(qw(writer ns/shop -y)), 1, qr/administer/, 'not even with the function');
unlike(fails(undelete(qw(oncall ns/shop)), 5, qr/Secrets need their own grant/, 'a partial plan'),
	qr/Secret/, 'hides Secrets');
is(sql($CONTENTS), '', 'nothing was written so far');

sql(q{SELECT store.grant_write('oncall', kind => 'Secret')});
succeeds(undelete(qw(oncall ns/shop -y)), 'undelete a namespace');
is(sql($CONTENTS), $before, 'with its uids, owner references, generations and timestamps');
is(sql(q{SELECT string_agg(name, ' ' ORDER BY create_revision) FROM store.resources}),
	'shop db c b a', 'owners are written first');

my $complete = sql('SELECT now()');
sql($DELETE_PODS);
ok(collected(), 'the garbage collector follows the restored references');
fails(undelete(qw(oncall pod/a)), 5, qr{no owner of Pod/a}, 'a missing owner is reported');
succeeds(undelete(qw(oncall pod/c -y)), 'undelete one object');
like(succeeds(undelete(qw(oncall ns/shop -y --at), $complete), 'and the rest of a live namespace'),
	qr/ c .*skip: exists/, 'the plan skips live objects');
is(sql($CONTENTS), $before, 'the states are those from before the deletion began');

is(sql('SELECT bool_and(agrees) FROM store.verify()'), 't', 'all members agree');

sql(<<'SQL');
SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop'));
SELECT put('/r/serviceaccounts/shop/default', object('ServiceAccount', 'shop', 'default'));
SELECT put('/r/configmaps/shop/c' || i, object('ConfigMap', 'shop', 'c' || i))
FROM generate_series(1, 4) AS i;
SELECT put('/r/deployments/shop/' || name,
	object('Deployment', 'shop', name, '{}', jsonb_build_object('uid', md5(name)::uuid)))
FROM unnest('{x,y}'::text[]) AS name;
SELECT put('/r/replicasets/shop/' || name, object('ReplicaSet', 'shop', name,
	format('{"spec": {"replicas": %s}}', right(name, 1))::jsonb,
	owned_by(md5(left(name, 1))::uuid)))
FROM unnest('{x0,x3,y1,y3}'::text[]) AS name;
SELECT del('/r/namespaces/shop');
SELECT del(convert_from(key, 'UTF8')) FROM store.keys;
SQL
fails(undelete(qw(oncall ns/shop)), 1, qr{several origins: /r, sql}, 'ambiguous origin');
sql(q{SELECT store.grant_keys('oncall', 'write')});
like(answer(undelete(qw(oncall ns/shop --origin /r --controllers-stopped --wait=0)), 'y',
		sub { sql(q{SELECT put('/r/configmaps/shop/c3', object('ConfigMap', 'shop', 'c3'))}) }),
	qr{skipped ConfigMap/c3.*Restored 11 of 12}s,
	'a concurrent write does not stop the restore');
is( sql(q{SELECT string_agg(name, ' ' ORDER BY name) FROM store.keys
		GROUP BY mod_revision ORDER BY mod_revision}),
	"c3\nc1 default shop\nc2\nc4 x x0 x3\ny y1 y3",
	'of one kind, only a Deployment\'s ReplicaSets share a revision');

done_testing();
