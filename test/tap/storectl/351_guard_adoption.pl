# storectl init changes nothing in a directory or server that is not meant to become this member.

use strict;
use warnings;

use File::Copy qw(copy);
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds);
use StorectlGuards qw(refuses answer files overwrite);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir;
my $node = StoreCluster->server('old', conf => 'fsync = off');
my $data = $node->data_dir;
my $address = '127.0.0.1:' . $node->port . ':' . PostgreSQL::Test::Cluster::get_free_port();
my @init = ('init', "$top/certs/a", '--timeout=0', '-D', $data);
my $state = sub { files(glob("$data/*.conf"), "$data/store-certs", "$data/postmaster.pid") };

succeeds([ 'certs', '-d', "$top/certs", "a=$address" ], 'certs');
$node->safe_psql('postgres', 'CREATE TABLE mine ()');

refuses($state, [ @init, \"y\n" ], 5, qr/existing server/, 'a server in use, without a terminal');
my $before = $state->();
like(answer([@init], ''), qr/not confirmed/, 'the default reply is no');
is($state->(), $before, 'the default reply changes nothing');

push @init, '--yes';
refuses($state, [ @init, qw(-c work_mem=lots) ], 1, qr/work_mem/, 'a setting that is rejected');

$node->safe_psql('postgres', 'ALTER SYSTEM SET ssl = off');
refuses($state, [@init], 1, qr/overrides the setting ssl/, 'ALTER SYSTEM would disable TLS');
$node->safe_psql('postgres', 'ALTER SYSTEM RESET ssl');

overwrite("$data/standby.signal", '');
refuses($state, [@init], 1, qr/is a standby/, 'a standby');
unlink "$data/standby.signal" or die "unlink: $!";

mkdir "$top/home" or die "mkdir: $!";
overwrite("$top/home/notes", 'mine');
refuses(sub { files($top) }, [ @init, '-D', "$top/home" ], 1, qr/neither empty/, 'other files');

my $server = "$top/certs/a/server";
copy("$server.key", "$top/key") or die "copy: $!";
copy("$top/certs/a/client.key", "$server.key") or die "copy: $!";
refuses($state, [@init], 1, qr/key values mismatch/, 'a certificate with another key');
copy("$top/key", "$server.key") or die "copy: $!";

copy("$server.crt", "$top/crt") or die "copy: $!";
system_or_bail(qw(openssl x509 -days 0 -in), "$top/crt", -signkey => "$server.key",
	-out => "$server.crt");
refuses($state, [@init], 1, qr/has expired/, 'an expired certificate');
copy("$top/crt", "$server.crt") or die "copy: $!";

$node->safe_psql('postgres', 'CREATE EXTENSION store');
$node->safe_psql('postgres', 'SELECT store.barrier()');

succeeds([ 'certs', '-d', "$top/later", 'b=127.0.0.1:1:2', "a=$address" ], 'certs');
refuses($state, [ 'init', "$top/later/a", @init[ 2 .. $#init ] ],
	1, qr/store of its own.*first member, which is "b".*DROP EXTENSION/s,
	'a store on another server than the first');

my $description = "$top/certs/a/cluster.json";
my $unrecorded = slurp_file($description);
my $other_id = '01234567-89ab-4def-8123-456789abcdef';
overwrite($description, encode_json({ %{ decode_json($unrecorded) }, cluster_id => $other_id }));
refuses($state, [@init], 1, qr/store of its own.*DROP EXTENSION/s, 'a store of another cluster');
overwrite($description, $unrecorded);

$node->append_conf('postgresql.conf', 'store.etcd_anonymous_role = postgres');
refuses($state, [@init], 1, qr/to anyone who can connect/, 'anonymous clients of a trial');

my $cluster = StoreCluster->new(nodes => 2);
my ($member) = $cluster->nodes;
succeeds([ 'certs', '-d', "$top/pair", 'a=127.0.0.1:' . $member->port . ':1' ], 'certs');
refuses(sub { files(glob($member->data_dir . '/*.conf')) },
	[ 'init', "$top/pair/a", '--yes', '--timeout=0', '-D', $member->data_dir ],
	1, qr/belongs to member "node1".*DROP EXTENSION/s, 'a member of a larger cluster');

done_testing();
