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

# The tenant moves back.  Its key has the old value there, but an older version.
put_key($blue, a => '/blue/a', 1) for 1, 2;
succeeds([ qw(snapshot save), "$top/back", '--prefix=/blue/' ], 'save again');
{
	delete local $ENV{STORECTL_CERTS};
	succeeds([ qw(snapshot restore --yes), "$top/back", '--prefix=/blue/', $dsn ], 'move back');
}
my $stamps = sql(a => "SELECT FROM store.barrier(); $STAMPS");
is($source->safe_psql('postgres', $STAMPS), $stamps, 'the versions have moved too');

# That store is now ahead, and has revisions with the numbers that another tenant's clients know.
MirrorSuite::await_health($url);
put_key($admin, a => '/red/a', 1);
succeeds([ qw(snapshot save), "$top/red", '--prefix=/red/' ], 'another tenant');
my @put = ('etcdctl', "--endpoints=$url", qw(put /mine 1 -w json));
my $known = decode_json(RealEtcd::run(@put))->{header}{revision};
RealEtcd::run(@put);
{
	delete local $ENV{STORECTL_CERTS};
	my @red = (qw(snapshot restore --yes --prefix=/red/), "$top/red", $dsn);
	succeeds([ @red, "--after-revision=$known" ], 'a move into a store that is ahead');
}
like((capture('etcdctl', "--endpoints=$url", 'get', '/red/', "--rev=$known"))[2],
	qr/compacted/x, 'those revisions are refused');
is($source->safe_psql('postgres', q{SELECT count(*) FROM store.key_history WHERE key = '/mine'}),
	2, 'and the history stays in SQL');

sub cut_over_into_store_that_is_ahead
{
	my ($etcd) = @_;
	my ($used, $endpoint) = start_store('used');
	my @etcdctl = ('etcdctl', "--endpoints=$endpoint");

	delete local $ENV{STORECTL_CERTS};
	RealEtcd::run(@etcdctl, qw(put /mine), $_) for 1 .. 6;
	my $target = $used->connstr('postgres');
	succeeds([ 'mirror', $etcd->url, qw(--prefix=/green/ --cutover --dsn), $target ],
		'a cutover that needs no advance');
	return like((capture(@etcdctl, qw(get /green/a --rev=4)))[2],
		qr/compacted/x, "refuses the source's revisions too");
}

SKIP:
{
	skip 'needs etcd', 1 unless RealEtcd::is_installed();
	my $etcd = RealEtcd->new;

	$etcd->etcdctl('put', $_, 1) for qw(/green/a /green/a /other/a);
	cut_over_into_store_that_is_ahead($etcd);
	$etcd->etcdctl(qw(snapshot save), "$top/etcd.db");
	$etcd->restore("$top/etcd.db", qw(--bump-revision 9000000000 --mark-compacted));
	$etcd->etcdctl(qw(snapshot save), "$top/etcd.db");
	my @green = (qw(snapshot restore --yes --prefix=/green/), "$top/etcd.db");
	fails([ @green, '--allow-lower-revisions' ], 0, qr/revisions[ ]go[ ]back/x, "etcd's file");
	is(sql(a => q{SELECT key, version, cluster_id FROM store.keys, store.status
		WHERE key BETWEEN '/c' AND '/p'}),
		'\x' . unpack('H*', '/green/a') . "|2|$id", 'gives one prefix');

	succeeds([ qw(snapshot save --format etcd --prefix=/blue/ --certs), $blue, "$top/blue.db" ],
		'a tenant leaves for etcd');
	$etcd->restore("$top/blue.db");
	is($etcd->etcdctl(qw(get --prefix / --keys-only)), "/blue/a\n\n/blue/b\n\n", 'with its keys');
}

done_testing();
