# From etcd to the store by a cutover of all keys, and back; see test/mirror/round_trip.py.

use strict;
use warnings;

use InitCluster qw(deploy etcd_url);
use MirrorSuite qw(run_python);
use PostgreSQL::Test::Cluster;
use RealEtcd;
use Seed qw(seed);
use Test::More;

plan skip_all => 'needs etcd' unless RealEtcd::is_installed();

my ($top, @names) = deploy(qw(-c fsync=off -c shared_buffers=16MB));
local $ENV{SEED} = seed();
local $ENV{STORECTL_CERTS} = "$top/certs/admin";
local $ENV{STORE_URLS} = join ' ', map { etcd_url($_) } @names;
local $ENV{SOURCE_PORTS} = join ' ', map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
run_python('mirror/round_trip.py', 'RoundTrip.test_by_cutover');

done_testing();
