# The manual's steps for a member that is down throughout a change of the CA.

use strict;
use warnings;

use InitCluster qw(deploy crash sql catch_up);
use Storectl qw(succeeds fails);
use StorectlAdvice qw(await_health);
use Test::More;

my ($top) = deploy(qw(-c shared_buffers=16MB));
my $certs = "$top/certs";
my @rotate = (qw(certs -d), $certs, '--rotate-ca');
local $ENV{STORECTL_CERTS} = "$certs/admin";

sub init { my ($name, @more) = @_; return [ 'init', "$certs/$name", '-D', "$top/$name", @more ] }

await_health();
my $node_id = sql(c => 'SELECT node_id FROM store.status');
crash('c');
succeeds([ @rotate, 'trust' ], 'the first step checks no member');
for my $step (qw(reissue drop finish))
{
	succeeds(init($_), "$_ is ready for $step") for qw(a b);
	catch_up(qw(a b));
	fails([ @rotate, $step ], 3, qr/could \s not \s check \s c\b/x, "$step refuses without c");
	fails([ @rotate, $step, '--allow-partial' ], 4, qr/\bc\b/x, 'and continues on request');
}
is(sql(a => 'SELECT count(*) FROM store.revoked_certificates'), 1, 'the old CA is revoked');

fails(init('c'), 5, qr/The \s CA \s differs/x, 'init asks about the directory');
succeeds(init('c', '--yes'), 'and brings the member back');
succeeds([ @rotate, 'finish' ], 'the last step now checks all members');
await_health();
is(sql(c => 'SELECT node_id FROM store.status'), $node_id, 'the member has kept its data');

done_testing();
