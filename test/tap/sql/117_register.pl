# CustomResourceDefinitions of real projects are registered as they are: their samples
# pass, and each sample with one thing broken is refused with the path of that field, on
# every node.

use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $json = JSON::PP->new->canonical->allow_nonref;
my @objects = map { $json->decode($_) } StoreCluster::manifests();
push @objects, @{ $json->decode(slurp_file('test/tap/data/custom_resources.json')) };
my %definition;

for my $object (@objects)
{
	next if $object->{kind} ne 'CustomResourceDefinition';
	$definition{"$object->{spec}{group}/$_->{name} $object->{spec}{names}{kind}"} =
	  $_->{schema}{openAPIV3Schema}
	  for @{ $object->{spec}{versions} };
}

my $cluster = StoreCluster->new;
my @sessions = map { $_->background_psql('postgres') } $cluster->nodes;
my $turn = 0;

# Each statement is made on the next node.
sub ask
{
	my ($sql) = @_;

	return $sessions[ $turn++ % @sessions ]->query_safe($sql);
}

sub put
{
	my ($object) = @_;

	return ask('SELECT * FROM pg_temp.put(' . StoreCluster::quote($json->encode($object)) . ')');
}

# Notices say which rules are not evaluated.
$_->query_safe(q{
	SET client_min_messages = warning;
	CREATE FUNCTION pg_temp.put(object jsonb) RETURNS text LANGUAGE plpgsql AS $$
	DECLARE
		answer text;
		stored jsonb;
	BEGIN
		SELECT op, p.object INTO answer, stored FROM store.put(object) AS p;
		-- a null that the schema does not allow says nothing
		RETURN answer || CASE WHEN stored @> jsonb_strip_nulls(object - 'status') THEN ''
			ELSE ', but changed' END;
	EXCEPTION WHEN OTHERS THEN
		GET STACKED DIAGNOSTICS answer = PG_EXCEPTION_DETAIL;
		RETURN SQLSTATE || ' ' || answer;
	END $$}) for @sessions;

# Ways to break a value: [what, the object with it, path], for all places of a sample.  The
# places are changed one by one and put back.
my ($sample, @broken);

sub break_place
{
	my ($what, $path, $container, $key, $value) = @_;
	my $is_list = ref $container eq 'ARRAY';
	my $old = $is_list ? $container->[$key] : $container->{$key};
	my $was_there = $is_list || exists $container->{$key};

	if (!defined $value) { delete $container->{$key} }
	elsif ($is_list) { $container->[$key] = $value }
	else { $container->{$key} = $value }
	push @broken, [ $what, $json->encode($sample), $path ];
	if ($is_list) { $container->[$key] = $old }
	elsif ($was_there) { $container->{$key} = $old }
	else { delete $container->{$key} }
	return;
}

sub plain { return $_[0] =~ /^[-\w]+$/ ? ($_[1] eq '' ? '' : '.') . $_[0] : "[\"$_[0]\"]" }

sub break_value
{
	my ($schema, $container, $key, $path) = @_;
	my $value = ref $container eq 'ARRAY' ? $container->[$key] : $container->{$key};
	my $type = $schema->{type} // '';

	break_place('mistyped', $path, $container, $key, $type eq 'object' ? 'x' : { x => 1 })
	  if $type ne '';
	break_place('out of range', $path, $container, $key, 'no such value') if $schema->{enum};
	break_place('out of range', $path, $container, $key, $schema->{minimum} - 1)
	  if defined $schema->{minimum} && $type ne '';
	break_place('out of range', $path, $container, $key, $schema->{maximum} + 1)
	  if defined $schema->{maximum} && $type ne '';
	break_place('out of range', $path, $container, $key, '') if $schema->{minLength};
	break_object($schema, $value, $path) if ref $value eq 'HASH';
	if (ref $value eq 'ARRAY' && $schema->{items} && @$value)
	{
		break_value($schema->{items}, $value, 0, "${path}[0]");
	}
	return;
}

