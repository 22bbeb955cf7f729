# Members with revoked keys: lost ones stop when they return, and none can stop the others.

use strict;
use warnings;

use InitCluster qw(deploy port crash start sql await catch_up);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use StorectlAdvice qw(await_code await_health);
use Test::More;

my @SETTINGS = qw(-c shared_buffers=16MB -c log_line_prefix=%a:);
my ($top, @names) = deploy(@SETTINGS);
my $certs = "$top/certs";
my $IS_REPLACED = q{SELECT true FROM store.problems WHERE code = 'cluster_replaced'};
local $ENV{STORECTL_CERTS} = "$certs/admin";

sub init
{
	my ($name, $directory) = @_;

	return [ 'init', $directory // "$certs/$name", '-D', "$top/$name" ];
}

sub revoke { my ($name) = @_; return succeeds([ qw(certs -d), $certs, '--revoke', $name ], $name) }

# Return the server's reason for refusing the first key of b.
sub refusal_by
{
	my ($name) = @_;
	my @login = ('host=127.0.0.1 user=store_peer dbname=postgres', 'port=' . port($name),
		"sslcert=$top/old-b/client.crt sslkey=$top/old-b/client.key");

	return (capture(qw(psql -Xc SELECT), "@login sslmode=require"))[2] =~ /^DETAIL: \s* (.*)/mx
	  ? $1 : 'none';
}

# A running member.
capture('cp', '-r', "$certs/b", "$top/old-b");
fails([ qw(certs -d), $certs, '--revoke', "$certs/b/client.crt" ],
	1, qr/uses \s this \s key .* --revoke \s b"/sx, 'its key is not revoked by file');
is(sql(a => 'SELECT count(*) FROM store.revoked_certificates'), 0, 'which would not replace it');
revoke('b');
my ($repair) = await_code('certificate_revoked');
is("@$repair", "init $certs/b", 'the status says how a member gets its new key');
my $node_id = sql(b => 'SELECT node_id FROM store.status');
fails([qw(member replace b --yes)], 1, qr/"b" \s uses \s a \s revoked \s key/x, 'no rebuild');
is(sql(b => 'SELECT node_id FROM store.status'), $node_id, 'which would leave it without data');
succeeds(init('b'), 'that repairs it');
await_health();
my $key = slurp_file("$top/b/store-certs/server.key");
fails(init(b => "$top/old-b"), 1, qr/has \s been \s revoked/x, 'its old directory is refused');
ok(StoreCluster::poll('the list of b', sub { -s "$top/b/store_revoked_keys" }), 'b has listed it');
crash(qw(b c));
fails(init(b => "$top/old-b"), 1, qr/has \s been \s revoked/x, 'also while the server is stopped');
ok(slurp_file("$top/b/store-certs/server.key") eq $key, 'and the new key is kept');

# A lost majority returns.
fails([qw(recover --yes)], 4, qr/founding/x, 'a recovery');
revoke($_) for qw(b c);
start($_) for qw(b c);
ok(await($_, $IS_REPLACED), "$_ learns of it, although it cannot log in") for qw(b c);
fails([ qw(recover --from a), $_ ], 1, qr/"b" \s uses \s a \s revoked \s key .* init/sx,
	"$_: it cannot be rebuilt with its old key")
  for qw(--dry-run --yes);
fails(init($_), 1, qr/was \s replaced/x, "$_ gets the new one") for qw(b c);
succeeds([qw(recover --from a --yes)], 'and is rebuilt');
await_health();

# The holder of a revoked key founds a successor at that member's address.
my $certificate = slurp_file("$certs/b/client.crt");
revoke('a');
catch_up(qw(b c));
crash('a');
start('a');
await(a => q{SELECT state <> 'starting' FROM store.member_state()});
like(refusal_by('b'), qr/revoked .* recovered \s cluster/x, 'a member names its cluster');
sql(a => 'SELECT store.detach(cluster_id) FROM store.status');
await(a => q{SELECT state = 'detached' FROM store.member_state()});
like(refusal_by('a'), qr/revoked[.]$/x, 'but a detached one does not speak for it');
sql(a => 'SELECT store.force_new_cluster()');
await(a => "SELECT store.revoke_certificate('$certificate') IS NOT NULL");

# Each round of the cluster worker has at most two calls.
my $REFUSAL = qr/^store \s call \s from \s b:DETAIL: .* recovered \s cluster/mx;
ok(StoreCluster::poll('calls of b', sub { (() = slurp_file("$top/log") =~ /$REFUSAL/gx) > 4 }),
	'it tells b that its cluster was replaced');
is(sql(b => 'SELECT state FROM store.member_state()'), 'active', 'b does not listen to it');

done_testing();
