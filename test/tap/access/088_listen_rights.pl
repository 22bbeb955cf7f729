# LISTEN by roles that may not, may no longer, or do not read: they hear nothing that
# they may not read, and hold up nobody.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node');

sub sql
{
	return $node->safe_psql('postgres', join ";\n", @_);
}

# A psql of a role, that stays.
sub session
{
	my ($role, @statements) = @_;
	my %session = (in => '', out => '', role => $role);

	$session{run} = IPC::Run::start(
		[ 'psql', '-XAtq', '-U', $role, '-d', $node->connstr('postgres') ],
		'<', \$session{in}, '>&', \$session{out});
	run(\%session, @statements);
	return \%session;
}

# Run statements there; returns all that the session has printed since it began.
sub run
{
	my ($session, @statements) = @_;
	my $n = ++$session->{n};

	$session->{in} .= join('', map { "$_;\n" } @statements) . "\\echo done $n\n";
	$session->{run}->pump until $session->{out} =~ /^done $n$/m || !$session->{run}->pumpable;
	return $session->{out};
}

sub finish
{
	my ($session) = @_;

	$session->{in} .= "SELECT 1;\n\\q\n";
	$session->{run}->finish;
	return $session->{out};
}

my $secrets = 0;

# Every event is of a Secret with a number that a role without rights must not hear.
sub put_secret
{
	$secrets++;
	sql(qq{SELECT store.put('{"apiVersion": "v1", "kind": "Secret", "metadata":
		{"name": "a", "namespace": "prod"}, "data": {"a": "marker-$secrets"}}')});
	return "marker-$secrets";
}

# Does the session hear this?
sub hears
{
	my ($session, $marker) = @_;

	return StoreCluster::poll("$session->{role} to hear",
		sub { return run($session, 'SELECT 1') =~ /$marker/ });
}

# ----------------------------------------------------------------------------
# Before, during and after CREATE EXTENSION
# ----------------------------------------------------------------------------

sub is_refused
{
	my ($when) = @_;

	for my $channel ('store', 'store/key', 'store.Secret', 'store.Secret.prod/key', 'store.x')
	{
		like(finish(session('stranger', "LISTEN \"$channel\"")),
			qr/permission denied to listen to channel "$channel"/, "$when: $channel is refused");
	}
	unlike(finish(session('stranger', 'LISTEN storefront', 'LISTEN other')), qr/ERROR/,
		"$when: other names are free");
	return;
}

sql('CREATE ROLE stranger LOGIN', 'CREATE ROLE boss LOGIN SUPERUSER');
is_refused('before CREATE EXTENSION');
my $boss = session('boss', 'LISTEN store');
unlike($boss->{out}, qr/ERROR/, 'superusers may listen before there is a store');
sql('ALTER ROLE boss NOSUPERUSER');
my $creator = session('postgres', 'BEGIN', 'CREATE EXTENSION store');
is_refused('during CREATE EXTENSION');
run($creator, 'COMMIT');
finish($creator);
is_refused('after CREATE EXTENSION');
my $marker = put_secret();
my $listener = session('postgres', 'LISTEN store');
hears($listener, put_secret());
my $heard = finish($boss);
unlike($heard, qr/marker/, 'one who is no superuser any more hears nothing');
like($heard, qr/FATAL:.*\n.*DETAIL:  The session listened to a channel .* may not listen any more/,
	'and is told why the session ends');

# ----------------------------------------------------------------------------
# Rights that end while a session listens
# ----------------------------------------------------------------------------

my $allowed = 'CREATE OR REPLACE FUNCTION allowed(kind text) RETURNS boolean IMMUTABLE'
  . ' LANGUAGE plpgsql AS $$ BEGIN RETURN %s; END $$';
my $restrict = 'CREATE POLICY %1$s ON store.events AS RESTRICTIVE FOR SELECT TO %1$s USING (%2$s)';

# A grant of everything, and how it is taken back: Secrets are granted by their name.
sub read_all
{
	my ($verb, $role) = @_;

	return "SELECT store.${verb}_read('$role'), store.${verb}_read('$role', kind => 'Secret')";
}

# By role: how it may listen to the channel, and how that ends.
my %ending = (
	reader => [ read_all('grant', 'reader'), q{SELECT store.revoke_read('reader')} ],
	trusted => [ read_all('grant', 'trusted'),
		q{SELECT store.revoke_read('trusted', kind => 'Secret')} ],
	member => [ 'GRANT readers TO member', 'REVOKE readers FROM member' ],
	taker => [ 'ALTER ROLE taker NOINHERIT; GRANT readers TO taker', 'REVOKE readers FROM taker' ],
	exempt => [ 'ALTER ROLE exempt BYPASSRLS; GRANT USAGE ON SCHEMA store TO exempt;'
		  . 'GRANT SELECT ON store.events TO exempt', 'ALTER ROLE exempt NOBYPASSRLS' ],
	restricted => [ 'GRANT readers TO restricted;' . sprintf($restrict, 'restricted', 'true'),
		q{ALTER POLICY restricted ON store.events USING (kind <> 'Secret')} ],
	judged => [ sprintf($allowed, 'true') . ';GRANT readers TO judged;'
		  . sprintf($restrict, 'judged', 'allowed(kind)'), sprintf($allowed, '1 / 0 = 0') ],
	shut_out => [ read_all('grant', 'shut_out'),
		'REVOKE USAGE ON SCHEMA store FROM shut_out' ],
	deprived => [ read_all('grant', 'deprived'),
		'REVOKE SELECT ON store.events FROM deprived' ],
	dropped => [ 'GRANT readers TO dropped', 'DROP ROLE dropped' ]);
my %staying = (
	narrowed => [ read_all('grant', 'narrowed') . q{;
		CREATE POLICY kind ON store.events FOR SELECT TO narrowed USING (kind = 'Secret')},
		read_all('revoke', 'narrowed') ],
	renamed => [ read_all('grant', 'renamed'), 'ALTER ROLE renamed RENAME TO otherwise' ],
	postgres => [ 'SELECT 1', 'SELECT 1' ]);
my %cases = (%ending, %staying);

sql('CREATE ROLE readers', read_all('grant', 'readers'));
sql(map { "CREATE ROLE $_ LOGIN" } grep { $_ ne 'postgres' } sort keys %cases);
sql(map { $cases{$_}[0] } sort keys %cases);
my %sessions = map { $_ => session($_, $_ eq 'taker' ? 'SET ROLE readers' : (),
		/^(?:restricted|judged|narrowed)$/ ? 'LISTEN "store.Secret"' : 'LISTEN store') }
  sort keys %cases;
$marker = put_secret();
ok(hears($sessions{$_}, $marker), "$_ may listen") for sort keys %cases;

# One is in a transaction then, and one has not committed its LISTEN.
run($sessions{reader}, 'BEGIN');
sql(read_all('grant', 'stranger'));
my $late = session('stranger', 'BEGIN', 'LISTEN store');
sql(map { $cases{$_}[1] } sort keys %cases);
sql(read_all('revoke', 'stranger'));
$marker = put_secret();
ok(hears($sessions{$_}, $marker), "$_ goes on") for sort keys %staying;
for my $role (sort keys %ending)
{
	$heard = finish($sessions{$role});
	unlike($heard, qr/$marker/, "$role hears nothing more");
	like($heard, qr/DETAIL:  The session listened/, "$role: and is told why");
}
like(run($late, 'COMMIT'), qr/permission denied to listen/, 'a LISTEN is judged by its COMMIT');

# Answers that may be others the next time are none.
sql(sprintf($restrict, 'stranger', q{current_setting('a.b', true) IS NULL}),
	read_all('grant', 'stranger'));
like(finish(session('stranger', 'LISTEN store')), qr/permission denied to listen/,
	'a policy that looks at the session does not let listen');
sql(q{ALTER POLICY stranger ON store.events USING (kind <> current_user)});
unlike(finish(session('stranger', 'LISTEN "store.Secret"')), qr/ERROR/,
	'one that looks at the role does');
sql('CREATE FUNCTION listen() RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS'
	  . ' $$ BEGIN LISTEN store; END $$');
like(finish(session('stranger', 'SELECT listen()')), qr/permission denied to listen/,
	'nor can a function listen for its caller');
like(finish(session('postgres', map { "LISTEN \"store.$_\"" } 'A' .. 'CA')),
	qr/cannot listen to more than 64 channels/, 'there is an end to channels');

# ----------------------------------------------------------------------------
# DROP EXTENSION, and another store
# ----------------------------------------------------------------------------

sql(read_all('grant', 'deprived'));
my %old = map { $_ => session($_, 'LISTEN store') } 'deprived', 'postgres';
sql('DROP EXTENSION store');
is_refused('after DROP EXTENSION');
sql('CREATE EXTENSION store');
$marker = put_secret();
ok(hears($old{postgres}, $marker), 'a superuser hears of the next store');
unlike(finish($old{deprived}), qr/$marker/, 'one with rights on the last one does not');

# ----------------------------------------------------------------------------
# Listeners that do not read: only those of the store are ended
# ----------------------------------------------------------------------------

finish($_) for $late, $listener, @sessions{ sort keys %staying }, $old{postgres};
sql('CREATE DATABASE elsewhere');
$node->append_conf('postgresql.conf',
	"store.notify_queue_limit = 0.000005\nstore.max_apply_delay = '300ms'\n");
$node->reload;
$listener = session('postgres', 'LISTEN "store/key"');
my $foreign = session('stranger', '\c elsewhere', 'LISTEN store', 'BEGIN', 'SELECT 1');
my $neighbor = session('stranger', 'LISTEN anything', 'BEGIN', 'SELECT 1');
my $idle = session('postgres', 'LISTEN "store.Pod"', 'BEGIN', 'SELECT 1');

# On PostgreSQL 19, only a listener with a pending notification holds back the queue.
$node->safe_psql('elsewhere', 'NOTIFY store');
sql('NOTIFY anything');
sql(q{SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Pod', 'metadata',
	jsonb_build_object('name', repeat('long-', 40) || i)))) FROM generate_series(1, 300) AS i});
$node->poll_query_until('postgres', q{SELECT count(*) = 0 FROM pg_stat_activity
	WHERE usename = 'postgres' AND state = 'idle in transaction'});
like(finish($idle), qr/DETAIL:  The session did not consume its notifications/,
	'a listener of the store is told why it had to go');
StoreCluster::has_problem($node, 'notify_queue_full', 'the listener of another database is named',
	message => qr/"elsewhere"/);
unlike(finish($foreign), qr/FATAL/, 'but not ended');
StoreCluster::has_problem($node, 'notify_queue_full', "so is one of the store's database",
	message => qr/"postgres"/);
unlike(finish($neighbor), qr/FATAL/, 'which has a channel of its own');
ok(hears($listener, 'long-300'), 'others then hear all there is');
finish($listener);

done_testing();
