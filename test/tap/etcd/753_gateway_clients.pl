# What scripts, browsers and Lua clients expect of the JSON gateway, also after a restore.

use strict;
use warnings;

use MirrorSuite qw(start_store);
use Python qw(run_python);
use StoreCluster;
use Test::More;

my ($node, $url) = start_store('store',
	q{store.etcd_allowed_origins = 'HTTPS://console.example:443/, http://localhost:3000'});
local $ENV{ENDPOINT} = $url;
run_python('etcd/gateway.py', qw(AroundTheRevision Clients Store));

# Without the history, no event can show that the first revision has none.
$node->safe_psql('postgres', q{COPY (SELECT string_agg(encode(s, 'hex'), '')
	FROM store.snapshot() AS s) TO PROGRAM 'perl -ne "chomp; print pack q(H*), \$_" >saved';
	DROP EXTENSION store CASCADE});
$node->safe_psql('postgres', 'CREATE EXTENSION store');
$node->safe_psql('postgres', q{SELECT store.restore_snapshot('saved')});
MirrorSuite::await_health($url);
run_python('etcd/gateway.py', qw(AroundTheRevision Clients));

done_testing();
