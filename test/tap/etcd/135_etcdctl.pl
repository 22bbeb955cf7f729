# What etcdctl can do with this store: each command that it documents is run, and the
# table in doc/etcd.md is what comes of it.  WRITE=1 writes the table anew.

use strict;
use warnings;

use FindBin;

use Borrowed;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;

# Debian's is old; a newer one on the path is better.
my ($etcdctl) = sort { version_of($b) cmp version_of($a) } grep { -x }
  Borrowed::program('etcdctl'), map { "$_/etcdctl" } split /:/, $ENV{PATH};

sub version_of
{
	my ($program) = @_;
	my ($major, $minor) = `$program version` =~ /version: (\d+)\.(\d+)/;

	return sprintf '%03d.%03d', $major // 0, $minor // 0;
}

my $cluster = StoreCluster->new(nodes => 2, steady => 1);
my @endpoints;
for my $node ($cluster->nodes)
{
	my $address = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();

	push @endpoints, $address;
	$node->append_conf('postgresql.conf',
		"store.etcd_anonymous_role = 'postgres'\nstore.etcd_listen = '$address'\n");
	$node->reload;
}
my ($leader) = ($cluster->wait_for_leader);
my $endpoints = join ',', @endpoints;

# Run a command to its end, or until what it says or does is as wanted; what it said, and
# its complaints.
sub run
{
	my ($arguments, $input, $until) = @_;
	my ($said, $complaints) = ('', '');
	my $who = $arguments =~ /--endpoints/ ? '' : "--endpoints=$endpoints ";
	my @timeouts = map { "--$_-timeout=${TIMEOUT}s" } qw(dial command);
	my $run = IPC::Run::start([ $etcdctl, @timeouts, split(' ', $who . $arguments) ],
		'<', \($input // ''), '>', \$said, '2>', \$complaints, IPC::Run::timer($TIMEOUT));

	if ($until)
	{
		StoreCluster::poll($arguments, sub { $run->pump_nb; return $until->($said); });
		$run->kill_kill;
	}
	else
	{
		$run->finish;
	}
	return wantarray ? ($said, $complaints) : $said;
}

sub sql
{
	return $leader->safe_psql('postgres', $_[0]);
}

sub has_key
{
	my ($prefix) = @_;

	return sub {
		return sql("SELECT count(*) FROM store.keys"
			  . " WHERE substr(key, 1, length('$prefix')) = '$prefix'");
	};
}

StoreCluster::poll('endpoints',
	sub { join('', run('endpoint health')) =~ /(?:.*is healthy.*\n){2}/ });
my $folder = PostgreSQL::Test::Utils::tempdir();
my $lease = run('lease grant 1000') =~ /lease (\S+) granted/ ? $1 : 'none';

# A command; how it is tried; what it then says, or undef if it is to be refused; what to
# feed it, when it has done enough; and what there is to say of it.
my @tries = (
	[ 'put', 'put greeting hello', qr/^OK/ ],
	[ 'get', 'get greeting', qr/^greeting\nhello/ ],
	[
		'txn', 'txn', qr/^SUCCESS\n\nOK/,
		"value(\"greeting\") = \"hello\"\n\nput greeting hi\n\n\n"
	],
	[
		'watch', 'watch --rev=1 greeting', qr/PUT\ngreeting\nhi/, '',
		sub { $_[0] =~ /PUT\ngreeting\nhi/ }
	],
	[ 'lease grant', 'lease grant 100', qr/granted with TTL\(100s\)/ ],
	[ 'lease keep-alive', "lease keep-alive --once $lease", qr/keepalived with TTL\(1000\)/ ],
	[ 'lease timetolive', "lease timetolive $lease", qr/granted with TTL\(1000s\)/ ],
	[ 'lease list', 'lease list', qr/$lease/ ],
	[ 'lease revoke', "lease revoke $lease", qr/revoked/ ],
	[
		'make-mirror',
		"make-mirror --prefix=greeting --dest-prefix=mirrored $endpoints[0]",
		qr/^/, '', has_key('mirrored')
	],
	[ 'lock', 'lock door echo open', qr/^open/ ],
	[ 'elect', 'elect office me', qr/^me$/m, '', sub { $_[0] =~ /^me$/m } ],
	[ 'del', 'del greeting', qr/^1/ ],
	[ 'compaction', 'compaction 5', qr/^compacted/ ],
	[ 'endpoint health', 'endpoint health --cluster', qr/(?:.*is healthy.*\n){2}/ ],
	[ 'endpoint status', 'endpoint status --cluster', qr/(?:.*, 3\.6\.\d+, .*\n){2}/ ],
	[ 'endpoint hashkv', 'endpoint hashkv --cluster', qr/^\S+, (\d+).*\n\S+, \1\b/ ],
	[ 'member list', 'member list', qr/(?:.*started, .*http:.*\n){2}/ ],
	[
		'move-leader',
		'move-leader ' . sql('SELECT to_hex(node_id) FROM store.members WHERE NOT leader'),
		qr/^Leadership transferred/
	],
	[ 'alarm list', 'alarm list', qr/^$/ ],
	[ 'alarm disarm', 'alarm disarm', qr/^$/ ],
	[
		'defrag', 'defrag --cluster', qr/(?:.*Finished.*\n){2}/, '', undef,
		'A no-op; autovacuum reclaims space'
	],
	[ 'auth status', 'auth status', qr/Authentication Status: false/ ],
	[
		'check perf', 'check perf', qr/^/, '', has_key('/etcdctl-check-perf/'),
		'Runs; the verdict depends on the machine'
	],
	[
		'check datascale', 'check datascale', qr/^/, '', has_key('/etcdctl-check-datascale/'),
		'Reports the memory of `store-etcd` only'
	],
	[ 'member add', 'member add new --peer-urls=http://127.0.0.1:1' ],
	[ 'member remove', 'member remove 2' ],
	[ 'member promote', 'member promote 2' ],
	[ 'member update', 'member update 2 --peer-urls=http://127.0.0.1:1' ],
	[ 'snapshot save', "snapshot save $folder/saved --endpoints=$endpoints[0]", qr/saved at/ ],
	(map { [ "downgrade $_", "downgrade $_ 3.5" ] } qw(validate enable cancel)),
	[ 'role add', 'role add reader', qr/Role reader created/ ],
	[ 'role grant-permission', 'role grant-permission reader read a', qr/Role reader updated/ ],
	[ 'role get', 'role get reader', qr/KV Read:\s+a$/m ],
	[ 'role list', 'role list', qr/^reader$/ ],
	[ 'role revoke-permission', 'role revoke-permission reader a', qr/key a is revoked/ ],
	[ 'role delete', 'role delete reader', qr/Role reader deleted/ ],
	[ 'user add', 'user add root:first', qr/User root created/ ],
	[ 'user passwd', 'user passwd root --interactive=false', qr/Password updated/, "secret\n" ],
	[ 'user grant-role', 'user grant-role root root', qr/is granted to user root/ ],
	[ 'user get', 'user get root', qr/Roles: root/ ],
	[ 'user list', 'user list', qr/^root$/ ],
	[ 'auth enable', 'auth enable', qr/Authentication Enabled/ ],
	[ 'auth disable', '--user root:secret auth disable', qr/Authentication Disabled/ ],
	[ 'user revoke-role', 'user revoke-role root root', qr/is revoked from user root/ ],
	[ 'user delete', 'user delete root', qr/User root deleted/ ]);

# These ask no server.
my @local = ('completion', 'help', 'migrate', 'options', 'snapshot restore', 'snapshot status',
	'version');

# ---------------------------------------------------------------------------
# Try them
# ---------------------------------------------------------------------------

# Commands as etcdctl documents them, those of groups with their group.
sub documented
{
	my ($group) = @_;
	my $help = run("$group --help");
	my @found;

	while ($help =~ /^(?:\t| {2})(?!etcdctl)([a-z][a-z -]*?)(?:\t+| {2,}| (?=[A-Z]))\S/mg)
	{
		push @found, $1;
	}
	return @found;
}

my %tried = map { $_->[0] => 1 } @tries;
my %local = map { $_ => 1 } @local;
my %is_there;
for my $command (documented(''))
{
	my ($first) = split ' ', $command;
	my @commands = $tried{$command} || $local{$first} || $command =~ / / ? $command
	  : map { "$command $_" } documented($command);

	$is_there{ $local{$first} ? $first : $_ } = 1 for @commands;
}
cmp_ok(scalar keys %is_there, '>', 40, "$etcdctl documents its commands");
is(join(', ', grep { !$tried{$_} && !$local{$_} } sort keys %is_there), '', 'each is in the table');

my %outcome;
for my $try (@tries)
{
	my ($command, $arguments, $expected, $input, $until, $remark) = @$try;

	if (!$is_there{$command})
	{
	  SKIP: { skip("this etcdctl is too old for $command", 1) }
		next;
	}
	my ($said, $complaints) = run($arguments, $input, $until);
	my ($refusal) = $complaints =~ /^Error: .*code = Unimplemented desc = (.*)$/m;

	if ($expected)
	{
		# an old one says some of it where errors go
		like($said || $complaints, $expected, $command) or diag($complaints);
		$outcome{$command} = $remark // 'Supported';
	}
	else
	{
		ok($refusal, "$command is refused with a reason") or diag($complaints);
		$outcome{$command} = 'Refused: *' . ($refusal // '') . '*';
	}
}

# ---------------------------------------------------------------------------
# The table
# ---------------------------------------------------------------------------

my $file = "$FindBin::RealBin/../../../doc/etcd.md";
my $text = slurp_file($file);
my ($before, $table, $after) =
  $text =~ /\A(.*\| `etcdctl` \| Behavior \|\n\|---\|---\|\n)((?:\|[^\n]*\n)*)(.*)\z/s;

# What an old etcdctl does not have stays as a newer one found it.
for my $row (split /\n/, $table)
{
	my ($commands, $outcome) = $row =~ /^\| (.*?) \| (.*) \|$/;

	$outcome{$_} //= $outcome for grep { $tried{$_} } $commands =~ /`(.*?)`/g;
}
$outcome{$_} = 'Does not contact the server' for @local;

my (@order, %commands);
for my $command ((map { $_->[0] } @tries), @local)
{
	my $outcome = $outcome{$command} // next;

	next if $outcome eq 'Supported';
	push @order, $outcome unless $commands{$outcome};
	push @{ $commands{$outcome} }, "`$command`";
}
my $made = join '', map { '| ' . join(', ', @{ $commands{$_} }) . " | $_ |\n" } @order;
$made .= "| All others | Supported |\n";

if ($ENV{WRITE})
{
	open(my $handle, '>', $file) or die "$file: $!";
	print $handle "$before$made$after";
	close($handle) or die "$file: $!";
}
is($ENV{WRITE} ? $made : $table, $made, 'the table in doc/etcd.md says so');
$cluster->has_no_crashes('no server crashed');
done_testing();
