# Notifications and store.watch() name the origin, position and end of a transaction.
# Bookmarks go to those who ask for them, and a silent channel warns.

use strict;
use warnings;

use Carp;
use JSON::PP;
use KeyObjects;
use List::Util qw(any);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;
use WireClient;

my $node = StoreCluster->server('node');
$node->safe_psql('postgres', <<'SQL');
CREATE EXTENSION store;
CREATE ROLE stranger LOGIN;
CREATE ROLE tenant LOGIN;
SELECT store.grant_read('tenant', NULL, 'ConfigMap', 'shop');
SQL
KeyObjects::install($node);
my $superuser = WireClient->new($node);

sub rows
{
	my ($statement, $session) = @_;
	my $answer = ($session // $superuser)->query($statement);

	croak $answer->{text} if $answer->{sqlstate};
	return map { join ' ', map { $_ // '-' } @$_ } @{ $answer->{rows} };
}

sub value { my ($statement) = @_; return (rows($statement))[-1] }

# Put objects, each given as "KIND/NAMESPACE/NAME", in one transaction.
sub put
{
	my (@objects) = @_;
	my $puts = join ', ',
	  map { "jsonb_build_object('put', object('$_'))" =~ s{/}{', '}gr } @objects;

	return value("SELECT resource_version FROM store.txn('[]', jsonb_build_array($puts))");
}

sub listener
{
	my ($role, @channels) = @_;
	my $session = WireClient->new($node, user => $role);

	rows(qq{LISTEN "$_"}, $session) for @channels;
	return $session;
}

# Return the payloads up to a bookmark that covers all writes so far, each with its channel.
sub heard
{
	my ($session) = @_;
	my $revision = value('SELECT store.barrier()');
	my @heard;

	StoreCluster::poll(
		"a bookmark at $revision",
		sub {
			push @heard,
			  map { +{ channel => $_->[0], %{ decode_json($_->[1]) } } }
			  @{ $session->query('SELECT')->{heard} };
			return any { $_->{type} eq 'BOOKMARK' && $_->{resourceVersion} >= $revision } @heard;
		}) or croak 'no bookmark';
	return @heard;
}

sub summary
{
	my ($channel, @heard) = @_;

	return [
		map { join ' ', $_->{key}{name}, $_->{origin}, $_->{ordinal}, $_->{last} ? 't' : 'f' }
		grep { $_->{channel} eq $channel } @heard
	];
}

sub watched
{
	my ($arguments, $session) = @_;
	my $query = "SELECT name, origin, ordinal, last FROM store.watch($arguments)";

	return [ rows($query, $session) ];
}

# ----------------------------------------------------------------------------
# Origin, position and end
# ----------------------------------------------------------------------------

my $BOOKMARK = '- - - -';
my $scoped = value(q{SELECT store.channel('', 'ConfigMap', 'shop')});
my $all = listener('postgres', qw(store store.ConfigMap store.ConfigMap/key store/bookmarks));
my $tenant = listener('tenant', $scoped, 'store.ConfigMap.shop', 'store/bookmarks');
my $released = listener('postgres', 'store');
my $start = value('SELECT store.barrier()');

put(qw(ConfigMap/lab/a ConfigMap/shop/b Pod/shop/c ConfigMap/shop/d ConfigMap/lab/e Pod/lab/f));
put('ConfigMap/shop/g');

my @everything = ((map { chr(97 + $_) . " sql $_ f" } 0 .. 4), 'f sql 5 t', 'g sql 0 t');
my @of_kind = ('a sql 0 f', 'b sql 1 f', 'd sql 3 f', 'e sql 4 t', 'g sql 0 t');
my @of_tenant = ('b sql 1 f', 'd sql 3 t', 'g sql 0 t');
my @heard = heard($all);

is_deeply(summary('store', @heard), \@everything, 'a bookmark follows all events that it covers');
is_deeply(summary($_, @heard), \@of_kind, "$_ marks its own last event")
  for qw(store.ConfigMap store.ConfigMap/key);
@heard = heard($tenant);
is_deeply(summary($_, @heard), \@of_tenant, "so does $_") for $scoped, 'store.ConfigMap.shop';
is(scalar @{ $released->query('SELECT')->{heard} },
	scalar @everything, 'other listeners get no bookmarks');

is_deeply(watched($start), [ @everything, $BOOKMARK ], 'store.watch() agrees');
is_deeply(watched("$start, 'ConfigMap'"), [ @of_kind, $BOOKMARK ], 'also for a kind');
is_deeply(watched($start, $tenant), [ @of_tenant, $BOOKMARK ], 'and under row-level security');
is_deeply(
	watched("$start, field_selector => 'metadata.name!=f', \"limit\" => 1"),
	[ @everything[ 0 .. 3 ], 'e sql 4 t', $BOOKMARK ],
	'a selector moves the end, and a limit does not');
is_deeply(watched("0, 'Pod', 'lab'"), [ 'f sql - -', $BOOKMARK ], 'a state is no transaction');

$start = value('SELECT store.barrier()');
rows("SELECT put('/$_/configmaps/shop/same', object('ConfigMap', 'shop', 'same'))")
  for qw(blue green);
rows(q{SELECT del('/green/configmaps/shop/same')});

my @of_origins = map { "same /$_ 0 t" } qw(blue green green);
is_deeply(summary('store', heard($all)), \@of_origins, 'notifications name the API server');
is_deeply(watched($start), [ @of_origins, $BOOKMARK ], 'and so do watch rows');
is_deeply(watched("0, origin => '/blue'"), [ 'same /blue - -', $BOOKMARK ], 'and states');

rows(q{SELECT put('/' || repeat(chr(1), 1900) || '/pods/shop/odd', object('Pod', 'shop', 'odd'))});
is_deeply(
	summary('store', heard($all)),
	[ 'odd /' . "\1" x 252 . ' 0 t' ],
	'an origin that does not fit is cut');

# ----------------------------------------------------------------------------
# Bookmarks
# ----------------------------------------------------------------------------

heard($tenant);
is_deeply([ grep { $_->{type} ne 'BOOKMARK' } heard($tenant) ],
	[], 'a quiet channel has bookmarks');
is(WireClient->new($node, user => 'stranger')->query('LISTEN "store/bookmarks"')->{sqlstate},
	'42501', 'a role without a grant gets none');
$_->hang_up for $all, $released;

my $former = listener('tenant', 'store/bookmarks');
$tenant->hang_up;
rows(q{SELECT store.revoke_read('tenant', NULL, 'ConfigMap', 'shop')});
ok(StoreCluster::poll('the session to end', sub { $former->query('SELECT')->{closed} }),
	'nor does one that has lost its grant');
rows(q{SELECT store.grant_read('tenant', NULL, 'ConfigMap', 'shop')});

# ----------------------------------------------------------------------------
# Warnings
# ----------------------------------------------------------------------------

sub warned
{
	my (@channels) = @_;

	return [
		grep {
			my $answer = $superuser->query(qq{LISTEN "$_"; UNLISTEN *});
			croak $answer->{text} if $answer->{sqlstate};
			$answer->{text} =~ /WARNING.*no notifications on channel "\Q$_\E"/s
		} @channels
	];
}

my @silent = (
	qw(store. store..shop store.Pod. store.Pod.* store.* store/ store/keys store/Pod store.pods
	  store.Pod/key/key store.apps/v1/Deployment store.apps.Deployment store.postgresql
	  store/bookmarks/key store/sql::pods:*),
	'store.Pod,Service');
is_deeply(warned(@silent), \@silent, 'a channel that stays silent warns');
rows(q{SELECT put('/blue/acid.example.com/postgresqls/shop/db',
	object('postgresql', 'shop', 'db') || '{"apiVersion": "acid.example.com/v1"}')});
is_deeply(
	warned(
		qw(store store/key store.Boat store.Pod.shop/key store.Pod.a.b store/bookmarks storefront
		  store.postgresql), $scoped),
	[],
	'other channels do not');
is(($node->psql('template1', 'LISTEN "store.pods"'))[2], '', 'another database does not warn');

# A mirrored object has the resourceVersion of its source, also when it leaves a selector.
my ($unmirrored) = rows('SELECT store.barrier()');
rows(<<"SQL") for [ 9001, 'a' ], [ 9002, 'b' ];
SELECT put('/mirror/pods/shop/web', '{"metadata":{"resourceVersion":"$_->[0]","name":"web",'
	'"namespace":"shop","labels":{"team":"$_->[1]"}},"apiVersion":"v1","kind":"Pod"}'::text)
SQL
is_deeply(
	[
		rows(qq{SELECT type, object #>> '{metadata,resourceVersion}'
			FROM store.watch($unmirrored, 'Pod', label_selector => 'team=a', origin => '/mirror')
			WHERE type <> 'BOOKMARK'})
	],
	[ 'ADDED 9001', 'DELETED 9002' ],
	'a watch keeps the resource versions of a mirror');

done_testing();
