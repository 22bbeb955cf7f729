# store.quantity accepts the same inputs as k8s.io/apimachinery, with the same values.
# Run by "make quantity-compare".

use strict;
use warnings;

use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node');

$node->safe_psql('postgres', <<'SQL');
CREATE EXTENSION store;
CREATE FUNCTION parse(input text) RETURNS numeric LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	RETURN store.quantity(input);
EXCEPTION WHEN invalid_text_representation THEN
	RETURN NULL;
END $$;
CREATE TABLE cases (input text, expected numeric);
\copy cases FROM build/quantities.tsv
-- Contrary to its grammar, apimachinery reads some numbers without digits as zero.
UPDATE cases SET expected = NULL WHERE expected = 0 AND input !~ '^[+-]?\.?[0-9]';
-- It also rounds away from zero to 29 significant digits, where store.quantity stays exact.
UPDATE cases SET expected = parse(input)
WHERE abs(expected) >= 1e20 AND (expected - parse(input)) * sign(expected) * 1e28
	BETWEEN 0 AND abs(expected);
SQL

for my $class ('NOT NULL', 'NULL')
{
	my $cases = "FROM cases WHERE expected IS $class";
	my $count = $node->safe_psql('postgres', "SELECT count(*) $cases");

	cmp_ok($count, '>', 1000, "$count inputs whose value is $class");
	is( $node->safe_psql('postgres',
			"SELECT *, parse(input) $cases AND parse(input) IS DISTINCT FROM expected LIMIT 20"),
		'', 'all agree');
}

done_testing();
