# storectl as a Python package, with the newest Python and libraries, on a machine without
# PostgreSQL.
#
# pip installs a wheel and pipx a git URL.  The sources are then deleted, and each
# installation administers a three-member TLS cluster.

use strict;
use warnings;

use File::Basename;
use File::Path qw(rmtree);
use InitCluster qw(deploy port sql await catch_up);
use JSON::PP;
use MIME::Base64;
use MirrorSuite qw(run_suite);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Storectl qw(capture storectl);
use Test::More;

my $SECRET = 'hunter2hunter2';
my $source = $ENV{TESTDIR};
my $home = PostgreSQL::Test::Utils::tempdir_short;
my %bindir = (wheel => "$home/venv/bin", git => "$home/bin");
my $python = "$home/venv/bin/python";
seed();

sub must
{
	my (@command) = @_;
	my ($status, $out, $err) = capture(@command);

	die "@command: status $status\n$err$out" if $status ne '0';
	return $out =~ s/\n$//r;
}

sub install
{
	my $tools = must('env', '-C', $source, 'bash', '-c',
		'. scripts/lib.sh; . scripts/tools.sh; provide_storectl_wheels');
	my @git = ('git', '-C', "$home/store", qw(-c user.name=test -c user.email=test@localhost));

	local @ENV{qw(PIP_NO_INDEX PIP_FIND_LINKS)} = (1, "$tools/wheels");
	local @ENV{qw(HOME PIPX_HOME PIPX_BIN_DIR)} = ($home, "$home/pipx", $bindir{git});
	must(qw(mkdir -p), "$home/store/contrib");
	must(qw(cp -R), "$source/contrib/storectl", "$home/store/contrib");
	must(qw(cp), "$source/.gitignore", "$home/store");
	must(@git, split) for 'init -q', 'add .', 'commit -q -m storectl';

	must("$tools/bin/pip", qw(wheel --no-deps -w), $home, "$home/store/contrib/storectl");
	is(must(@git, qw(status --porcelain)), '', 'building a wheel leaves the checkout clean');
	must("$tools/bin/python", qw(-m venv --without-pip), "$home/venv");
	must("$tools/bin/pip", '--python', $python, 'install', glob "$home/storectl-*.whl");
	must("$tools/bin/pipx", 'install', "git+file://$home/store#subdirectory=contrib/storectl");
	rmtree("$home/store");
	return;
}

install();
my ($top, @names) = deploy();
catch_up(@names);

sub on_laptop
{
	my ($way, @command) = @_;

	return capture(qw(env -i -C), $home, "HOME=$home", "PATH=$bindir{$way}",
		'PYTHONWARNINGS=error,ignore::ResourceWarning', "STORECTL_CERTS=$top/certs/admin",
		@command);
}

my $version = sql('a', "SELECT extversion FROM pg_extension WHERE extname = 'store'");
ok(-e "$home/storectl-$version-py3-none-any.whl", 'the wheel has the version of the extension');
is((on_laptop('wheel', qw(python -m storectl --version)))[1], "storectl $version\n", 'python -m');

for my $way (qw(wheel git))
{
	my $log = '';
	my $storectl = sub {
		my (@words) = @_;
		my ($status, $out, $err) = on_laptop($way, qw(storectl --verbose), @words);

		is($status, 0, "$way: $words[0]") or diag("$err$out");
		$log .= $err;
		return $out;
	};
	my $json = sub { decode_json($storectl->(@_)) };
	my $await_health = sub {
		StoreCluster::poll('health', sub { (on_laptop($way, qw(storectl status)))[0] eq '0' });
	};

	$await_health->();
	is_deeply([ map { $_->{name} } @{ $json->(qw(status --json)) } ],
		\@names, "$way: status lists the members");

	$storectl->('grant', $way, qw(write --kind Secret -n), $way, '--password-stdin', \$SECRET);
	my @as_role = ('-n', $way, '--dsn', "user=$way password=$SECRET sslcert=none");
	my $value = encode_base64($SECRET, '');
	$storectl->(qw(apply -f -), @as_role,
		\"{apiVersion: v1, kind: Secret, metadata: {name: db-of-$way}, data: {k: $value}}");
	is($json->(qw(get secret -o json), "db-of-$way", @as_role)->{data}{k},
		$value, "$way: the new role reads what it applied");

	$storectl->(qw(history -n), $way, '--html', "$way.html");
	like(slurp_file("$home/$way.html"), qr/<style.*db-of-$way/s, "$way: the page has the change");

	my ($follower) = grep { sql($_, 'SELECT state FROM store.status') eq 'follower' } @names;
	$storectl->('switchover', $follower);
	is(sql($follower, 'SELECT state FROM store.status'), 'leader', "$way: the leader changed");
	$storectl->('verify');

	$storectl->(qw(snapshot save), "$way.snapshot");
	is( $json->(qw(snapshot status --json), "$way.snapshot")->{resources},
		sql($follower, 'SELECT count(*) FROM store.resources'),
		"$way: the snapshot has all resources");

	my $new = "$way-member";
	my $address = join ':', '127.0.0.1', map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
	my @init = ('init', "$top/certs/$new", '-D', "$top/$new");
	$storectl->(qw(member add), "$new=$address");
	my ($status, undef, $err) = on_laptop($way, 'storectl', @init, '--bindir', $bindir{$way});
	like("$status $err", qr/^1 storectl: error: could not find PostgreSQL/, "$way: init refuses");
	ok(!-e "$top/$new", "$way: and creates nothing");
	($status, undef, $err) = storectl(@init, qw(--verbose -c), "unix_socket_directories=$top");
	is($status, 0, "$way: init on the member's machine") or diag($err);
	$log .= $err;
	await('a', 'SELECT count(*) = 4 FROM store.members');
	$await_health->();
	$storectl->(qw(member remove --yes), $new);
	await('a', 'SELECT count(*) = 3 FROM store.members');
	InitCluster::crash($new);

	like($log, qr/connecting to .*port=${\ port($_)}\b/, "$way: the log shows $_") for @names;
	my $hex = unpack 'H*', $SECRET;
	unlike($log, qr/$SECRET|\Q$value\E|$hex|SCRAM-SHA-256\$\d|PRIVATE KEY/,
		"$way: the log has no secret");
}

rmtree(glob "$home/pipx/venvs/storectl/lib/*/site-packages/psycopg");
like((on_laptop('git', qw(storectl status)))[2], qr/hint: .*pipx reinstall/, 'a hint for pipx');
InitCluster::crash(@names);

# Other files run these with the libraries of the distribution.  test_creation.py is
# about the machine of a member.  The slow ones are left to "make check-storectl-newest".
my $is_full = $ENV{STORE_ALL_VARIANTS};
my %is_left_out = map { ("test_$_.py" => 1) } 'creation',
  $is_full ? () : qw(api_mirror etcd_format kubeconfig revert_mirror);
my $node = StoreCluster->server('node', conf => 'fsync = off');
$node->safe_psql('postgres', 'CREATE EXTENSION store; SELECT store.barrier()');
local @ENV{qw(PGHOST PGPORT PATH)} = ($node->host, $node->port, "$bindir{wheel}:$ENV{PATH}");
local $ENV{CA_DIRECTORY} = "$top/certs";
for my $file (grep { !$is_left_out{ basename($_) } } glob "$source/test/storectl/test_*.py")
{
	my ($status, undef, $err) =
	  capture($python, qw(-B -W error -W ignore::ResourceWarning), $file);

	is($status, 0, basename($file)) or diag($err);
}
run_suite('migration.py') if $is_full;

done_testing();
