# lib.sh
#	  Servers for measurements: nodes of a store.
#
# Sourced after scripts/lib.sh and scripts/cluster.sh.  All servers run with
# the same settings, which are those of "storectl init" but for memory and the number of
# connections; fsync, full_page_writes and
# synchronous_commit are on everywhere.
#
# Copyright (c) 2026, store contributors

# Reserve $1 huge pages for the buffers of the servers, as PostgreSQL's documentation advises;
# without root they do without.
reserve_huge_pages()
{
	if [ -w /proc/sys/vm/nr_hugepages ]; then
		say "$1" >/proc/sys/vm/nr_hugepages || true
	fi
}

# Run this script in a workshop of its own, because the servers refuse root, and
# bring its results back; returns only in there.
bench_enter()
{
	local folder n_huge status=0

	[ -z "${WORKSHOP:-}" ] || return 0
	folder=$(mktemp -d "${TMPDIR:-/tmp}/store-XXXXXX")
	n_huge=$(cat /proc/sys/vm/nr_hugepages)
	# shellcheck disable=SC2064
	trap "rm -rf '$folder'; reserve_huge_pages $n_huge" EXIT
	[ "${HUGE_PAGES:-}" = 0 ] || reserve_huge_pages 1024
	BENCH_COMMIT=$(git rev-parse --short HEAD 2>/dev/null || say unknown)
	if [ -n "$(git status --porcelain -- src sql Makefile 2>/dev/null)" ]; then
		BENCH_COMMIT=$BENCH_COMMIT-changed
	fi
	export BENCH_COMMIT
	# what a script needs of the repository, which the workshop has not
	if declare -F bench_prepare >/dev/null; then
		bench_prepare "$folder" "$@"
	fi
	(SCRIPT=bench/$(basename "$0") enter_workshop "$folder" "$@") || status=$?
	mkdir -p bench/results
	cp "$folder"/results/* bench/results/ 2>/dev/null || true
	exit $status
}

# Make's arguments for an earlier release, which does not compile as C23, the compiler's default.
EARLIER_RELEASE=(WERROR= COPT=-std=gnu17)

# Settings for each server, store or not.
bench_settings()
{
	cat <<-CONF
		max_connections = ${BENCH_CONNECTIONS:-400}
		max_worker_processes = 18
		shared_buffers = 256MB
		max_wal_size = 4GB
		min_wal_size = 2GB
		wal_compression = lz4
		checkpoint_timeout = 15min
		checkpoint_completion_target = 0.05
		store.checkpoint_distance = 512MB
		backend_flush_after = 1MB
		unix_socket_directories = '$WORKSHOP'
		${SETTING:-}
	CONF
}

# Create and start a store of $2 nodes in the folder $1.
store_start()
{
	local n

	CLUSTER=$1
	cluster_create "$2"
	for n in $(node_list); do
		node_init "$n"
		bench_settings >>"$CLUSTER/node$n/postgresql.conf"
		# a busy machine shall not end the measurement
		printf '%s\n' "unix_socket_directories = '$CLUSTER'" "store.request_timeout = '60s'" \
			>>"$CLUSTER/node$n/postgresql.conf"
		node_start "$n"
		node_enter "$n"
	done
	wait_until 60 store_has_voters "$2" || die "the store does not get $2 voters"
}

store_has_voters()
{
	[ "$(node_sql 1 "SELECT count(*) FROM store.members WHERE role = 'voter'")" = "$1" ]
}

# A server without the extension in the folder $1.  Sets PLAIN_PORT.
plain_start()
{
	PLAIN_PORT=$(free_ports 1)
	"$BINDIR/initdb" -D "$1" -U postgres -A trust -E UTF8 --locale=C.UTF-8 -N >/dev/null
	bench_settings >>"$1/postgresql.conf"
	cat >>"$1/postgresql.conf" <<-CONF
		listen_addresses = '127.0.0.1'
		port = $PLAIN_PORT
		unix_socket_directories = '$1'
	CONF
	"$BINDIR/pg_ctl" -D "$1" -l "$1.log" -w -s start
}

plain_stop()
{
	[ ! -e "$1/postmaster.pid" ] || "$BINDIR/pg_ctl" -D "$1" -m fast -w -s stop || true
}

# The machine, in a line.
bench_machine()
{
	printf '%s, %s cores, %s, kernel %s, %s huge pages, %s\n' \
		"$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)" "$(nproc)" \
		"$(sed -n 's/^PRETTY_NAME="\(.*\)"/\1/p' /etc/os-release)" "$(uname -r)" \
		"$(cat /proc/sys/vm/nr_hugepages)" "$("$BINDIR/postgres" --version)"
}

# Run pgbench for $SLICE seconds: pgbench_run SOCKETS PORT SCRIPT CLIENTS;
# prints transactions a second, and the median and 99th percentile of latency
# in milliseconds.
pgbench_run()
{
	local log=$WORKSHOP/pgbench output

	rm -f "$log".*
	output=$(cd "$WORKSHOP" && "$BINDIR/pgbench" -n -M prepared -h "$1" -p "$2" -U postgres \
		-f "$3" -c "$4" -j "$(($4 < 2 ? 1 : 2))" -T "$SLICE" -l --log-prefix="$log" \
		${PGBENCH_OPTIONS:-} postgres 2>&1) || die "pgbench failed: $output"
	if grep -q 'aborted' <<<"$output"; then
		die "pgbench: $output"
	fi
	sed -n 's/^tps = \([0-9.]*\).*/\1/p' <<<"$output" | tr '\n' ' '
	cat "$log".* | awk '{ print $3 }' | sort -n | awk '
		{ latency[NR] = $1 }
		END { printf "%.3f %.3f\n", latency[int((NR + 1) / 2)] / 1000,
			latency[int(NR * 0.99) + (NR * 0.99 > int(NR * 0.99))] / 1000 }'
	rm -f "$log".*
}
