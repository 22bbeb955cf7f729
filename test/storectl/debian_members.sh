#!/usr/bin/env bash
#
# debian_members.sh
#	  Loses the data of Debian members, whose configuration remains and lists former members.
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
declare -A ports=([a]=5442 [b]=5444 [c]=5446)
mkdir etc
trap 'stop a b c; rm -rf "$home"' EXIT

stop()
{
	for name; do
		pg_ctlcluster "$version" "store${ports[$name]}" stop -m immediate || true
	done
}

lose()
{
	stop "$1"
	rm -r "/var/lib/postgresql/$version/store${ports[$1]}"
}

# Run init for member $1, and expect the exit status $2 and output that matches $3.
init()
{
	local status=0 output

	output=$(storectl init "certs/$1" --bindir "/usr/lib/postgresql/$version/bin" -c fsync=off \
		--timeout "${PG_TEST_TIMEOUT_DEFAULT:-180}" "${@:4}" 2>&1 </dev/null) || status=$?
	[[ $status == "$2" && $output =~ $3 ]] || die "init $1: expected $2 and \"$3\": $status $output"
}

# The exit status is of no use here: it also reports the members that are down.
has_no_leader()
{
	[[ $(storectl status 2>/dev/null) == *' candidate '* ]]
}

storectl certs a=127.0.0.1:5442:5443 b=127.0.0.1:5444:5445 c=127.0.0.1:5446:5447
init a 0 waits
init b 0 waits
init c 0 'is ready'
init a 0 'is ready'

# A member without a quorum cannot give the data back.
stop b
lose c
wait_until 60 has_no_leader
init c 5 'may not be mounted'
init b 0 'is ready'
init c 0 'is ready'

storectl member remove c --yes
storectl member remove b --yes
stop b c
lose a
init a 5 'may not be mounted'
init a 0 'also knew b, c.*is ready' --yes
