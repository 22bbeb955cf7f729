# doc/reference.md and doc/configuration.md list exactly the public functions, relations,
# columns, settings and SQLSTATEs, with the right arguments, types and defaults.

use strict;
use warnings;

use FindBin;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $top = "$FindBin::RealBin/../../..";
my $node = StoreCluster->server('node');
$node->safe_psql('postgres', 'CREATE EXTENSION store');

# The documented items by category, without their descriptions.
sub documented
{
	my ($text) = @_;
	my ($section, %rows) = ('');

	$rows{views} = [ $text =~ /^### (store\.\w+)\n\n\w/mg ];
	for my $line (split /\n/, $text)
	{
		$section = $1 if $line =~ /^#+ (.*)/;
		my @cells = $line =~ /^\| (`.*) \|$/ ? split(/\s*\|\s*/, $1) : next;
		my ($about, $n) =
			$cells[0] =~ /^`store\.\w+\(/ ? ('functions', 2)
		  : $section =~ /^store\.\w+$/ ? ('columns', 2)
		  : $cells[0] =~ /^`store\.\w+`$/ ? ('settings', 3)
		  : $section eq 'Errors' ? ('errors', 1)
		  : next;

		# A row can describe several columns or errors.
		push @{ $rows{$about} },
		  join ' | ', $about eq 'columns' ? $section : (), $_, @cells[ 1 .. $n - 1 ]
		  for $cells[0] =~ /(`.*?`)/g;
		push @{ $rows{undescribed} }, $line if !$cells[$n];
	}
	return %rows;
}

# Rows that a query makes, as the document has them.
sub expected
{
	my ($query) = @_;
	my $rows = $node->safe_psql('postgres', $query);

	return [ split /\n/, $rows =~ s/timestamp with time zone/timestamptz/gr ];
}

# Those of the first list that are not in the second.
sub surplus
{
	my ($first, $second) = @_;
	my %there = map { $_ => 1 } @$second;

	return join "\n", sort grep { !$there{$_} } @$first;
}

my %wanted;
$wanted{functions} = expected(
	q{
	SELECT format('`%s.%s(%s)` | %s', pronamespace::regnamespace, proname,
		(SELECT coalesce(string_agg(concat_ws(' ', quote_ident(proargnames[i]),
				format_type(coalesce(proallargtypes[i], proargtypes[i - 1]), NULL),
				'DEFAULT ' || regexp_replace(pg_get_function_arg_default(p.oid, i),
					'::[][\w ]+$', '')), ', ' ORDER BY i), '')
			FROM generate_series(1, pronargs) AS i),
		CASE WHEN prokind = 'p' THEN 'procedure'
			WHEN proallargtypes IS NULL THEN pg_get_function_result(p.oid)
			WHEN proretset THEN 'rows' ELSE 'a row' END)
	FROM pg_proc p WHERE pronamespace = 'store'::regnamespace});

my $is_public = q{relnamespace = 'store'::regnamespace AND relkind IN ('r', 'v')
	AND relname !~ '^(raft|events|key_events|dumped|retained)_|_history$'
	AND relname <> 'cluster_data'};
$wanted{views} = expected("SELECT 'store.' || relname FROM pg_class WHERE $is_public");
$wanted{columns} = expected(
	qq{
	SELECT format('store.%s | `%s` | %s', relname, attname, format_type(atttypid, atttypmod))
	FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
	WHERE $is_public});
$wanted{settings} = expected(
	q{
	SELECT format('`%s` | %s | %s', name,
		CASE WHEN boot_val = '' THEN 'empty' ELSE '`' || boot_val || coalesce(unit, '') || '`' END,
		context)
	FROM pg_settings WHERE name LIKE 'store.%'});

# Errors: every SQLSTATE that the sources raise, and those of input functions and cancels.
my %code = map { /^(\w{5})\s+[EWS]\s+(ERRCODE_\w+)/ ? ($2 => $1) : () }
  split /\n/, slurp_file($node->config_data('--sharedir') . '/errcodes.txt');
my %raised = ('`22P02`' => 1, '`22004`' => 1, '`57014`' => 1);
for my $file (glob("$top/src/{,*/,*/*/}*.[ch]"))
{
	for my $line (split /\n/, slurp_file($file))
	{
		if ($line =~ /#define (ERRCODE_STORE_\w+)\s+MAKE_SQLSTATE\('(.)','(.)','(.)','(.)','(.)'\)/)
		{
			$raised{"`$2$3$4$5$6`"} = 1;
			next;
		}
		next if $line =~ /[=!]=|\bcase\b|ERRCODE_TO_CATEGORY/;
		for my $name ($line =~ /\b(ERRCODE_(?!STORE_)\w+)/g)
		{
			die "$file: $name is no condition of this server" if !$code{$name};
			$raised{"`$code{$name}`"} = 1;
		}
	}
}
$wanted{errors} = [ keys %raised ];

my $text = join '', map { slurp_file("$top/doc/$_.md") } qw(reference configuration);
my %there = documented($text);

# A relation need not repeat the columns that it shares with another.
my @all_columns = @{ $wanted{columns} };
my $sharing = qr/Has\sthe\scolumns\sof\s`(store\.\w+)`(?:\sexcept\s(`\w+`))?/;
while ($text =~ /^### (store\.\w+)\n\n(?:.+\n)?.*?$sharing/mg)
{
	my ($view, $base, $except) = ($1, $2, $3 // 'none');
	my @shared = map { /^\Q$base\E \| (?!\Q$except\E )(.*)/ ? "$view | $1" : () } @all_columns;

	is(@shared ? surplus(\@shared, \@all_columns) : $base, '', "$view has the columns of $base");
	$wanted{columns} = [ split /\n/, surplus($wanted{columns}, \@shared) ];
}

for my $about (sort keys %wanted)
{
	cmp_ok(scalar @{ $wanted{$about} }, '>', 0, "$about: there are some");
	is(surplus($wanted{$about}, $there{$about}), '', "$about: nothing is missing");
	is(surplus($there{$about}, $wanted{$about}), '', "$about: nothing is there that is not");

	# Would it be noticed?  One row after the other is taken away: the first, the last
	# and one in between.
	next if $about eq 'views';
	for my $row (@{ $there{$about} }[ 0, -1, @{ $there{$about} } / 2 ])
	{
		my ($section, $cell) = $row =~ /^(?:(store\.\w+) \| )?(`.*?`)/;
		my $line = qr/^\| [^|]*?\K\Q$cell\E/m;
		my $head = defined $section ? qr/^### \Q$section\E\n(?:(?!##).*\n)*?/m : qr//;
		my $less = $text =~ s/$head$line/`other`/r;

		is(surplus($wanted{$about}, { documented($less) }->{$about}),
			$row, "$about: without $cell it would");
	}
}

# So is a view that is not there at all: each of them is, for once.
for my $row (@{ $there{views} })
{
	my ($view) = $row =~ /^(\S+)/;
	my %less = documented($text =~ s/^### \Q$view\E\n.*?(?=^##)//msr);
	my @columns = grep { /^\Q$view\E \| / } @{ $wanted{columns} };

	is(surplus($wanted{views}, $less{views}), $row, "without $view it would");
	is(surplus($wanted{columns}, $less{columns}),
		join("\n", sort @columns), "so would its columns");
}
is($there{undescribed}, undef, 'every row has a description');

done_testing();
