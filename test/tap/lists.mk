# Which tests scripts/check runs, and in which order.

# prove needs a file for each test of python.txt.
PYTHON_TESTS := $(shell sed -n 's|^\([a-z][^ ]*\).*|build/tap/\1.pl|p' test/tap/python.txt)
tap: $(PYTHON_TESTS)
$(PYTHON_TESTS):
	@mkdir -p $(@D) && ln -sf ../../../test/tap/python.pl $@

TAP_ALL := $(sort $(wildcard test/tap/*/*.pl)) $(PYTHON_TESTS)

# The files with these numbers.  A number without a file is ignored.
tap_files = $(strip $(foreach number,$(1),\
	$(foreach path,$(TAP_ALL),$(if $(findstring /$(number)_,$(path)),$(path)))))

# Plain "scripts/check" runs these: the short files, and the main ones of each topic.  Together they
# take about 10 minutes on 2 cores.  None builds an earlier release, so all run on PostgreSQL 19.
TAP_QUICK = $(call tap_files, \
	001 002 003 004 005 008 009 010 011 012 013 014 016 032 040 043 050 073 080 087 088 100 \
	101 102 111 113 114 120 130 134 135 140 152 170 171 182 183 190 191 193 200 212 \
	221 241 260 300 311 313 330 332 340 342 343 344 345 346 350 351 354 356 359 360 361 362 \
	363 364 365 369 370 371 410 431 452 462 511 512 520 540 542 550 551 560 561 572 582 586 \
	592 594 597 598 599 600 602 606 614 660 702 730 732 734 739)

# "scripts/check --all" runs every file.  The longest come first, so that the jobs end together.
# Those with Helm (574 to 576) stand apart, because beside each other they starve.
TAP_LONGEST = $(call tap_files, \
	661 162 380 160 093 060 103 480 220 471 166 401 570 095 164 433 070 432 574 593 552 750 \
	530 163 290 411 743 742 020 071 575 434 022 430 161 400 030 051 705 576 703 701 700 706 \
	707 533 751 465 531 541 542 573 532 431 756)
TAP_TESTS_FILES = $(TAP_LONGEST) $(filter-out $(TAP_LONGEST),$(TAP_ALL))
TAP_SLOW = $(filter-out $(TAP_QUICK),$(TAP_TESTS_FILES))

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
