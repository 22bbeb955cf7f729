# storectl recover when the replaced cluster returns with writes that the recovered one lacks.

use strict;
use warnings;

use InitCluster qw(deploy port crash start sql await);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use StorectlGuards qw(refuses files);
use Test::More;

my ($top, @names) = deploy();
my @recover = ('recover', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
my $directory = sub { files("$top/certs") };
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

sub put { my ($name) = @_; return 'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')' }

sub stop_applying
{
	my ($name) = @_;
	my $pid =
	  sql($name, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store apply worker'});

	sql($name, 'CHECKPOINT');
	return kill('STOP', $pid) || die "no apply worker on $name";
}

await($_, 'SELECT store.barrier() > 0') for @names;

# Of two writes that a lacks, only b applies the first, and nobody the second.
crash('a');
await($_, 'SELECT store.barrier() > 0') for qw(b c);
stop_applying('c');
sql('b', put('applied'));
stop_applying('b');
my $last_index = sql('b', 'SELECT last_index FROM store.status');
sql('b', 'SET statement_timeout = 2000;' . put('logged'));
await($_, "SELECT last_index > $last_index FROM store.status") for qw(b c);
crash(qw(b c));

start('a');
fails([@recover], 5, qr/discarded: any that are known only to b, c\./,
	'the prompt says what is lost');
my ($status, $out, $err) = capture('storectl', @recover, '--yes');
like("$status $err", qr/^4 .*only member of a new cluster/s, 'a is recovered');
unlike($err, qr/store\.rejoin/, 'the hint for users of SQL is left out');
like($out, qr/"b" is missing: .*member replace b=HOST/, 'a machine can be gone for good');
sql('a', put('recovered'));

for my $name (qw(b c))
{
	start($name);
	await($name, q{SELECT problem ~ 'was replaced' FROM store.status});
	crash($name);
}
start($_) for qw(b c);
$out = fails([ @recover, '--dry-run' ], 1, qr/separate clusters/, 'each side has writes');
like($out, qr/applied \(ConfigMap\): read it on b$/m, 'the member to read from is named');
like($out, qr/logged \(ConfigMap\): only in the log of b and c\n.*tables show 1 of these/,
	'so is the write that no table shows');

my ($section) = $out =~ /see "(.*)" in forks.md/;
my $manual = join '', map { slurp_file("$ENV{TESTDIR}/doc/$_") }
  qw(forks.md backup.md export-import.md);
my ($rescue) = $manual =~ /^## \Q$section\E\n.*?^```sh\n(.*?)^```/ms;
{
	local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($top, port('c'), 'postgres');
	($status) = capture('bash', '-ec', "cd $top; umask 022\n" . ($rescue // 'false'));
}
is($status, 0, 'the documented rescue runs');
like(-e "$top/rescued" && slurp_file("$top/rescued"), qr/^(?=.*"applied").*"logged"/s,
	'it exports the writes of the log');
is(sql('a', 'SELECT store.barrier() > 0'), 't', 'and leaves the recovered cluster alone');
is((stat "$top/rescued")[2] & oct(77), 0, 'the export is private');

my ($export) = $rescue =~ /^(psql .*\n.*)/m;
{
	local @ENV{qw(PGPORT PGDATABASE)} = (port('a'), 'template1');
	capture('bash', '-c', "cd $top; " . $export =~ s{\$PWD/rescue}{$top}r);
}
ok(-s "$top/rescued", 'a rescue that cannot recover the copy keeps the last export');

# The manual's other recipes that save Secrets with psql.
for my $file (qw(backup.snapshot resources))
{
	my ($recipe) = grep { /^psql .*store\.(?:snapshot|export)\(.*\Q$file\E/ms }
	  $manual =~ /^```sh\n(.*?)^```/gms;
	local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($top, port('a'), 'postgres');

	capture('bash', '-c', "cd $top; umask 022\n$recipe");
	my ($mode, $size) = (stat "$top/$file")[ 2, 7 ];
	ok($size && !($mode & oct(77)), "$file is private");
	($status) = capture('bash', '-c', "cd $top; export PGDATABASE=template1\n$recipe");
	ok($status && $size == -s "$top/$file", "a failure is reported, and keeps $file");
	next unless $file eq 'resources';
	($recipe) = grep { /store\.import\(/ } $manual =~ /^```sh\n(.*?)^```/gms;
	is((capture('bash', '-c', "cd $top\n$recipe"))[0], 0, 'the export can be imported');
	($status) = capture('bash', '-c', "cd $top\n" . $recipe =~ s/FROM 'resources'/FROM 'missing'/r);
	isnt($status, 0, 'an import that cannot read its file fails');
}

crash('a');
refuses($directory, [ @recover, '--yes' ], 3, qr/recovered cluster.*are unreachable.*--from b/s,
	'detached members do not replace the recovered cluster');
start('a');
await('a', 'SELECT store.barrier() > 0');
succeeds([ @recover, qw(--yes --from a) ], 'the returning members are rebuilt');
succeeds([ 'status', @recover[ 1, 2 ] ], 'the cluster is healthy at once');

# The replaced cluster elects a leader while the recovered one is down.
crash(qw(b c));
await('a', 'SELECT leader IS NULL FROM store.status');
fails([ @recover, '--yes' ], 4, qr/founding/, 'a is recovered again');
crash('a');
start($_) for qw(b c);
await($_, 'SELECT store.barrier() > 0') for qw(b c);
refuses($directory, [ @recover, '--yes' ], 3, qr/are unreachable; their writes would be lost/,
	'the replaced cluster is not chosen');
refuses($directory, [ 'init', "$top/certs/b", '-D', "$top/b" ],
	0, qr/which was recovered as/, 'init warns of it');
refuses($directory, [ @recover, qw(--from b) ], 5, qr/is given up.*Keep its members off/,
	'going back needs a confirmation');
my $before = $directory->();
$out = fails([ @recover, qw(--from b --yes) ], 4, qr/is given up/, 'going back');
unlike($out, qr/start it/, 'the abandoned member is not to be started');
isnt($directory->(), $before, 'the choice is recorded');

done_testing();
