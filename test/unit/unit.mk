# test/unit/unit.mk
#
# Unit tests of what needs no server: the codecs, the versions of the rules, what
# a watcher is told, server-side apply, and digests.
# Included by the top-level Makefile.  "make unit-test SEED=n" replays a run.

UNIT_CC ?= $(CC)
UNIT_SANITIZE ?= -fsanitize=address,undefined -fno-sanitize-recover=undefined
UNIT_TESTS = test/unit/codec_test test/unit/rules_test test/unit/event_filter_test \
	test/unit/apply_test test/unit/digest_test
UNIT_CFLAGS = -std=gnu23 -g -O1 -Wall -Wno-ignored-attributes \
	-ffunction-sections -fdata-sections \
	-I src -I test/unit -I test/fuzz -I $(shell $(PG_CONFIG) --includedir-server)

# Both pure rooms, and what stands in for the server.  What a test does not call is
# dropped, and with it what that uses of the server.
# The validation of schemas needs the server's regular expressions, so the SQL tests cover it.
UNIT_OMITTED = $(addprefix src/kube/,object_meta.c openapi.c pattern.c string_format.c \
	structural_schema.c)
UNIT_PURE = $(patsubst src/%.c,%.o,\
		$(filter-out $(UNIT_OMITTED),$(sort $(wildcard src/kube/*.c src/protocol/*.c)))) \
	rules_server.o jsonb_server.o
UNIT_LDFLAGS = -Wl,--gc-sections \
	-L $(shell $(PG_CONFIG) --pkglibdir) -L $(shell $(PG_CONFIG) --libdir) \
	-lpgcommon -lpgport -lm

# apply_test tries twenty thousand cases; the address sanitizer makes that some minutes.
# "make unit-test APPLY_SANITIZE=-fsanitize=address" has it nevertheless.
APPLY_SANITIZE ?= -fsanitize=undefined -fno-sanitize-recover=undefined
build/unit/apply/%.o: UNIT_SANITIZE = $(APPLY_SANITIZE)
test/unit/apply_test: UNIT_SANITIZE = $(APPLY_SANITIZE) \
	-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=free

UNIT_HEADERS = $(wildcard src/*/*.h src/*/*/*.h test/unit/*.h test/fuzz/*.h)
define UNIT_COMPILE
$(1)/%.o: $(2)/%.c $$(UNIT_HEADERS)
	@$$(MKDIR_P) $$(@D)
	$$(UNIT_CC) $$(UNIT_CFLAGS) $$(UNIT_SANITIZE) -c -o $$@ $$<

endef
$(foreach to,build/unit build/unit/apply,\
	$(foreach from,src test/unit test/fuzz,$(eval $(call UNIT_COMPILE,$(to),$(from)))))

$(filter-out %/apply_test,$(UNIT_TESTS)): test/unit/%: build/unit/%.o $(UNIT_PURE:%=build/unit/%)
	$(UNIT_CC) $(UNIT_SANITIZE) $^ -o $@ $(UNIT_LDFLAGS)
test/unit/apply_test: build/unit/apply/apply_test.o $(UNIT_PURE:%=build/unit/apply/%)
	$(UNIT_CC) $(UNIT_SANITIZE) $^ -o $@ $(UNIT_LDFLAGS)

.PHONY: unit-test unit-clean
unit-test: $(UNIT_TESTS)
	ASAN_OPTIONS=detect_leaks=0 test/unit/codec_test $(SEED)
	ASAN_OPTIONS=detect_leaks=0 test/unit/rules_test
	ASAN_OPTIONS=detect_leaks=0 test/unit/event_filter_test
	ASAN_OPTIONS=detect_leaks=0 test/unit/apply_test $(SEED)
	ASAN_OPTIONS=detect_leaks=0 test/unit/digest_test $(SEED)

unit-clean:
	rm -rf $(UNIT_TESTS) build/unit

clean: unit-clean
