# storectl snapshot keeps good backups and running clusters; storectl grant keeps passwords secret.

use strict;
use warnings;

use POSIX qw(mkfifo);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds fails);
use StorectlGuards qw(refuses files mode overwrite);
use Test::More;

my $cluster = StoreCluster->new(nodes => 2, steady => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
my $top = PostgreSQL::Test::Utils::tempdir;
my $file = "$top/backup";
local $ENV{PGPASSFILE} = $node->basedir . '/passfile';

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sub as
{
	my ($role, @arguments) = @_;

	return [ @arguments, '--dsn', $node->connstr('postgres') . " user=$role" ];
}

sub backups { return files($top) }

sub identity
{
	return sql('SELECT cluster_id, m.node_id FROM store.status, store.members m ORDER BY 2');
}

# Role "local" cannot reach the other member.
sql('CREATE ROLE local SUPERUSER LOGIN; CREATE ROLE guest LOGIN');

umask 0;
my @save = (qw(snapshot save), $file);
succeeds(as('peer', @save), 'save');
is(mode($file), 600, 'a snapshot is private');
refuses(\&backups, as('guest', @save), 1, qr/permission denied/, 'a save that fails');

mkfifo("$top/pipe", oct '600') or die "mkfifo: $!";
fails(as(qw(peer snapshot save), "$top/pipe"), 1, qr/not a regular file/, 'a special file');
ok(-p "$top/pipe", 'a special file is not replaced');

my $bytes = slurp_file($file);
vec($bytes, 15, 8) ^= 1;
fails([ qw(snapshot status), overwrite("$top/bad", $bytes) ], 1, qr/corrupt/, 'a changed byte');

my @restore = (qw(snapshot restore), $file);
refuses(\&identity, as('peer', @restore), 5, qr/form a new cluster/, 'an unconfirmed restore');
is(files($node->data_dir . '/pgsql_tmp.store_snapshot'), '', 'the upload is deleted');
is(sql('SELECT count(*) FROM pg_largeobject_metadata'), 0, 'no large object keeps the upload');
refuses(\&identity, as('local', @restore, '-y'),
	3, qr/connection to server/, 'a member that cannot be rebuilt');
sql('SELECT store.put(' . StoreCluster::configmap('mine', 1) . ')');
refuses(sub { identity() . sql('SELECT object FROM store.resources') },
	as('peer', @restore, '-y'), 1, qr/not empty|has data/, 'a cluster with data');

sql(q{ALTER ROLE peer SET log_statement = 'all';
	ALTER ROLE peer SET log_min_duration_statement = 0});
my @password = qw(read --local --password-stdin);
succeeds([ @{ as(qw(peer grant app), @password) }, \"hunter2\n" ], 'grant with a password');
succeeds([ @{ as(qw(peer grant web read --password-stdin)) }, \"hunter2\n" ], 'a replicated one');
unlike(slurp_file($node->logfile), qr/hunter2|SCRAM-SHA-256\$/, 'no verifier is logged');
fails([ @{ as(qw(peer grant pg_monitor), @password) }, \"hunter2\n" ], 1, qr/reserved/, 'an error');
unlike(slurp_file($node->logfile), qr/hunter2|SCRAM-SHA-256\$/, 'not even after an error');
my ($here, $there) =
  map { $_->safe_psql('postgres', q{SELECT rolpassword FROM pg_authid WHERE rolname = 'app'}) }
  $cluster->nodes;
is($here, $there, 'servers get the verifier, not the password');

my $grants = sub { sql('SELECT statement FROM store.export_access()') };
refuses($grants, as(qw(local grant app read --revoke)),
	3, qr/could not connect to node2/, 'a revocation that would miss a member');
refuses($grants, as(qw(peer grant app read -n shop), split),
	1, qr/no such grant/, "$_ where only a wider grant exists") for '--revoke', '--revoke --local';

done_testing();
