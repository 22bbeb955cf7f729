# storectl grant --replicate converts local grants, and gives no role more than it had.

use strict;
use warnings;

use AccessClients qw(curl etcd put_key psql_as);
use File::Path;
use InitCluster qw(deploy port crash start sql catch_up);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use StorectlAdvice;
use Test::More;

my ($top, @names) = deploy(qw(-c fsync=off -c shared_buffers=16MB));
my $certs = "$top/certs";
local $ENV{STORECTL_CERTS} = "$certs/admin";

sub everywhere { my ($query) = @_; is(sql($_, $query), '', 'setup') for @names; return }
sub listing { return succeeds([qw(grant --list)], 'list') =~ s/[ ]+/ /grx }

succeeds([ 'certs', '-d', $certs, qw(--client kube) ], 'a certificate');
succeeds([ 'grant', '--local', @$_ ], "grant @$_[0, 1]")
  for [qw(kube write-keys --prefix /registry/ --create)], [qw(kube read-keys --key /m --from-key)],
  [ qw(deployer write -n), q{it's}, '--password-stdin', \"its password\n" ],
  [ qw(deployer read --kind Secret --api-group), '', '-n', '' ],
  [qw(deployer read --origin /registry)], [qw(operator admin --create)],
  [qw(shared monitor --create)], [qw(limited read --create)], [qw(altered read -n x --create)];
everywhere(<<'SQL');
CREATE TABLE its_own (); ALTER TABLE its_own OWNER TO shared;
CREATE POLICY label ON store.resources AS RESTRICTIVE TO limited USING (labels ? 'public');
DO $$ BEGIN
	EXECUTE (SELECT string_agg(format('ALTER POLICY %I ON store.%I USING (%s AND name = ''y'')',
		policyname, tablename, qual), ';') FROM pg_policies WHERE roles = '{altered}');
END $$
SQL
sql(c => q{SELECT store.grant_keys('kube', 'write', '/missed/')});
like((storectl(qw(snapshot save), "$top/file"))[2], qr/lacks[ ]the[ ]local[ ]grants.*kube/x,
	'a backup says what it lacks');

my $before = listing();
crash('c');
fails([qw(grant --replicate --yes)], 3, qr/could[ ]not[ ]compare/x, 'all members must answer');
start('c');
catch_up(@names);
fails([qw(grant --replicate)], 5, qr{only[ ]c[ ]had[ ]it:[ ]kube[ ]write-keys.*disagree}sx,
	'it asks where they disagree');
is(listing(), $before, 'and changes nothing without an answer');

my $password =
  "host=127.0.0.1 port=${\port('b')} dbname=postgres user=deployer password='its password'";
for my $step (qw(adopt_role grant_access revoke_read))
{
	StorectlAdvice::killed_after($step, qw(grant --replicate --yes));
	ok(StoreCluster::poll('c', sub { put_key("$certs/kube", c => '/registry/k', 1) eq '0' }),
		"an etcd client works after $step");
	is(psql_as($password, q{SELECT store.read_access('Pod', 'it''s', '', 'sql')}),
		'all', 'and a SQL one');
}
succeeds([qw(grant --replicate --yes)], 'the conversion');
is(listing(), <<'TEXT', 'the grants are the same, and all that can be are replicated');
ROLE LOGIN ACCESS SCOPE STORED
deployer password read --api-group "" --kind Secret --namespace "" replicated
deployer password read --origin /registry replicated
deployer password write --namespace it's replicated
kube certificate read-keys --key /m --from-key replicated
kube certificate write-keys --prefix /registry/ replicated
limited host read - local
operator certificate admin - replicated
operator certificate monitor - replicated
operator certificate read --any-origin replicated
operator certificate write - replicated
shared host monitor - replicated
TEXT
is(put_key("$certs/kube", $_, '/missed/k', 1), 7, "$_ lacks the disputed grant") for @names;
is(put_key("$certs/kube", $_, '/registry/k', 1), 0, 'and has the others') for @names;
like(succeeds([qw(grant --replicate)], 'a repetition'), qr/replicated[ ]0/x, 'has nothing to do');

# A local grant stays while a member cannot apply the replicated one.
succeeds([qw(grant --local late monitor --create)], 'a further local grant');
sql(c => 'ALTER ROLE store_access_monitor RESET store.cluster_role');
fails([qw(grant --replicate --yes)], 1, qr/local[ ]grants[ ]were[ ]kept/x, 'a member has a clash');
is(sql(c => q{SELECT has_table_privilege('late', 'store.status', 'SELECT')}),
	't', 'the role keeps its access there');
sql(c => q{ALTER ROLE store_access_monitor SET store.cluster_role = 'group'});
succeeds([qw(grant --replicate --yes)], 'the repetition');

# A token ends with its password, also on a member whose role cannot be changed.
my @kube = ("$certs/kube", 'b');
succeeds([ qw(grant holder read-keys --password-stdin), \"first\n" ], 'a role with a password');
my $token = etcd(@kube, 'auth/authenticate', name => 'holder', password => 'first')->{token};
my @range = curl(@kube, '/v3/kv/range', '-H', "Authorization: $token", '-d', '{"key": "AQ=="}');
like((capture(@range))[1], qr/revision/x, 'its token works');
sql(b => 'ALTER ROLE holder CREATEDB');
storectl(qw(grant holder read-keys --password-stdin), \"second\n");
like((capture(@range))[1], qr/not[ ]up[ ]to[ ]date/x, 'until the password is changed');
sql(b => 'ALTER ROLE holder NOCREATEDB');

# Setting the same password again would end the role's sessions.
my $VERIFIER = q{SELECT rolpassword FROM pg_authid WHERE rolname = 'deployer'};
my $verifier = sql(a => $VERIFIER);
succeeds([ qw(grant deployer monitor --password-stdin), \"its password\n" ], 'the same password');
is(sql(a => $VERIFIER), $verifier, 'changes nothing');
crash('c');
succeeds([ qw(grant deployer monitor --password-stdin), \"another\n" ], 'a majority is enough');
like(psql_as($password, 'SELECT 1'), qr/authentication[ ]failed/x, 'to change it');
succeeds([qw(grant kube --drop)], 'and to drop a converted role');
fails([qw(grant limited read --revoke)], 3, qr/allow-partial/x, 'but not for a local grant');
start('c');
catch_up('c');
is(sql($_, q{SELECT store.await_access(); SELECT to_regrole('kube') IS NULL}), "\nt",
	"the role is gone on $_")
  for @names;

# A custom policy on a role of the cluster reaches a rebuilt member before the role can log in.
everywhere(q{CREATE POLICY narrow ON store.resources AS RESTRICTIVE TO deployer USING (false)});
crash('c');
File::Path::remove_tree("$top/c");
succeeds([ 'init', "$certs/c", '-D', "$top/c", '-c', "unix_socket_directories=$top" ], 'init');
is(psql_as($password =~ s/port=\d+/port=${\port('c')}/rx . ' password=another',
		q{SELECT store.read_access('Pod', 'it''s', '', 'sql')}), 'some', 'the policy holds there');
is(sql(c => 'SELECT count(*) FROM store_internal.compare_members(store_internal.ask_members())'),
	0, 'and the members do not differ');
succeeds([qw(member sync --from a --yes)], 'member sync');
is(sql(b => $VERIFIER), sql(c => $VERIFIER), 'leaves the replicated roles alone');

done_testing();
