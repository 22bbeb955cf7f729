# shellcheck shell=bash
#
# server-tests.sh
#	  Runs SQL tests and cluster tests on the private installation of a workshop.
#
# Sourced after lib.sh, cluster.sh and tools.sh.  The functions print TAP lines.
#
# Copyright (c) 2026, store contributors

# A failure of scripts/check must be repeatable.  The long runs draw fresh seeds.
export SEED=${SEED:-1}
export PERL_HASH_SEED=$SEED PERL_PERTURB_KEYS=0 PYTHONHASHSEED=$SEED

CLUSTER=${WORKSHOP:-}/regress

run_make()
{
	make -s PG_CONFIG="$PG_CONFIG" with_llvm=no "$@"
}

start_regress_server()
{
	rm -rf "$CLUSTER"
	cluster_create 1
	node_init 1
	# its ANALYZE and a DROP OWNED can be a deadlock
	say "autovacuum = off" >>"$CLUSTER/node1/postgresql.conf"
	node_start 1
	node_create_roles 1
}

# Report crashes and failed assertions in the server logs $@.  Tests that kill
# servers would not notice them.
check_server_logs()
{
	if grep -arE '^TRAP: |problem in alloc set|write past chunk end|by signal (4|7|8|11)\b' "$@"
	then
		say "not ok - no server process crashed"
	else
		say "ok - no server process crashed"
	fi
}

# Stop the servers that an interrupted or failed test has left in the workshop.
stop_test_servers()
{
	local file pid

	while IFS= read -r -d '' file; do
		pid=$(head -n 1 "$file") || continue
		# The pid in an old file may be that of another process by now.
		[ "/proc/$pid/cwd" -ef "${file%/*}" ] || continue
		{ kill -QUIT "$pid" && kill -CONT "$pid"; } || continue
		wait_until 30 test ! -e "/proc/$pid/cwd" || kill -KILL "$pid" || true
	done 2>/dev/null < <(find "$CLUSTER" "$WORKSHOP"/{tmp,src/tmp_check} -name postmaster.pid \
		-print0 2>/dev/null)
}

# Run the SQL tests $@, or all of them.  pg_regress prints TAP only since PostgreSQL 16.
run_regress()
{
	local status=0 name scripts=setup specs=

	for name; do
		if [ -e "sql_tests/specs/$name.spec" ]; then
			specs+=" $name"
		elif [ "$name" != setup ]; then
			scripts+=" $name"
		fi
	done
	(start_regress_server) || return
	PGHOST=$CLUSTER PGPORT=$(node_port 1) PGUSER=postgres run_make installcheck \
		${1:+REGRESS="$scripts" ISOLATION="$specs"} |
		sed -E 's/^test (\S+) +\.\.\. ok.*/ok - \1/; s/^test (\S+) +\.\.\. FAILED.*/not ok - \1/' ||
		status=1
	head -q -n 200 regression.diffs 2>/dev/null
	node_stop 1 || status=1
	check_server_logs "$CLUSTER/node1.log"
	return $status
}

install_borrowed_extensions()
{
	local major from=$WORKSHOP/borrowed/usr

	major=$(major_version "$PG_CONFIG")
	borrow_test_packages || return
	[ -d "$from/lib/postgresql/$major" ] || return 0
	link_missing "$from/lib/postgresql/$major/bin" "$BINDIR" &&
		link_missing "$from/lib/postgresql/$major/lib" "$("$BINDIR/pg_config" --pkglibdir)" &&
		link_missing "$from/share/postgresql/$major" "$("$BINDIR/pg_config" --sharedir)"
}

# Run the TAP files $@.  The server restarts store-etcd after a crash, so a test can pass
# in spite of one.  AddressSanitizer therefore writes its reports to files.
run_tap()
{
	local reports=$WORKSHOP/asan status=0 etcd

	etcd=$(provide_etcd) && PATH=$PATH:$etcd
	install_borrowed_extensions || say "not ok - download the packages that tests use"
	install build/asan/store-etcd "$BINDIR" || return
	compile_storectl &
	# a test that dies leaves the folder of its sockets
	mkdir -p "$WORKSHOP/tmp" "$reports"
	ASAN_OPTIONS=log_path=$reports/report:detect_leaks=0:handle_abort=1:quarantine_size_mb=16 \
		TMPDIR=$WORKSHOP/tmp STORE_INITDB_TEMPLATE=$WORKSHOP/template \
		TEST_TIME_LIMIT=${TEST_TIME_LIMIT:-1800} TAP_JOBS=${TAP_JOBS:-$(($(nproc) + 2))} \
		make -s tap with_llvm=no PROVE=scripts/prove-each PROVE_TESTS="$*" \
		PG_CONFIG="$BINDIR/pg_config" PGXS="$("$PG_CONFIG" --pgxs)" || status=$?
	wait $! || say "not ok - storectl compiles"
	check_server_logs tmp_check/log
	if head -n 60 "$reports"/report.* 2>/dev/null; then
		say "not ok - AddressSanitizer reports nothing for store-etcd"
	else
		say "ok - AddressSanitizer reports nothing for store-etcd"
	fi
	return $status
}
