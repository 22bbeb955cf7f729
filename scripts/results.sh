# shellcheck shell=bash
#
# results.sh
#	  Runs the parts of scripts/check and counts their results.
#
# Sourced after lib.sh.  Parts run in several processes, so each appends its
# results to $WORKSHOP/results as TAP lines.
#
# Copyright (c) 2026, store contributors

SKIP_PATTERN='^ok.* # (SKIP|skip)'

is_selected()
{
	[[ $1 =~ ${PARTS:-.} ]]
}

# Print the totals of a file of results.
totals()
{
	awk -v skip="$SKIP_PATTERN" '
		$0 ~ skip { skipped++; next }
		/^ok/ { passed++; next }
		{ failed++ }
		END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped }' "$1"
}

# Turn a command that prints no TAP into a single test.
as_test()
{
	"$@" && say ok
}

# part TITLE COMMAND...: run a command that prints TAP lines.  A part also fails if
# the command fails without a "not ok", or if it reports no test.
part()
{
	local title=$1 status=0 started=$SECONDS
	local log=$WORKSHOP/${1//[^[:alnum:]]/_}.log

	shift
	is_selected "$title" || return 0
	say "$title"
	"$@" >"$log" 2>&1 </dev/null || status=$?
	grep -aE '^(not )?ok( |$)' "$log" >"$log.tap" || true
	if [ $status -ne 0 ] && ! grep -aq '^not ok' "$log.tap"; then
		say "not ok - $title: exit status $status" >>"$log.tap"
	elif [ ! -s "$log.tap" ]; then
		say "not ok - $title: no test was run" >>"$log.tap"
	fi
	cat "$log.tap" >>"$WORKSHOP/results"
	say "    $(totals "$log.tap") in $((SECONDS - started)) s"
	if grep -aq '^not ok' "$log.tap"; then
		grep -av '^ok' "$log" | tail -n 400 | sed 's/^/    | /'
		grep -aE '^ *# ' "$log" >>"$WORKSHOP/diagnostics" || true
		return 1
	fi
}

# Name each failure and skip, print the totals, and return the verdict.
sum_up()
{
	local results=$WORKSHOP/results status=0

	[ -s "$results" ] || say "not ok - no part matches PARTS" >"$results"
	if grep -aE "$SKIP_PATTERN" "$results" && [ "${CI:-}" = true ]; then
		say "Skipped tests fail the run because CI=true."
		status=1
	fi
	if grep -a '^not ok' "$results"; then
		# CI may keep only the end of the output, and a traceback has its cause at its end.
		grep -asE -A 3 --no-group-separator 'Failed test|Error: ' "$WORKSHOP/diagnostics" |
			cut -c 1-200 | head -n 30 || true
		status=1
	fi
	totals "$results"
	return $status
}