sub break_object
{
	my ($schema, $object, $path) = @_;
	my $known = $schema->{properties} // {};

	break_place('unknown', $path . plain('noSuchField', $path), $object, 'noSuchField', 1)
	  if $schema->{properties} && !$schema->{'x-kubernetes-preserve-unknown-fields'};
	for my $key (sort keys %$object)
	{
		next if $path eq '' && $key =~ /^(?:apiVersion|kind|metadata|status)$/;
		my $child = $known->{$key} // $schema->{additionalProperties};
		my $place = $path . plain($key, $path);

		break_place('missing', $place, $object, $key, undef)
		  if !(ref $child eq 'HASH' && exists $child->{default})
		  && grep { $_ eq $key } @{ $schema->{required} // [] };
		break_value($child, $object, $key, $place) if ref $child eq 'HASH';
	}
	return;
}

my @definitions = grep { $_->{kind} eq 'CustomResourceDefinition' } @objects;
is( join(' ', map {
		ask('SELECT op FROM store.register(' . StoreCluster::quote($json->encode($_)) . ')') }
		@definitions),
	join(' ', ('Created') x @definitions),
	scalar(@definitions) . ' definitions are registered as they are');
# the other nodes know as soon as they have applied it
$_->safe_psql('postgres', 'SELECT store.barrier()') for $cluster->nodes;

my %seen;
my %n;
my %samples;
for my $object (@objects)
{
	my $schema = $definition{"$object->{apiVersion} $object->{kind}"} or next;

	$n{samples}++;
	$samples{ $object->{apiVersion} =~ s{/.*}{}r }++;
	my $answer = put($object);
	fail("$object->{kind} $object->{metadata}{name}: $answer")
	  if $answer !~ /^(?:Created|Replaced|Unchanged)$/;

	# each place of a kind once
	($sample, @broken) = ($object);
	break_object($schema, $object, '');
	for my $case (@broken)
	{
		my ($what, $text, $path) = @$case;

		next if $seen{"$object->{kind} $what $path"}++;
		$n{$what}++;
		$answer = put($json->decode($text));
		fail("$object->{kind} $object->{metadata}{name}, $what $path: $answer")
		  if $answer !~ /^22023 (?:.*\n)*Field \Q$path\E /;
	}
}
cmp_ok($n{samples}, '>', 0, "$n{samples} samples pass");
note("samples of $_: $samples{$_}") for sort keys %samples;
cmp_ok($n{$_} // 0, '>', 0, ($n{$_} // 0) . " broken copies are refused with the path: $_")
  for 'missing', 'mistyped', 'unknown', 'out of range';

# A member that lacks the function refuses the kind; the others go on.
my ($first, $second) = $cluster->nodes;
my $admitted = StoreCluster::configmap('admitted', 1);

$first->safe_psql('postgres', q{
	CREATE FUNCTION public.admit_all(object jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT object';
	SELECT store.admit('ConfigMap', 'public.admit_all')});
is($first->safe_psql('postgres', "SELECT op FROM store.put($admitted)"),
	'Created', 'where the function is, the kind is written');
$second->safe_psql('postgres', 'SELECT store.barrier()');
is((StoreCluster::sqlstate($second, "SELECT store.put($admitted)"))[0],
	'42883', 'where it is not, it is refused');

# A patch is computed anew if another one comes first: here, while the function judges it.
my $pod = $json->encode({
	apiVersion => 'v1', kind => 'Pod', metadata => { name => 'counted' }, spec => { n => [] } });
my $add = q{SELECT store.patch('Pod', 'counted',
	'[{"op": "add", "path": "/spec/n/-", "value": 1}]', type => 'json')};
$first->safe_psql('postgres', qq{
	CREATE OR REPLACE FUNCTION public.admit_all(object jsonb) RETURNS jsonb LANGUAGE sql
		AS 'SELECT pg_advisory_xact_lock(1); SELECT object';
	SELECT store.admit('Pod', 'public.admit_all'), store.put('$pod')});
$second->safe_psql('postgres', q{
	CREATE FUNCTION public.admit_all(object jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT object';
	SELECT store.barrier()});
my $gate = $first->background_psql('postgres');
$gate->query_safe('SELECT pg_advisory_lock(1)');
my $run = IPC::Run::start([ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1',
	'-d', $first->connstr('postgres'), '-c', $add ], '<', \undef, '>', \my $out, '2>', \my $err);
$first->poll_query_until('postgres',
	q{SELECT count(*) = 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted});
$second->safe_psql('postgres', $add);
$gate->quit;
ok($run->finish, 'a patch succeeds though another one came first') or diag($err);
is($first->safe_psql('postgres', "SELECT store.get('Pod', 'counted') #> '{spec,n}'"),
	'[1, 1]', 'and neither is lost');

$_->quit for @sessions;
$cluster->is_same_everywhere('all have the same afterwards');
done_testing();
