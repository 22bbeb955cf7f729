# A role granted everything but Secrets cannot read one from the history of keys, whether
# the rows were written before or after the migration from 0.1.

use strict;
use warnings;

use Releases;
use StoreCluster;
use Test::More;

my $ENCRYPTED = 'k8s:enc:aescbc:v1:key:data';
my $CONF = "fsync = off\nstore.log_segment_size = '64kB'";

my $cluster = StoreCluster->new(nodes => 0);
my ($leader, $follower) = map {
	StoreCluster->server("node$_", conf => $CONF, install_path => Releases::installation('0.1'))
} 1, 2;
my $late = StoreCluster->server('node3', conf => $CONF);
my @nodes = ($leader, $follower, $late);

# Keys and values are shorter than 128 bytes, so their lengths take one byte.
sub put
{
	my ($key, @values) = @_;
	my @requests = map { unpack 'H*', pack('C C/a C C/a', 0x0a, $key, 0x12, $_) } @values;

	$follower->safe_psql('postgres',
		join ';', map { "SELECT store_internal.etcd_call('KV/Put', '\\x$_')" } @requests);
	return;
}

sub object
{
	my ($kind, $name, $data) = @_;

	return qq({"apiVersion":"v1","kind":"$kind","metadata":{"name":"$name","namespace":"jobs"},)
	  . qq("data":{"a":"$data"}});
}

sub fill
{
	my ($origin) = @_;
	my $cbor = "\xd9\xd9\xf7\xa4JapiVersionBv1DkindFSecretHmetadata\xa2DnameAbInamespaceDjobs"
	  . "Ddata\xa1Aa\xd6Fcanary";

	put("$origin/secrets/jobs/a", object(qw(Secret a canary)), $ENCRYPTED, $ENCRYPTED);
	put("$origin/secrets/jobs/b", $cbor, $ENCRYPTED);
	put("$origin/things/jobs/c", object(qw(Secret c canary)), object(qw(ConfigMap c public)));
	put("$origin/secrets/services/d", $ENCRYPTED);
	put("$origin/minions/e", $ENCRYPTED, $ENCRYPTED);
	return;
}

sub query
{
	my ($node, $sql) = @_;

	return $node->safe_psql('postgres', "SELECT FROM store.barrier(); $sql") =~ s/^\n//r;
}

my $LEAKS = q{SET ROLE viewer;
	SELECT count(*) FROM store.key_events WHERE position('canary' IN previous_value) > 0};

sub is_classified
{
	my ($node, $origin) = @_;
	my $name = $node->name . ", $origin";
	my $list = "SELECT string_agg(name || ':' || kind, ' ' ORDER BY name)";

	is(query($node, $LEAKS), 0, "$name: no plaintext is visible");
	is( query($node, "$list FROM store.objects WHERE origin = '$origin'"),
		'a:Secret b:Secret c:ConfigMap d:Secret e:Node', "$name: objects");
	is( query($node, "$list FROM store.object_states WHERE origin = '$origin'"),
		join(' ', (map { "$_:Secret" } qw(a a a b b c c d)), ('e:Node') x 2), "$name: history");
	return;
}

$_->safe_psql('postgres', q{CREATE EXTENSION store;
	CREATE ROLE viewer; SELECT store.grant_read('viewer', origin => NULL)}) for @nodes;
$cluster->join_node($follower, $leader);
fill('/old');
is(query($follower, $LEAKS), 3, 'release 0.1 shows Secrets');

Releases::migrate($leader, $follower);
is_classified($_, '/old') for $leader, $follower;

$follower->restart;
fill('/new');
is_classified($_, '/new') for $leader, $follower;

# Truncate the log, so that the third member receives a Raft snapshot.
my $index = query($leader, 'SELECT store.barrier()');
$leader->poll_query_until('postgres', qq{SELECT first_index > $index
	FROM store.put(${\StoreCluster::configmap('filler', 'x' x 70_000)}), store.status})
  or die 'the log is not truncated';
$cluster->join_node($late, $leader);
is_classified($late, $_) for '/old', '/new';
is(query($leader, 'SELECT count(*) FROM store.verify() WHERE agrees'), 3, 'all members agree');

done_testing();
