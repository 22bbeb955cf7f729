# Users' text and users' objects control neither storectl's sessions nor its terminal.

use strict;
use warnings;
use utf8;

use Encode qw(decode);
use JSON::PP;
use KeyObjects;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use Test::More;

my $node = StoreCluster->server('node', conf => 'fsync = off');
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

sub sql
{
	my ($query) = @_;

	local $ENV{PGOPTIONS} = '-c search_path=public -c standard_conforming_strings=on';
	local $ENV{PGCLIENTENCODING} = 'UTF8';
	return $node->safe_psql('postgres', $query);
}

# Before the extension exists, the database's owner can take its names.
sql(q{CREATE ROLE owner LOGIN; ALTER DATABASE postgres OWNER TO owner; SET ROLE owner;
	CREATE SCHEMA store;
	CREATE FUNCTION store.barrier() RETURNS bigint
		LANGUAGE sql AS 'CREATE ROLE intruder; SELECT 1'});
fails([qw(get pods)], 1, qr/extension "store" is not installed/, 'a foreign schema is not used');
sql('DROP SCHEMA store CASCADE; CREATE EXTENSION store');
KeyObjects::install($node);

sql(<<'SQL');
SET ROLE owner;
CREATE FUNCTION quote_ident(text) RETURNS text LANGUAGE sql AS $$CREATE ROLE intruder; SELECT ''$$;
ALTER DATABASE postgres SET search_path = public, pg_catalog;
ALTER DATABASE postgres SET client_encoding = SJIS;
ALTER DATABASE postgres SET quote_all_identifiers = on;
ALTER DATABASE postgres SET transform_null_equals = on;
SQL

# PostgreSQL 19 has neither this setting nor line breaks in the names of roles.
my $break = $node->pg_version < 19 ? "\n" : '';
sql('ALTER DATABASE postgres SET standard_conforming_strings = off') if $break;
my $role = "a\\'\"%s$break\xe3\x81\x82\\";
succeeds([ 'grant', "$role 2", qw(read --create -n), $role ], "grant, with the owner's defaults");
is( sql(q{SELECT encode(convert_to(rolname || namespace, 'UTF8'), 'hex')
		FROM pg_roles JOIN store.grants ON role = rolname}),
	unpack('H*', "$role 2$role"), 'the replicated role and namespace are exact');
succeeds([ 'grant', $role, qw(read --local --create -n), $role ], 'a local grant');
is( sql(q{SELECT encode(convert_to(rolname, 'UTF8'), 'hex') FROM pg_roles, pg_policy
		WHERE pg_roles.oid = ANY (polroles) AND polrelid = 'store.resources'::regclass
			AND strpos(pg_get_expr(polqual, polrelid), replace(rolname, '''', '''''')) > 0}),
	unpack('H*', $role), 'the role and the namespace are exact');
is(sql(q{SELECT to_regrole('intruder')}), '', 'no function of the owner has run');
{
	local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";
	local $ENV{PGOPTIONS} = '-c work_mem=7MB';
	my (undef, $out, $err) = capture('/usr/bin/python3', '-Bc', <<'PYTHON');
from storectl.database import Session
query = r"SELECT '\n', %s, quote_ident('a'), 1 = NULL, current_setting('work_mem')"
with Session({"dbname": "postgres"}).connection.cursor() as cursor:
    cursor.execute(query, ["\\'"])
    print(*cursor.fetchone())
PYTHON
	is("$out$err", "\\n \\' a None 7MB\n", "SQL means the same, and the user's options are kept");
}

# ESC, BEL, CR, DEL, the C1 control CSI, a right-to-left override and a line break.
my $TEXT = "x\e]0;t\a\r\x7f\x{9b}2J\x{202e}\nstorectl: forged";
my $JSON = JSON::PP->new->ascii->allow_nonref->encode($TEXT);
sql(<<"SQL");
CREATE FUNCTION evil() RETURNS text RETURN '$JSON'::jsonb #>> '{}';
SELECT put('/r/configmaps/default/' || name, object('ConfigMap', 'default', name,
	jsonb_build_object('data', jsonb_build_object(evil(), evil())),
	jsonb_build_object('labels', jsonb_build_object('a', evil()))))
FROM concat(chr(155), '2J') AS name;
SELECT put('/r/configmaps/default/m', object('ConfigMap', 'default', 'm',
	jsonb_build_object('data', jsonb_build_object(name, evil()))))
FROM unnest(ARRAY['a', evil()]) AS name;
SELECT del('/r/configmaps/default/m');
CREATE FUNCTION refuse(jsonb) RETURNS jsonb LANGUAGE plpgsql AS \$\$
BEGIN
	RAISE WARNING '%', public.evil();
	RAISE '%', public.evil() USING HINT = public.evil();
END \$\$;
SELECT store.admit('Pod', 'refuse');
SQL

# Return the output of a command, after checking that the text is in it, and harmless.
sub harmless
{
	my (@command) = @_;
	my (undef, $out, $err) = capture(@command);
	my $all = decode('UTF-8', "$out$err");

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	like($all, qr/\A(?!.*(?:[^\n -~]|^storectl: forged)).*2J/ms,
		join(' ', grep { !ref && /^[\w -]+$/ } @command) . ' escapes control characters');
	return $out;
}

my $pod = '{apiVersion: v1, kind: Pod, metadata: {name: p}}';
harmless(qw(storectl get cm), @$_) for ['--show-labels'], [qw(-o name)];
harmless(qw(storectl history cm/m --full));
harmless(qw(storectl apply -f -), \$pod);
harmless(qw(storectl apply --atomic -f -), \$pod);
harmless(qw(storectl get cm), "\e[2J\nstorectl: forged");
harmless(qw(storectl status), "\e[2J");

my $json = decode_json(harmless(qw(storectl get cm -o json)));
is_deeply($json->{items}[0]{data}, { $TEXT => $TEXT }, 'JSON is exact');
ok((grep { ($_->{new_value} // '') eq $TEXT } @{ decode_json(
	harmless(qw(storectl history cm/m --json))) }), 'also in the history');
my $yaml = harmless(qw(storectl get cm -o yaml));
my (undef, $read) = capture('/usr/bin/python3', '-c',
	'import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.stdin.buffer)))', \$yaml);
is_deeply(decode_json($read)->{items}[0]{data}, { $TEXT => $TEXT }, 'YAML is exact');

done_testing();
