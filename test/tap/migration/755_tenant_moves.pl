# A tenant moves to a younger store, and its clients see no revision or version go back.

use strict;
use warnings;

use AccessClients qw(curl etcd key put_key);
use InitCluster qw(deploy sql);
use JSON::PP;
use MirrorSuite qw(start_store);
use RealEtcd;
use Storectl qw(capture storectl succeeds fails);
use StorectlAdvice;
use Test::More;

my ($source, $url) = start_store('source');
my ($top, @names) = deploy(qw(-c fsync=off -c shared_buffers=16MB));
my ($admin, $blue) = map { "$top/certs/$_" } qw(admin blue);
my $STAMPS = 'SELECT key, version, create_revision FROM store.keys ORDER BY key';

$source->safe_psql('postgres', 'SELECT store_internal.advance_revisions(5000)');
MirrorSuite::await_health($url);
RealEtcd::run('etcdctl', "--endpoints=$url", 'put', "/blue/$_", 1) for qw(b a b b);
my $seen = $source->safe_psql('postgres', 'SELECT max(mod_revision) FROM store.keys');
my $dsn = '--dsn=' . $source->connstr('postgres');
succeeds([ qw(snapshot save), "$top/blue", '--prefix=/blue/', $dsn ], 'save');

local $ENV{STORECTL_CERTS} = $admin;
succeeds([qw(tenant add blue)], 'the tenant');
my @restore = (qw(snapshot restore), "$top/blue", '--prefix=/blue/');
my $before = sql(a => 'SELECT cluster_id, (SELECT count(*) FROM store.keys) FROM store.status');
like((storectl(@restore, '--dry-run'))[2], qr/revisions[ ]will[ ]advance/x, 'the plan');
fails([ @restore, '--yes', '--certs', $blue ], 1, qr/superuser.*$seen/sx, 'as the tenant');
fails([@restore], 5, qr/rebuilds[ ]the[ ]other/x, 'without a confirmation');
is(sql(a => 'SELECT cluster_id, (SELECT count(*) FROM store.keys) FROM store.status'),
	$before, 'nothing has changed');

StorectlAdvice::killed_after($_, @restore, '--yes') for qw(remove_member advance_revisions);
succeeds([ @restore, '--yes' ], 'the move');
is(sql(a => 'SELECT count(*) FROM store.verify() WHERE agrees'), 3, 'all members are back');
is(sql(b => "SELECT FROM store.barrier(); $STAMPS"), $source->safe_psql('postgres', $STAMPS),
	'the keys have their versions');
my $revision = etcd($blue, c => 'kv/range', key => key('/blue/a'))->{kvs}[0]{mod_revision};
ok($revision > $seen && $revision < 2_000_000_000, 'and higher revisions');
my $watch =
  encode_json({ create_request => { key => key('/blue/a'), start_revision => $seen + 1 } });
like((capture(curl($blue, c => '/v3/watch', '--data', $watch, '--max-time', 2)))[1],
	qr/compact_revision/x, 'a resumed watch is told to list again');
my $id = sql(a => 'SELECT cluster_id FROM store.status');
put_key($blue, a => '/blue/a', 2);
succeeds([ @restore, '--yes', '--certs', $blue ], 'the tenant can now restore it');
is(sql(a => 'SELECT cluster_id FROM store.status'), $id, 'without advancing again');

SKIP:
{
	skip 'needs etcd', 1 unless RealEtcd::is_installed();
	my $etcd = RealEtcd->new;

	$etcd->etcdctl('put', $_, 1) for qw(/green/a /green/a /other/a);
	$etcd->etcdctl(qw(snapshot save), "$top/etcd.db");
	$etcd->restore("$top/etcd.db", qw(--bump-revision 9000000000 --mark-compacted));
	$etcd->etcdctl(qw(snapshot save), "$top/etcd.db");
	my @green = (qw(snapshot restore --yes --prefix=/green/), "$top/etcd.db");
	fails([ @green, '--allow-lower-revisions' ], 0, qr/revisions[ ]go[ ]back/x, "etcd's file");
	is(sql(a => q{SELECT key, version, cluster_id FROM store.keys, store.status
		WHERE key > '/c'}), '\x' . unpack('H*', '/green/a') . "|2|$id", 'gives one prefix');

	succeeds([ qw(snapshot save --format etcd --prefix=/blue/ --certs), $blue, "$top/blue.db" ],
		'a tenant leaves for etcd');
	$etcd->restore("$top/blue.db");
	is($etcd->etcdctl(qw(get --prefix / --keys-only)), "/blue/a\n\n/blue/b\n\n", 'with its keys');
}

done_testing();
