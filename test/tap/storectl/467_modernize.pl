# "storectl modernize" converts the settings and records of earlier releases, and can be repeated.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir_short;
local $ENV{PGUSER} = 'postgres';
my $node = StoreCluster->server('node', preload => 0, conf => "max_wal_size = 16GB\n");
my $data = $node->data_dir;
my @init = ('init', "$top/certs/a", '-D', $data, '--yes');
my @modernize = ('modernize', '-D', $data);
my @status = ('status', '--certs', "$top/certs/admin");

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub files { return join "\n", map { slurp_file("$data/$_") } qw(store.conf postgresql.conf) }

my $etcd_port = PostgreSQL::Test::Cluster::get_free_port();
succeeds([ qw(certs -d), "$top/certs", 'a=127.0.0.1:' . $node->port . ":$etcd_port" ], 'certs');
succeeds([@init], 'init');
$node->_update_pid(1);
like(succeeds([@modernize], 'a new member'), qr/up to date/, 'has nothing to convert');

# The store.conf of release 0.3 hid the administrator's settings.
my $HIDING = "ssl_cert_file = '" . sql('SHOW ssl_cert_file') . "'\n"
  . "max_wal_size = '4096MB'\nmin_wal_size = '48MB'\ncheckpoint_timeout = '77s'\n";
append_to_file("$data/store.conf", $HIDING);
append_to_file("$data/postgresql.conf", "min_wal_size = 80MB\n");    # as initdb writes it
my $old = files();
fails([ @init, @$_ ], 1, qr/earlier release.*storectl modernize/s, "init refuses it: @$_")
  for [], ['--dry-run'];
is(files(), $old, 'and changes nothing');

like(succeeds([@modernize], 'modernize'), qr/max_wal_size is now '16GB'/, 'names what changes');
unlike(slurp_file("$data/store.conf"), qr/^(?!store\.|#)./m, "store.conf has the store's only");
ok( $node->poll_query_until('postgres',
		q{SELECT (current_setting('max_wal_size'), current_setting('min_wal_size'),
			current_setting('checkpoint_timeout')) = ('16GB', '48MB', '77s')}),
	'no setting is lost');

# A run that is killed before its last write leaves this.
my $converted = files();
append_to_file("$data/store.conf", $HIDING);
succeeds([@modernize], 'a repetition');
is(files(), $converted, 'has the same result');
succeeds([@init], 'init accepts the result');

my $id = sql('SELECT cluster_id FROM store.status');
my $oid = sql(q{SELECT oid FROM pg_extension WHERE extname = 'store'});
sql(<<"SQL");
ALTER DATABASE postgres SET storectl.refounding = '{"purpose": "restore 00", "founder": "a",
	"extension": $oid, "addresses": {}, "declared": [], "former_ids": ["$id"]}';
ALTER DATABASE postgres SET storectl.restore_arguments = '["/backups/monday"]';
SQL
fails([@status], 1, qr/storectl modernize/, 'an unfinished restore of release 0.4 is refused');
succeeds([@modernize], "run $_ with that record") for 1, 2;
fails([@status], 4, qr{snapshot restore /backups/monday}, 'the record has kept its arguments');
unlike(sql('TABLE pg_db_role_setting'), qr/restore_arguments/, 'the old setting is gone');

done_testing();
