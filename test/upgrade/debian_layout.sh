#!/usr/bin/env bash
#
# debian_layout.sh DIRECTORY
#	  Sets up a Debian member with the storectl 0.2 in DIRECTORY, and converts it with this one.
#
# Run it under with_installations.
#
# Copyright (c) 2026, store contributors

set -euo pipefail

sources=$(realpath "$(dirname "$0")/../..")
. "$sources/scripts/lib.sh"
home=$(mktemp -d)
cd "$home"
export STORECTL_CERTS=$home/certs/admin PG_CLUSTER_CONF_ROOT=$home/etc
version=$(basename /usr/lib/postgresql/*)
bindir=/usr/lib/postgresql/$version/bin old=$home/etc/$version/store5442 new=$home/etc/store-a
mkdir etc
trap 'pg_ctlcluster "$version" store5442 stop -m immediate || true; rm -rf "$home"' EXIT

sql()
{
	"$bindir/psql" -XAtq -v ON_ERROR_STOP=1 -c "$1" "host=127.0.0.1 port=5442 dbname=postgres
		user=store_admin sslmode=verify-full sslrootcert=certs/ca.crt
		sslcert=certs/admin/client.crt sslkey=certs/admin/client.key"
}

expect()
{
	[ "$2" = "$3" ] || die "$1: expected \"$3\", found \"$2\""
}

released=$1/bin/storectl
"$released" certs a=127.0.0.1:5442:5443
"$released" init certs/a --bindir "$bindir" -c work_mem=5MB
expect 'type of the old store.conf' "$(stat -c %F "$old/store.conf")" 'regular file'
sql "SELECT store.put('{\"apiVersion\": \"v1\", \"kind\": \"A\",
	\"metadata\": {\"name\": \"kept\"}}')"

! storectl init certs/a --yes 2>refusal || die 'init accepted the old layout'
grep -q 'storectl modernize' refusal || die "init did not name the command: $(<refusal)"

for run in 1 2; do
	storectl modernize
	storectl init certs/a --yes
	for name in store.conf store-certs; do
		expect "run $run, link $name" "$(readlink "$old/$name")" "$new/$name"
	done
	expect 'modes' "$(stat -c %a "$new"/store-certs{,/server.key} | xargs)" '700 600'
	expect 'settings that name the old directory' \
		"$(sql "SELECT name FROM pg_settings WHERE name ~ '^(ssl|store)' AND setting ~ '$old'")" ''
	expect 'files with the port' "$(grep -l '^port' "$old/postgresql.conf" "$new/store.conf")" \
		"$old/postgresql.conf"
done

# pg_upgradecluster does not copy the links.
rm "$old"/{store.conf,store-certs}
pg_ctlcluster "$version" store5442 restart
wait_until 60 storectl status
expect 'data and settings' \
	"$(sql "SELECT name, current_setting('work_mem') FROM store.resources")" 'kept|5MB'
wait_until 60 curl -sf -m 10 --noproxy '*' --cacert certs/ca.crt --cert certs/admin/client.crt \
	--key certs/admin/client.key https://127.0.0.1:5443/v3/kv/put -d '{"key": "YQ=="}'
