# The advice of storectl leads out of damage that no member can repair by itself.

use strict;
use warnings;

use Damage qw(zero_page);
use InitCluster qw(deploy crash sql await catch_up);
use StoreCluster;
use Storectl qw(storectl succeeds fails);
use StorectlAdvice qw(await_code await_health);
use StorectlDamage qw(lose hold_checks);
use StorectlGuards qw(refuses);
use Test::More;

my ($top, @names) = deploy(qw(-c store.check_interval=0 -c store.request_timeout=60s));
my $NAMES = q{SET store.read_consistency = local;
	SELECT string_agg(name, ' ' ORDER BY name) FROM store.resources};
my $identities = sub { join ' ', map { sql($_, 'SELECT cluster_id FROM store.status') } @names };
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

# Damage some members at once, and wait until they are out of service.
sub damage
{
	my (@victims) = @_;
	my $release = hold_checks(@victims);

	for my $name (@victims)
	{
		sql($name, 'DROP TABLE IF EXISTS lost');
		lose($name, 'store.resources', q{name = 'x'});
		sql($name, 'SELECT store.check_integrity()');
	}
	$release->();
	await($_, q{SELECT state = 'detached' FROM store.status}) for @victims;
	return;
}

catch_up(@names);
sql('a', 'SELECT store.put(' . StoreCluster::configmap($_, 1) . ')') for qw(x y);
catch_up(@names);
damage(qw(a b));

my ($recover, $codes) = await_code('no_quorum');
is("@$codes", 'no_quorum', 'status advises only a recovery');
refuses($identities, [ @$recover, qw(--yes --from a) ], 1, qr/"a" is corrupt.*--from c/s,
	'a damaged member is not kept in place of a sound one');
fails([ @$recover, '--yes' ], 0, qr/founding a new cluster on "c"/, 'the sound member is kept');
is(sql($_, $NAMES), 'x y', "$_ has all objects") for @names;

succeeds([ qw(member remove --yes), $_ ], "remove $_") for qw(a b);
crash(qw(a b));

# A lone member loses nothing with an index.
my $index = sql('c', q{SELECT current_setting('data_directory') || '/'
	|| pg_relation_filepath('store.resources_key')});
sql('c', 'CHECKPOINT');
zero_page($index, 1);
my (undef, undef, $advice) = storectl(qw(recover --yes));
like($advice, qr/Only indexes of "c"/, 'recover recognizes a bad index');
sql('c', $_) for $advice =~ /((?:REINDEX|SELECT) \s .*;)/gx;
await_health();
is(sql('c', $NAMES), 'x y', 'the advice for an index keeps everything');

damage('c');
fails([qw(recover --yes)], 1, qr/Restore a backup, or/, 'a lone member is not salvaged unasked');
($recover) = await_code('data_damaged');
fails([ @$recover, '--yes' ], 0, qr/may be missing/, 'the advice for a lone member');
await_health();
is(sql('c', $NAMES), 'y', 'it serves what is left');

done_testing();
