# The name in a certificate cannot add a field or a line to the page /clients.

use strict;
use warnings;

use EtcdCluster;
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1, conf => "fsync = off\n");
my ($node) = $cluster->nodes;
my $NAME = "one\ttwo\nthree";

$cluster->certify('odd', common_name => $NAME);
$cluster->sql_everywhere(qq{CREATE ROLE "$NAME" LOGIN ROLE endpoint;
	SELECT store.grant_monitor('"$NAME"'), store.grant_keys('"$NAME"', 'read')});

# The page lists a connection after its first call.
my @call = ('--data', '{"key": "YQ=="}', $cluster->url($node) . '/v3/kv/range');
my (undef, $page) = $cluster->http($node, '/clients', as => 'odd',
	curl => [ @call, qw(--next --noproxy *), $cluster->tls_arguments(as => 'odd') ]);

like($page, qr/\tname\n127\.0\.0\.1\t\d+\t\S+\tone\?two\?three\n\z/x,
	'a name stays in its field');

done_testing();
