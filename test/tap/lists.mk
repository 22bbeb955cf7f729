# Which tests scripts/check runs, and in which order.

tap_files = $(foreach number,$(1),$(wildcard test/tap/$(number)_*.pl test/tap/*/$(number)_*.pl))

# Only "scripts/check --all" runs these.  The longest come first, so that the jobs end together.
TAP_SLOW = $(call tap_files,103 162 380 661 480 093 060 071 136 070 030 007 051 160 220 211 166)
TAP_QUICK = $(filter-out $(TAP_SLOW),$(sort $(wildcard test/tap/*.pl test/tap/*/*.pl)))
TAP_TESTS_FILES = $(TAP_SLOW) $(TAP_QUICK)

.PHONY: list-tap list-tap-quick list-tap-slow list-tests
list-tap:
	@echo $(TAP_TESTS_FILES)
list-tap-quick:
	@echo $(TAP_QUICK)
list-tap-slow:
	@echo $(TAP_SLOW)

# The test files of "scripts/check --all", for scripts/check-runs.
list-tests:
	@echo $(TAP_TESTS_FILES) $(REGRESS:%=sql_tests/sql/%.sql) \
		$(ISOLATION:%=sql_tests/specs/%.spec) $(RAFT_TRACE_FILES) $(UNIT_TESTS:=.c) \
		$(FUZZ_TARGETS:%=test/fuzz/fuzz_%.c)
