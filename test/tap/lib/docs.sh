# docs.sh
#	  What the comments of the documents may call; see 103_docs.pl.
#
# Sourced by the script that is made of a document.  HOME is a folder of its own,
# and the current one.
#
# Copyright (c) 2026, store contributors

unset STORECTL_CERTS PGUSER
export PGDATABASE=postgres PGPASSFILE=$HOME/.pgpass
PATH=$HOME/bin:$PATH
mkdir "$HOME/bin"
(umask 077 && echo '*:*:*:*:not-a-secret' >"$PGPASSFILE")
cd "$HOME"

# End whatever the document left running; if it failed, show what the servers said.
finish()
{
	local status=$? pid

	jobs -p | xargs -r kill -KILL || true
	if [ $status -ne 0 ]; then
		find "$HOME" \( -name '*.log' -o -name log \) -exec tail -n 5 {} + || true
	fi
	find "$HOME" -name postmaster.pid | while read -r pid; do
		pg_ctl -D "$(dirname "$pid")" -m immediate -s stop || true
	done
}
trap finish EXIT

# Let SQL and psql without -h go to this host.
use()
{
	export PGHOST=$1
}

# assume_role GRANT...: until leave_role, log in as a role with just these grants.  It is created
# on first use in each cluster.  Without a grant, the role does not exist.
assume_role()
{
	local grant words

	example_role=example_$(cksum <<<"$*" | cut -d ' ' -f 1)
	if [ $# -gt 0 ] && ! says_yes "$PGHOST" "SELECT to_regrole('$example_role') IS NOT NULL"; then
		for grant; do
			read -r -a words <<<"$grant"
			if [[ $grant == [[:upper:]]* ]]; then
				psql -X -q -c "GRANT $grant TO $example_role"
			else
				command storectl grant "$example_role" "${words[@]}" --password-stdin <<<not-a-secret
			fi
		done
	fi
	admin_certs=${STORECTL_CERTS:-}
	export PGUSER=$example_role STORECTL_CERTS=
}

leave_role()
{
	unset PGUSER example_role
	STORECTL_CERTS=$admin_certs
}

sudo()
{
	"$@"
}

# Create the data directory $HOME/NAME, which also holds the server's socket.
create_server()
{
	cp -R "$TEMPLATE" "$HOME/$1"
	echo "unix_socket_directories = '$HOME/$1'" >>"$HOME/$1/postgresql.conf"
}

# Servers on these hosts that preload store, and know the password of each other.
servers()
{
	local name

	for name; do
		create_server "$name"
		cat >>"$HOME/$name/postgresql.conf" <<-CONF
			shared_preload_libraries = 'store'
			fsync = off
			listen_addresses = '$name'
			store.node_name = '$name'
		CONF
		pg_ctl -D "$HOME/$name" -l "$HOME/$name.log" -w -s start
	done
	use "$1"
}

# Crash these servers and delete their data.
destroy()
{
	local name

	for name; do
		pg_ctl -D "$HOME/$name" -m immediate -s stop
		rm -r "${HOME:?}/$name"
	done
}

# overwrite NAME RELATION BLOCK: restart a member with garbage at the end of that page.
overwrite()
{
	local file

	file=$(psql -XAtq -h "$HOME/$1" -c "SELECT store.barrier()" -c CHECKPOINT \
		-c "SELECT pg_relation_filepath('$2')" | tail -n 1)
	pg_ctl -D "$HOME/$1" -s stop
	printf garbage | dd of="$HOME/$1/$file" bs=1 seek=$(($3 * 8192 + 8000)) conv=notrunc status=none
	pg_ctl -D "$HOME/$1" -l "$HOME/$1.log" -s start
}

# Give each of these members a spec of its own in the Namespace "shop", as bad memory might, and
# then let all members change that object.
diverge()
{
	local name

	for name; do
		psql -Xq -h "$HOME/$name" -c 'SELECT store.barrier()' -c 'SET allow_system_table_mods = on' \
			-c "UPDATE store.resources SET object = object || '{\"spec\": {\"on\": \"$name\"}}'
				WHERE kind = 'Namespace'"
	done
	psql -Xq -c "SELECT store.patch('Namespace', 'shop',
		jsonb_build_object('metadata', jsonb_build_object('labels', jsonb_build_object('of', '$1'))))"
}

# has_problem NAME CODE
has_problem()
{
	says_yes "$HOME/$1" "SELECT '$2' IN (SELECT code FROM store.problems)"
}

