# A real kube-apiserver through a CA rotation, and through the loss of all members.

use strict;
use warnings;

use AccessClients qw(etcd key put_key login psql_as);
use File::Path qw(remove_tree);
use InitCluster qw(deploy port etcd_url crash sql);
use Kubernetes;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use Test::More;

plan skip_all => 'needs kube-apiserver'
  unless grep { -x "$_/kube-apiserver" } split /:/x, $ENV{PATH};

my @SETTINGS = qw(-c fsync=off -c shared_buffers=16MB);
my ($top, @names) = deploy(@SETTINGS);
my $certs = "$top/certs";
local $ENV{STORECTL_CERTS} = "$certs/admin";

sub init
{
	my ($name, $directory) = @_;

	return [ 'init', $directory // "$certs/$name", '-D', "$top/$name", @SETTINGS,
		'-c', "unix_socket_directories=$top" ];
}

sub rotate { my (@step) = @_; return [ 'certs', '-d', $certs, '--rotate-ca', @step ] }
sub copy_of { my ($from, $to) = @_; capture('cp', '-r', $from, "$top/$to"); return "$top/$to" }

succeeds([qw(tenant add kube)], 'a tenant');
succeeds([ 'certs', '-d', $certs, qw(--client nightly --client app) ], 'certificates');
succeeds([qw(grant nightly backup --create)], 'a backup job');
succeeds([qw(grant app read-keys --create)], 'a client');
succeeds([ qw(grant deployer write -n shop --password-stdin), \"its password\n" ], 'a SQL role');

# The API server's own certificate is not part of the rotation.
my $files = copy_of("$certs/a", 'serving');
symlink "$certs/kube/client.$_", "$files/kube.$_" for qw(crt key);
my $kubernetes = Kubernetes->new(undef, files => $files, as => 'kube', prefix => '/kube',
	urls => [ map { etcd_url($_) } @names ], flags => ["--etcd-cafile=$certs/kube/ca.crt"]);

sub restart_api
{
	$kubernetes->stop('kube-apiserver');
	return $kubernetes->start_api("--etcd-cafile=$certs/kube/ca.crt");
}

sub api_writes
{
	my ($name) = @_;

	return StoreCluster::poll("namespace $name",
		sub { ($kubernetes->try_kubectl(qw(create namespace), $name))[0] == 0 });
}

# Do only what each step prints.
my $leaked = copy_of("$certs/admin", 'leaked');
my $outdated;
for my $step ([qw(trust reissue)], [qw(reissue drop)], [qw(drop finish)])
{
	my $printed = succeeds(rotate($step->[0]), $step->[0]);

	succeeds(init($_), "init $_") for $printed =~ /storectl[ ]init/x ? @names : ();
	$outdated = copy_of("$certs/c", 'outdated') if $step->[0] eq 'reissue';
	if ($printed =~ /restart/x)
	{
		like($printed, qr/connected:[ ]kube[ ]at[ ]127/x, 'it names the API server');
		fails(rotate($step->[1]), 1, qr/kube[ ]at[ ]127.*restart/sx, "$step->[1] would cut it off");
		restart_api();
	}
	ok(api_writes($step->[0]), 'the API server writes');
}
succeeds(rotate('finish'), 'finish');
ok(api_writes('finished'), 'and still does');

# A wiped member with a directory from the middle of the rotation.
capture('cp', "$certs/ca.crt", "$leaked/ca.crt");
crash('c');
remove_tree("$top/c");
succeeds(init(c => $outdated), 'a member is set up from an outdated directory');
like(psql_as(login($leaked, c => 'store_admin'), 'SELECT 1'), qr/unknown[ ]ca/x,
	'without the retired CA');
capture('cp', "$outdated/ca.crt", "$top/c/store-certs/ca.crt");
sql(c => 'SELECT pg_reload_conf()');
ok(StoreCluster::poll('the refusal', sub {
	psql_as(login($leaked, c => 'store_admin'), 'SELECT 1') =~ /revoked/x
	  && put_key($leaked, c => '/k', 1) eq '7' }), 'which it refuses even if its file has it');

# All machines are lost.  One certificate was revoked after the last backup.
my $backups = PostgreSQL::Test::Utils::tempdir();
my @backup = (qw(snapshot save), $backups, qw(--keep 2 --history --certs), "$certs/nightly");
etcd("$certs/admin", a => 'auth/user/add', name => 'root', password => 'root password');
is((storectl(@backup))[2], '', 'the scheduled backup has nothing to warn of');
succeeds([ qw(snapshot save), "$top/prefix", qw(--prefix /kube/ --certs), "$certs/nightly" ],
	'the job can also save a prefix');
my $revoked = copy_of("$certs/app", 'revoked');
succeeds([ 'certs', '-d', $certs, qw(--revoke app) ], 'a revocation');
crash(@names);
remove_tree("$top/$_") for @names;
succeeds(init($_), "init $_") for @names;
succeeds([qw(grant early monitor --create)], 'a grant does not make the new cluster nonempty');
my ($restored, undef, $warnings) = storectl(qw(snapshot restore --yes), glob "$backups/*");
is($restored, 0, 'restore') or diag($warnings);
unlike($warnings, qr/restore \s a \s backup/x, 'it does not advise a restore');

ok(api_writes('restored'), 'the API server works again');
like($kubernetes->kubectl(qw(get namespaces)), qr/finished/x, 'with its objects');
for my $name (@names)
{
	my $login = "host=127.0.0.1 port=${\port($name)} dbname=postgres user=deployer";

	is(psql_as("$login password='its password'", qq{SELECT op FROM store.put('{"kind": "A",
			"apiVersion": "v1", "metadata": {"namespace": "shop", "name": "$name"}}')}),
		'Created', "the SQL role writes through $name");
	like(psql_as("$login password=wrong", 'SELECT 1'), qr/authentication[ ]failed/x,
		'only with its password');
	is(etcd($revoked, $name, 'kv/range', key => key('k'))->{code}, 7, 'the revocation holds');
}
succeeds(\@backup, 'the backup job works again');
like(succeeds([qw(grant --list)], 'the listing'),
	qr{deployer\s+password\s+write\s+--namespace[ ]shop.*early.*--prefix[ ]/kube/}sx,
	'has the grants of the backup, and the later one');
ok(StoreCluster::poll('the status', sub { (storectl('status'))[1] !~ /role|grant/x }),
	'the status has nothing about roles');

done_testing();
