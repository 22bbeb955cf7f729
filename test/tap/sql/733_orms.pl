# Django and SQLAlchemy on store.writable_resources, directly and through PgBouncer.

use strict;
use warnings;

use Borrowed;
use Pooler;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture);
use Test::More;

my $cluster = StoreCluster->new;
my ($node) = $cluster->others($cluster->wait_for_leader);
$node->safe_psql('postgres', slurp_file('examples/orm.sql') . <<'SQL');
CREATE ROLE app LOGIN;
SELECT store.grant_write('app', '', 'ConfigMap', 'shop');
GRANT ALL ON shop_configmaps TO app;
SQL

my ($pooler, @pooled) = Pooler::start($node, 'transaction', 'app');
my %ways = (directly => [ $node->host, $node->port ], 'through PgBouncer' => \@pooled);
for my $way (sort keys %ways)
{
	local @ENV{qw(PGHOST PGPORT PGUSER)} = (@{ $ways{$way} }, 'app');
	local $ENV{PYTHONPATH} = 'examples:' . Borrowed::python_path();
	my ($status, undef, $report) = capture(qw(/usr/bin/python3 -B test/orm/test_orms.py));

	like("$status $report", qr/\A0\ .*^Ran\ 9\ tests/msx, "both ORMs work $way");
}
$pooler->kill_kill;

done_testing();
