# A command that sees nothing, or only a part, for lack of a grant says so.

use strict;
use warnings;

use IPC::Run;
use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture);
use Test::More;

my $node = StoreCluster->server('node', conf => 'fsync = off');
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

$node->safe_psql('postgres', 'CREATE EXTENSION store');
KeyObjects::install($node);
$node->safe_psql('postgres', <<'SQL');
CREATE ROLE tenant LOGIN; CREATE ROLE admin LOGIN; CREATE ROLE vault LOGIN IN ROLE admin;
SELECT store.grant_write('tenant', namespace => 'shop'), store.grant_admin('admin'),
	store.grant_read('vault', kind => 'Secret');
CREATE ROLE backup LOGIN IN ROLE vault;
SELECT store.grant_keys('backup', 'read');
SELECT store.put(object(kind, namespace, 'a'))
FROM unnest('{ConfigMap,Secret}'::text[]) AS kind, unnest('{shop,bank}'::text[]) AS namespace;
SELECT put('/r/pods/shop/web', object('Pod', 'shop', 'web'));
SELECT store.put(object('Namespace', NULL, 'shop')), store.delete('Namespace', 'shop'),
	store.delete('Secret', 'a', 'shop'), store.put(object('Namespace', NULL, 'shop'));
SELECT store.put(object('Namespace', NULL, 'gone')), store.delete('Namespace', 'gone');
SQL

my $DENIED = qr/error: permission denied to read/;
my $secret = \'{apiVersion: v1, kind: Secret, metadata: {name: a, namespace: bank}}';
my $file = PostgreSQL::Test::Utils::tempdir() . '/snapshot';

# Role, command, exit status, all that it prints.
my @CASES = (
	[ tenant => 'get cm -n bank', 1, qr/^storectl: $DENIED ConfigMap objects in namespace "bank"/ ],
	[ tenant => 'get cm/a -n bank --ignore-not-found', 1, $DENIED ],
	[ tenant => 'get nodes -o json', 1, qr/^storectl: $DENIED Node/ ],
	[ tenant => 'get pods -n shop --origin /r -w', 1, qr/$DENIED .* of origin "\/r"/ ],
	[ admin => 'get secrets -A', 1, qr/$DENIED.*Secrets need their own grant/s ],
	[ admin => 'get secret,cm -n bank -o name', 1, qr{^configmap/a\n.*$DENIED Secret}s ],
	[ tenant => 'get cm -A -o name', 0, qr{^configmap/a\nwarning: .* only some ConfigMap} ],
	[ tenant => 'get pods -n shop', 0, qr/not all of API servers\nThis role sees no resources/ ],
	[ tenant => 'get pod/web -n shop', 1, qr/not found among the objects that this role can/ ],
	[ tenant => 'get pods -n shop --origin sql', 0, qr/^No resources found in shop namespace.$/ ],
	[ admin => 'get pods -A -o name', 0, qr{^pod/web$} ],

	[ admin => 'history secret/a -n bank --json', 1, qr/^\{"error": "permission denied/ ],
	[ tenant => 'history pod/web -n shop', 1, qr/only some Pod.*no state of pod "web"/s ],
	[ tenant => 'history cm/a -n shop --since 0s', 0, qr/only some.*No changes found/s ],
	[ admin => 'history pod/none -n shop', 0, qr/^No changes found/ ],

	[ admin => 'undelete secret/a -n shop', 1, qr/$DENIED Secret/ ],
	[ tenant => 'undelete pod/web -n shop', 1, qr/only some Pod.*no deletion.*can read/s ],
	[ admin => 'undelete ns/shop', 1, qr/cannot read Secret objects.*may be left to restore/s ],
	[ vault => 'undelete ns/shop --dry-run', 0, qr/\A(?!.*this role).*Secret .* restore$/s ],
	[ admin => 'undelete ns/gone -o yaml', 4, qr/name: gone.*cannot read were not restored/s ],
	[ admin => 'undelete ns/gone --yes', 4, qr/Restored 1 .*cannot read were not restored/s ],

	[ admin => 'apply --dry-run -f -', 1, qr/^-: Secret bank\/a: permission denied/, $secret ],
	[ admin => "snapshot save $file", 1, qr/permission denied to save a snapshot/ ],
	[ backup => "snapshot save $file", 0, qr/^REVISION/ ],
	[ tenant => 'status', 1, qr/permission denied for view/ ],
	[ admin => 'status', 4, qr/^node .* leader .*fsync is off/m ]);

for my $case (@CASES)
{
	my ($role, $command, $expected, $pattern, @input) = @$case;
	my ($status, $out, $err) = capture('timeout', $PostgreSQL::Test::Utils::timeout_default,
		'storectl', '--dsn', "user=$role", split(' ', $command), @input);

	is($status, $expected, "$role: $command: exit status");
	like("$out$err", $pattern, "$role: $command: output");
}

my $output = '';
my $watch = IPC::Run::start([qw(storectl --dsn user=tenant get cm -n shop --origin sql -w -o name)],
	'<', \undef, '>&', \$output, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
$watch->pump until $output =~ m{configmap/a};
$node->safe_psql('postgres', q{SELECT store.revoke_write('tenant', namespace => 'shop')});
$watch->finish;
like($watch->result . " $output", qr/^1 .*$DENIED ConfigMap/s, 'a watch ends with its grant');

$node->safe_psql('postgres', 'ALTER DATABASE postgres SET role = tenant');
like((capture(qw(storectl get secrets -n bank -o name)))[1],
	qr{^secret/a$}, "the database's default role does not replace a superuser");

done_testing();
