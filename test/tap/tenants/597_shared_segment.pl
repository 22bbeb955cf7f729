# The deletion worker and the apply worker extend one history segment, and neither loses a row.
#
# ANALYZE makes the apply worker forget its target block, so that it tries the file's last page.
# The shim delays a worker that adds several pages at once, before it can initialize them.

use strict;
use warnings;

use EtcdSql;
use IPC::Run;
use StoreCluster;
use Test::More;

local $ENV{TORTURE_HOLE_MS} = 100;
my $node = StoreCluster->server('node', shim => 1, conf => "fsync = off\n");
my $KEYS = 1000;

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sql('CREATE EXTENSION store');
EtcdSql::install($node);
sql(<<'SQL');
CREATE FUNCTION noise() RETURNS bytea IMMUTABLE
	RETURN (SELECT pb(2, string_agg(sha256(int4send(i)), '')::text)
		FROM generate_series(1, 96) AS i);
CREATE PROCEDURE write_until_deleted(INOUT n_writes bigint DEFAULT 0) LANGUAGE plpgsql AS $$
BEGIN
	LOOP
		ANALYZE store.key_events_0 (ordinal);
		COMMIT;
		n_writes := n_writes + etcd('KV/Put', ARRAY[pb(1, '/neighbor') || noise()]);
		EXIT WHEN NOT EXISTS (SELECT FROM store.keys WHERE key = '/tenant/1');
	END LOOP;
END $$;
SQL

my $n_writes = 0;
for my $round (1 .. 3)
{
	sql(<<"SQL");
SELECT etcd('KV/Put', array_agg(pb(1, '/tenant/' || i) || noise()))
FROM generate_series(1, $KEYS) AS i GROUP BY i / 100
SQL
	my $neighbor = IPC::Run::start(
		[ 'psql', '-XAtc', 'CALL write_until_deleted()', $node->connstr('postgres') ],
		'>', \my $written);
	sql(q{SELECT etcd('KV/DeleteRange', ARRAY[pb(1, '/tenant/') || pb(2, '/tenant0')])})
	  or die 'the deletion was refused';
	$neighbor->finish or die 'the neighbor failed';
	$n_writes += $written;
	is(sql(<<'SQL'), "$n_writes|" . $round * $KEYS, "the history is complete after round $round");
SELECT count(*) FILTER (WHERE key = '/neighbor'), count(*) FILTER (WHERE deleted)
FROM store.key_events
SQL
}
is(sql('SELECT agrees FROM store.verify()'), 't', 'store.verify() agrees');

done_testing();