# The documents assume one machine per member.  Here, each member gets the test's port, a
# loopback address and a private data directory, so that no server of the system is adopted.
declare -A moved_to
storectl()
{
	local arguments=() word name host

	if [ "$1" = init ]; then
		name=${2##*/}
		host=${moved_to[$name]:-$name}
		[ -e "$HOME/$name" ] || create_server "$name"
		command storectl "$@" --yes -D "$HOME/$name" --timeout "${PG_TEST_TIMEOUT_DEFAULT:-180}" \
			--listen "$(address_of "$host")" -c "listen_addresses=$host"
		return
	fi
	if [[ $1 == certs && ${2:-} == --r@(evoke|otate-ca) ]]; then
		command storectl "$@"
		return
	fi
	for word; do
		if [[ $word == [a-f]=[a-f] ]]; then
			moved_to[${word%=*}]=${word#*=}
			word+=:$PGPORT
		elif [[ $word == [a-f] && ($1 == certs || $* == *'member add'*) ]]; then
			word+=:$PGPORT
		fi
		arguments+=("$word")
	done
	[ "$1" != certs ] || arguments+=(--san "$(address_of a)")
	command storectl "${arguments[@]}"
}

# interrupt PATTERN ARGUMENT...: run storectl, and kill it after the first statement that matches.
interrupt()
{
	local status=0

	/usr/bin/python3 -B "$SOURCES/test/tap/lib/kill_after.py" "$@" || status=$?
	[ $status -eq 137 ]
}

# etcdctl does not use nss_wrapper, and its default timeouts are short for a loaded machine.
etcdctl()
{
	command etcdctl --dial-timeout=60s --command-timeout=60s \
		${example_role:+--user "$example_role:not-a-secret"} "${@/\/\/a:/\/\/$(address_of a):}"
}

# Deploy a cluster as doc/installation.md does.  SQL goes to the first member's socket.
deploy()
{
	local name

	storectl certs "$@"
	for name; do
		storectl init "certs/$name"
	done
	export STORECTL_CERTS=certs/admin
	for name; do
		until_true is_healthy "https://$name:2379"
	done
	use "$HOME/$1"
}

is_healthy()
{
	curl -s -f --noproxy '*' --cacert certs/ca.crt "$1/health" >/dev/null
}

# Serve etcd clients on a host as doc/etcd.md does, and point etcdctl at it.
serve_etcd()
{
	ETCDCTL_ENDPOINTS=http://$(address_of "$1"):2379
	export ETCDCTL_ENDPOINTS
	cat >>"$HOME/$1/postgresql.conf" <<-CONF
		store.etcd_listen = '$ETCDCTL_ENDPOINTS'
		store.etcd_anonymous_role = '$(id -un)'
	CONF
	pg_ctl -D "$HOME/$1" -s reload
	until_true is_healthy "$ETCDCTL_ENDPOINTS"
}

# Servers that are members of one cluster.
cluster()
{
	local name

	servers "$@"
	for name; do
		psql -X -q -h "$name" -c 'CREATE EXTENSION store'
		[ "$name" = "$1" ] || psql -X -q -h "$name" -c "SELECT store.join('host=$1')" >/dev/null
	done
}

# The address of a host, for programs in Go, which do not ask nss_wrapper.
address_of()
{
	awk -v "name=$1" '$2 == name { print $1 }' "$NSS_WRAPPER_HOSTS"
}

# Run a command until it succeeds.
until_true()
{
	local deadline=$((SECONDS + ${PG_TEST_TIMEOUT_DEFAULT:-180}))

	until "$@"; do
		[ $SECONDS -lt $deadline ] || return 1
		read -r -t 0.1 <> <(:) || true
	done
}

# Until a query on a host says yes.
wait_for()
{
	until_true says_yes "$1" "$2"
}

says_yes()
{
	[ "$(psql -XAtq -h "$1" -c "$2" 2>/dev/null)" = t ]
}

# Run a program that comes in.  What drivers in Go, JavaScript and Java need is made by
# "make languages": LIBRARIES.
run_python()
{
	if [ -n "${LIBRARIES:-}" ]; then
		"$LIBRARIES/python/bin/python" -
	else
		/usr/bin/python3 -
	fi
}

run_go()
{
	mkdir -p "$HOME/go.program"
	cp "$SOURCES/examples/operator/"go.* "$HOME/go.program"
	cat >"$HOME/go.program/main.go"
	(
		cd "$HOME/go.program"
		export GOPATH=$LIBRARIES/go GOFLAGS=-modcacherw GODEBUG=netdns=cgo
		go mod tidy && go run .
	)
}

run_js()
{
	NODE_PATH=$LIBRARIES/node_modules node -
}

# JDBC asks neither the environment nor a file for port, user and password.
run_java()
{
	sed -e "s|//a,b,c/|//a:$PGPORT,b:$PGPORT,c:$PGPORT/|" \
		-e "s|connectTimeout=3|&\&user=$PGUSER\&password=not-a-secret|" >"$HOME/Main.java"
	java -cp "$LIBRARIES/postgresql.jar" "$HOME/Main.java"
}
