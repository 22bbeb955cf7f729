#!/usr/bin/env bash
#
# run.sh
#	  Fuzz each target with a fixed number of inputs, and say what came of it.
#
#	run.sh BUILD_FOLDER EFFORT JOBS SEED TARGET:RUNS...
#
# Each target gets EFFORT times RUNS inputs, and JOBS targets run at a time.
# With an effort of 1, the same build and seed try the same inputs, except that
# those of "record" sometimes differ.  Prints a
# line for each target; below a failed one, what it found and where the input
# is that led there.  "FOLDER/fuzz_TARGET INPUT" shows it again.
#
# Copyright (c) 2026, store contributors

set -u

folder=$1 effort=$2 jobs=$3 seed=$4
shift 4

fuzz_target()
{
	local target=${1%:*} runs=$((${1#*:} * effort)) status=0
	local log=$folder/$target.log inputs=("$folder/seeds/$target"/*)

	# Operands of comparisons help a long run, but include addresses, which no seed
	# repeats.  The initial inputs are listed because a directory has no fixed order.
	mkdir -p "$folder/findings"
	"$folder/fuzz_$target" -seed="$seed" -runs="$runs" -use_cmp=$((effort > 1)) \
		-rss_limit_mb=512 -timeout=180 -max_len=8192 -detect_leaks=0 -print_final_stats=1 \
		-artifact_prefix="$folder/findings/$target-" \
		-seed_inputs="$(IFS=,; echo "${inputs[*]}")" >"$log" 2>&1 || status=$?
	if [ $status -eq 0 ]; then
		echo "ok - fuzz $target: $(sed -n 's/^stat::number_of_executed_units: *//p' "$log")" \
			"inputs, $(sed -n 's/.* cov: \([0-9]*\) .*/\1/p' "$log" | tail -n 1) edges"
	else
		echo "not ok - fuzz $target"
		grep -E -A 25 '^FINDING|ERROR: |runtime error' "$log" | head -n 40 | sed 's/^/    /'
		grep -E '^artifact_prefix|Test unit written|^Base64' "$log" | tail -n 3 | sed 's/^/    /'
	fi
}
export -f fuzz_target
export folder seed effort

printf '%s\n' "$@" | xargs -P "$jobs" -I{} bash -c 'fuzz_target {}' | tee "$folder/result"
passed=$(grep -c '^ok' "$folder/result")
failed=$(($# - passed))
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
