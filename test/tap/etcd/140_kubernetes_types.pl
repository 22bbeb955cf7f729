# store.decode() shows what API servers stored as these show it: Kubernetes' own test
# data, each kind of five releases in protobuf and JSON, fetched as a Go module.

use strict;
use warnings;

use Borrowed;
use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $MODULE = 'k8s.io/api@v0.37.4';

my $go = Borrowed::program('go');
my $answer = decode_json(scalar `$go mod download -json $MODULE`);
my $folder = $answer->{Dir} or plan skip_all => "could not download $answer->{Error}";
my $node = StoreCluster->server('node');

# Where a field has come or gone since, a second file says what newer releases make of
# the first; theirs are the types here, and fields that have gone are shown.  A
# WatchEvent names no kind, and is never stored.
$node->safe_psql('postgres', 'CREATE EXTENSION store');
$node->safe_psql('postgres', <<"SQL");
CREATE TABLE pairs AS
SELECT release, kind, store.decode(pg_read_binary_file(path || '.pb')) AS decoded,
	pg_read_file(path || '.json')::jsonb AS object,
	pg_read_file(path || '.after_roundtrip.json', 0, 1000000, true)::jsonb AS newer
FROM pg_ls_dir('$folder/testdata') AS release,
	LATERAL (SELECT left(file, -3) AS kind FROM pg_ls_dir('$folder/testdata/' || release) AS file
		WHERE file LIKE '%.pb') AS files,
	LATERAL (SELECT '$folder/testdata/' || release || '/' || kind AS path) AS paths
WHERE release <> 'README.md' AND kind NOT LIKE '%.after_roundtrip' AND kind <> 'core.v1.WatchEvent'
SQL

my @releases = split /\n/,
  $node->safe_psql('postgres', 'SELECT release, count(*) FROM pairs GROUP BY 1 ORDER BY 1');
is(scalar(@releases), 5, 'there are five releases');
for (@releases)
{
	my ($release, $count) = split /\|/;
	is($node->safe_psql('postgres', <<"SQL"), '', "$release: all $count kinds");
SELECT kind, field, decoded -> field, object -> field
FROM pairs, LATERAL (SELECT jsonb_object_keys(object || decoded)) AS fields(field)
WHERE release = '$release' AND decoded -> field IS DISTINCT FROM object -> field
	AND decoded -> field IS DISTINCT FROM newer -> field ORDER BY 1 LIMIT 5
SQL
}

# The same types validate these objects.  Their own metadata are not valid for the store.
my (undef, $validated, $problems) = $node->psql('postgres', <<'SQL');
SET store.validation = warn;
SELECT count(DISTINCT release) FROM pairs,
	store.diff(object || '{"metadata": {"name": "a"}}', 'test')
WHERE object -> 'metadata' ? 'name'
SQL
is("$validated $problems", '5 ', 'validation accepts every field of every release');

done_testing();
