# A changed value in the history, which only a comparison with the other members shows.

use strict;
use warnings;

use InitCluster qw(deploy port crash start sql await catch_up);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(storectl succeeds fails);
use StorectlAdvice qw(await_code await_health);
use StorectlDamage qw(lose);
use StorectlGuards qw(refuses files);
use Test::More;

my ($top, @names) = deploy(qw(-c store.auto_repair=off));
my $VALUE = q{SELECT encode(value, 'escape') FROM store.keys};
my $COMPARE = q{SELECT problem FROM store.check_integrity('{peers}')};
my $OUTVOTED = qr/its history differs from the majority's/;
my $NO_MAJORITY = qr/different histories, and there is no majority/;
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

sub on { my ($name) = @_; return '--dsn=host=127.0.0.1 port=' . port($name) }
sub is_damaged { my ($name) = @_; return sql($name, 'SELECT damaged FROM store.integrity') }

sub put
{
	my ($value) = @_;
	my $request = unpack 'H*', pack 'C C/a C C/a', 10, '/blue/replicas', 18, $value;

	sql('b', "SELECT store_internal.etcd_call('KV/Put', '\\x$request')");
	return catch_up(@names);
}

# This has the effect of a flipped bit on a server without data checksums.
sub change_history
{
	my ($name) = @_;

	await($name, 'SELECT last_check IS NOT NULL AND NOT checking FROM store.integrity');
	return is(sql($name, <<'SQL'), '', "the check of $name misses a changed value");
SET allow_system_table_mods = on;
UPDATE store.key_events_0 SET previous_value = '7' WHERE previous_value = '3';
SELECT problem FROM store.check_integrity();
SQL
}

sub repair
{
	my ($name) = @_;

	sql($name, $_) for 'ALTER SYSTEM SET store.auto_repair = on', 'SELECT pg_reload_conf()';
	await($name, 'SELECT repairs = 1 AND NOT damaged FROM store.integrity');
	await_health();
	return succeeds(['verify'], "$name is repaired");
}

mkdir "$top/saved" or die "mkdir: $!";
succeeds([ qw(certs --client tenant -d), "$top/certs" ], 'a tenant');
succeeds([qw(grant tenant write-keys --prefix /blue/ --create)], 'its grant');
put(3);
my $before = sql('b', 'SELECT clock_timestamp()');
put(5);
my @save = (qw(snapshot save --history), "$top/saved/file");
my @tenant = ('--prefix=/blue/', "--certs=$top/certs/tenant");
my @restore = (qw(snapshot restore --yes --at), $before, @tenant);
succeeds(\@save, 'a sound history is saved');
is(sql($_, $COMPARE), '', "$_ agrees with the others") for @names;

# Two members cannot tell who is right.
change_history('a');
crash('c');
await($_, 'SELECT store.barrier() > 0') for qw(a b);
refuses(sub { files("$top/saved") }, \@save, 1, $NO_MAJORITY, 'a disputed history is not saved');
refuses(sub { sql('b', $VALUE) }, \@restore, 1, $NO_MAJORITY, 'nor restored from');
is(is_damaged($_), 'f', "$_ stays in service") for qw(a b);

start('c');
catch_up(@names);
is(sql('b', $COMPARE), '', 'a member of the majority finds nothing');
is(is_damaged('a'), 'f', 'and its comparison stops nobody');
fails(\@restore, 0, qr/$OUTVOTED.*Trying the member/s, 'a restore uses another member');
await('b', 'SELECT store.barrier() > 0');
is(sql('b', $VALUE), 3, 'and restores the value that was written');
is(is_damaged('a'), 't', 'the outvoted member stops');
repair('a');

change_history('b');
my (undef, $report) = storectl('verify', on('c'));
like($report, $OUTVOTED, 'verify on another member finds the difference');
is(is_damaged('b'), 't', 'and that member stops');
repair('b');

change_history('c');
like(sql('c', q{SELECT problem FROM store.verify() WHERE member = 'c'}),
	$OUTVOTED, 'so does verify on that member');
is(is_damaged('c'), 't', 'which stops');

# Its repair cannot begin while the others disagree.
change_history('a');
sql('c', $_) for 'ALTER SYSTEM SET store.auto_repair = on', 'SELECT pg_reload_conf()';
my (undef, $codes) = await_code('repair_waiting');
is("@$codes", 'repair_waiting', 'status does not claim a repair');
refuses(sub { sql('b', 'SELECT node_id FROM store.members ORDER BY 1') },
	[qw(member replace c --yes)], 1, $NO_MAJORITY, 'no member gets a disputed history');
sql('a', 'SELECT store.detach(cluster_id) FROM store.status');
succeeds([qw(recover --from b --yes)], "the manual's way out");
await_health();
is(sql($_, q{SELECT count(*) FROM store.key_events WHERE previous_value = '7'}),
	0, "$_ has the right history") for @names;

# All members lose an event.
put($_) for 8, 9;
lose($_, sql($_, q{SELECT tableoid::regclass FROM store.key_events WHERE previous_value = '3'}
	  . ' ORDER BY revision DESC LIMIT 1'), q{previous_value = '3'}) for @names;
my (undef, undef, $advice) = storectl(qw(recover --yes));
my ($source) = $advice =~ /Only the history of .* "--from (\w)"/;
succeeds([ qw(recover --yes --from), $source ], 'recover advises discarding only the history');
await_health();
is(sql($_, $VALUE), 9, "$_ has the current value") for @names;

done_testing();
