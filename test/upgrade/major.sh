#!/usr/bin/env bash
#
# major.sh
#	  Takes three members from PostgreSQL 15 to 18 by the commands of doc/upgrades.md.
#
# Members a and b are Debian clusters, and c has a plain data directory.  SQL and etcd clients
# write meanwhile, and record what was acknowledged.  Run it under with_installations.
#
# Copyright (c) 2026, store contributors

set -euo pipefail

sources=$(realpath "$(dirname "$0")/../..")
. "$sources/scripts/lib.sh"
home=$(mktemp -d)
cd "$home"
export STORECTL_CERTS=$home/certs/admin PG_CLUSTER_CONF_ROOT=$home/etc
PATH=/usr/lib/postgresql/15/bin:$PATH
mkdir etc
declare -A port=([a]=5432 [b]=5442 [c]=5452)

finish()
{
	local status=$? file

	touch "$home/stop"
	wait
	[ $status -eq 0 ] || tail -n 8 /var/log/postgresql/*.log data*/server.log || true
	for file in /var/lib/postgresql/*/*/postmaster.pid data*/postmaster.pid; do
		[ ! -e "$file" ] || pg_ctl -D "${file%/*}" -m immediate -s stop || true
	done
	rm -rf "$home"
}
trap finish EXIT

sudo()
{
	"$@"
}

sql()
{
	psql -XAtq -v ON_ERROR_STOP=1 -c "$2" "host=127.0.0.1 port=${port[$1]} dbname=postgres
		user=store_admin sslmode=verify-full sslrootcert=certs/ca.crt
		sslcert=certs/admin/client.crt sslkey=certs/admin/client.key"
}

# Print the commands in section $1 of the manual.
documented()
{
	sed -n "/^### $1/,/^\`\`\`\$/p" "$sources/doc/upgrades.md" | sed '1,/^```sh$/d; $d'
}

refused()
{
	local output

	! output=$("${@:2}" 2>&1) || die "not refused: ${*:2}"
	[[ $output == *"$1"* ]] || die "${*:2}: $output"
	say "ok - refused: ${*:2}"
}

is_ok()
{
	storectl status >status.txt 2>&1 && ! grep -q 'WARNING\|CRITICAL' status.txt
}

expect_ok()
{
	wait_until 90 is_ok || die "$(cat status.txt)"
}

expect_agreement()
{
	local findings

	[[ $(storectl member sync --from "$1") == *"already agree"* ]] || die "roles differ from $1"
	findings=$(sql "$1" \
		'SELECT * FROM store_internal.compare_members(store_internal.ask_members())')
	[ -z "$findings" ] || die "$findings"
	expect_ok
}

write()
{
	local n member key

	for ((n = 0; n < 10000; n++)); do
		for member in a b c; do
			[ ! -e stop ] || return 0
			key=$member-$n
			if sql $member "SELECT store.put('{\"apiVersion\": \"v1\", \"kind\": \"Thing\",
				\"metadata\": {\"name\": \"sql-$key\"}}')"; then
				say "sql-$key" >>acknowledged
			fi
			if curl -sf -m 10 --noproxy '*' --cacert certs/ca.crt --cert certs/admin/client.crt \
				--key certs/admin/client.key "https://127.0.0.1:$((port[$member] + 100))/v3/kv/put" \
				-d "{\"key\": \"$(printf %s "etcd-$key" | base64)\"}"; then
				say "etcd-$key" >>acknowledged
			fi
		done
	done >/dev/null 2>&1
}

history_of()
{
	sql "$1" "SELECT e::text FROM store.events AS e WHERE name = 'early' ORDER BY 1"
}

# pg_upgradecluster borrows the first free port after 5432, so that must be no etcd port.
storectl certs a=127.0.0.1:5432:5532 b=127.0.0.1:5442:5542 c=127.0.0.1:5452:5552
storectl init certs/a --bindir /usr/lib/postgresql/15/bin
storectl init certs/b --bindir /usr/lib/postgresql/15/bin
storectl init certs/c -D data15
expect_ok
sql a "SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Thing',
	'metadata', '{\"name\": \"early\"}'::jsonb, 'spec', n))) FROM generate_series(1, 3) AS n"
history=$(history_of a)
[ -n "$history" ] || die "there is no history to compare"
write &

refused 'A dump holds no store data' pg_upgradecluster -v 18 15 store
expect_ok
eval "$(documented 'Debian clusters')"
expect_ok

# Roles are copied between the versions in both directions.
sql a "CREATE ROLE readers; CREATE ROLE app; SELECT store.grant_read('readers');
	GRANT ALL ON store.resources TO readers; GRANT readers TO app;
	ALTER ROLE app SET transaction_timeout = '1h'"
storectl member sync --from a --yes
expect_agreement a
expect_agreement b

# PostgreSQL 15 cannot hold these.  None gives access that the role lacks there.
sql a "CREATE ROLE writers; SELECT store.grant_write('writers');
	GRANT writers TO app WITH INHERIT FALSE; CREATE ROLE job; SELECT store.grant_read('job');
	GRANT readers TO job WITH SET FALSE; SELECT store.grant_read('pg_maintain')"
storectl member sync --from a --yes
[ "$(sql b "SELECT pg_has_role('app', 'writers', 'MEMBER'),
	pg_has_role('job', 'readers', 'MEMBER')")" = 'f|f' ] || die "a membership was widened"
expect_agreement a

eval "$(documented 'Debian clusters' | sed 's/ store$/ store5442/; s|certs/a|certs/b|')"
expect_ok
eval "$(documented 'Other data directories' | sed '$d')"
refused 'old data directory of a pg_upgrade' storectl init certs/c -D data15
eval "$(documented 'Other data directories' | tail -n 1)"
refused 'could not start' pg_ctl -D data15 -l old.log start
expect_ok
touch stop
wait

for member in a b c; do
	[[ $(sql $member 'SHOW server_version') == 18* ]] || die "$member was not upgraded"
	sql $member 'SELECT store.barrier()' >/dev/null
	sql $member "SELECT name FROM store.resources
		UNION ALL SELECT encode(key, 'escape') FROM store.keys" >present
	! grep -vxFf present acknowledged || die "$member lost these writes"
	[ "$(history_of $member)" = "$history" ] || die "$member lost history"
done
for kind in sql etcd; do
	count=$(grep -c "^$kind-" acknowledged) || die "no $kind write was acknowledged"
	say "ok - all members have the $count acknowledged $kind writes"
done
cat status.txt
