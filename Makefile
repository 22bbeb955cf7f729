# Makefile of store, with PGXS.
#
#   make [PG_CONFIG=/path/to/pg_config]     the extension
#   make install [DESTDIR=/some/root]       into the server's folders
#   make help                               everything else

EXTENSION = store
MODULE_big = store

# Released scripts are checked in.  Those of the next release are built from sql/schema/.
DATA_built = $(basename $(wildcard sql/*.sql.in))
DATA = $(filter-out $(DATA_built),$(sort $(wildcard sql/*.sql sql/migration/*.sql)))

RAFT_OBJS = $(patsubst %.c,%.o,$(sort $(wildcard src/raft/*.c)))
SERVER_OBJS = $(patsubst %.c,%.o,$(filter-out src/raft/% src/endpoint/%,\
	$(sort $(wildcard src/*.c src/*/*.c src/*/*/*.c))))
OBJS = $(SERVER_OBJS) $(RAFT_OBJS)

# store.status compares the library's release with that of the SQL objects.
RELEASE = $(shell sed -n "s/^default_version = '\(.*\)'/\1/p" $(srcdir)/store.control)

# A warning is an error; "make WERROR=" for a compiler newer than this code.
WERROR ?= -Werror

# The sources are C23.  Its earlier name, C2x, means the same to GCC 16.  It is the only name
# known to the compilers that build Debian 12's packages and its server's bitcode.
C23 = 2x

# -Wextra minus what PostgreSQL's own headers and idioms do not pass.  Server
# code before 16 leaves PGDLLEXPORT empty, and hidden visibility needs it.
PG_CPPFLAGS = -I$(srcdir)/src -I$(libpq_includedir) \
	-DPGDLLEXPORT='__attribute__((visibility("default")))' -DSTORE_RELEASE='"$(RELEASE)"'
PG_CFLAGS = -std=gnu$(C23) -Wall -Wextra -Wno-unused-parameter -Wno-sign-compare \
	-Wno-missing-field-initializers $(WERROR) -fvisibility=hidden -MMD -MP
SHLIB_LINK = $(libpq) -lssl -lcrypto -lcrypt

# PostgreSQL's flags and headers are made for the compiler it was built with.
ifneq (,$(findstring clang,$(CC)))
PG_CFLAGS += -Wno-ignored-optimization-argument -Wno-unknown-warning-option \
	-Wno-ignored-attributes -Wno-compound-token-split-by-macro -Wno-cast-function-type-strict
endif

# The consensus core is plain C23 and sees no header of PostgreSQL.
RAFT_WARNINGS = -Wall -Wextra -Wconversion $(WERROR)
RAFT_CFLAGS = -std=c$(C23) $(RAFT_WARNINGS) -O2 -g -fPIC -fvisibility=hidden \
	-fno-omit-frame-pointer $(COPT)

# sql_tests/sql has the scripts, expected/ what they should print.  They run in
# the database "postgres" of a private server that preloads store.  "verify" reads all tables some
# 30 times, so it runs while they are small.  It compacts the history, whose rows disappear some
# seconds later, so the two tests that read all of those rows come before it.
REGRESS_FIRST = setup crud guard verify
REGRESS = $(REGRESS_FIRST) \
	$(filter-out $(REGRESS_FIRST),$(sort $(notdir $(basename $(wildcard sql_tests/sql/*.sql)))))
REGRESS_OPTS = --inputdir=sql_tests --use-existing
ISOLATION = $(sort $(notdir $(basename $(wildcard sql_tests/specs/*.spec))))
ISOLATION_OPTS = --inputdir=sql_tests --outputdir=. --use-existing

# The program that serves clients of etcd: no part of the library, and without any
# of the server's headers.
ETCD_OBJS = $(patsubst %.c,%.o,$(sort $(wildcard src/endpoint/*.c)))
ETCD_CFLAGS = -std=gnu$(C23) -D_GNU_SOURCE -Wall -Wextra $(WERROR) -O2 -g -fPIE $(COPT) \
	-DSTORE_RELEASE='"$(RELEASE)"'
ETCD_LIBS = -lnghttp2 -lwslay -lssl -lcrypto -lz

EXTRA_CLEAN = $(OBJS:.o=.d) $(ETCD_OBJS) $(ETCD_OBJS:.o=.d) store-etcd src/api/admin/host_check.inc

PG_CONFIG = pg_config
PGXS := $(shell $(PG_CONFIG) --pgxs)
libpq_includedir := $(shell $(PG_CONFIG) --includedir)
include $(PGXS)

CONTRIB_TESTDB = postgres
ISOLATION_TESTDB = postgres

src/api/admin/status.o src/api/admin/status.bc src/base/release.o: store.control

# The library embeds this query as a string.
src/api/admin/host_check.o: src/api/admin/host_check.inc
src/api/admin/host_check.inc: sql/store_host_check.sql
	sed -e '/^--/d' -e 's/;$$//' -e 's/[\\"]/\\&/g' -e 's/.*/"&\\n"/' $< >$@

# Replace each line "\ir FILE" of a template by that file.
sql/%.sql: sql/%.sql.in $(wildcard sql/schema/*.sql)
	awk 'BEGIN { print "/* Generated from $<; do not edit. */" } \
		$$1 != "\\ir" { print; next } \
		{ print "\n/* " $$2 " */"; fflush(); if (system("cat sql/" $$2)) exit 1 }' $< >$@

src/raft/%.o: src/raft/%.c
	$(CC) $(RAFT_CFLAGS) -MMD -MP -c -o $@ $<

src/raft/%.bc: src/raft/%.c
	$(CLANG) $(filter-out -g,$(RAFT_CFLAGS)) -Wno-unused-command-line-argument \
		-flto=thin -emit-llvm -c -o $@ $<

src/endpoint/%.o: src/endpoint/%.c
	$(CC) $(ETCD_CFLAGS) -I$(srcdir)/src -I$(libpq_includedir) -MMD -MP -c -o $@ $<

src/endpoint/options.o: $(srcdir)/store.control

store-etcd: $(ETCD_OBJS)
	$(CC) -pie -o $@ $^ $(libpq) $(ETCD_LIBS)

all: store-etcd
install: install-etcd
uninstall: uninstall-etcd
.PHONY: install-etcd uninstall-etcd
install-etcd: store-etcd
	$(MKDIR_P) '$(DESTDIR)$(bindir)'
	$(INSTALL_PROGRAM) $< '$(DESTDIR)$(bindir)/store-etcd'
uninstall-etcd:
	rm -f '$(DESTDIR)$(bindir)/store-etcd'

# Bitcode has no dependency files of its own; it follows its object file.
ifeq ($(with_llvm), yes)
BITCODE_CFLAGS += -std=gnu$(C23)
$(foreach obj,$(OBJS),$(eval $(obj:.o=.bc): $(obj)))
endif

-include $(wildcard $(OBJS:.o=.d) $(ETCD_OBJS:.o=.d))

# Targets of the tests that need no server: raft-sim, unit-test and others.
-include $(sort $(wildcard test/*/*.mk contrib/*/*.mk))

# TAP tests start servers of their own with what is installed in $(bindir).
.PHONY: tap
tap: build/raft/raft_replay
	rm -rf '$(CURDIR)/tmp_check' && $(MKDIR_P) '$(CURDIR)/tmp_check'
	TESTDIR='$(CURDIR)' TESTDATADIR='$(CURDIR)/tmp_check' \
	TESTLOGDIR='$(CURDIR)/tmp_check/log' PATH="$(bindir):$$PATH" \
	PG_REGRESS='$(top_builddir)/src/test/regress/pg_regress' \
	$(PROVE) -I $(top_srcdir)/src/test/perl/ -I $(srcdir)/test/tap/lib \
		$(PROVE_FLAGS) $(if $(PROVE_TESTS),$(PROVE_TESTS),$(TAP_TESTS_FILES))

# Not part of scripts/check: rude clients for long, and too many of them.
.PHONY: soak
soak:
	SOAK_SECONDS=$$(($(MINUTES) * 60)) \
	$(MAKE) tap PROVE_TESTS=test/tap/sql/033_soak.pl PROVE_FLAGS=--verbose

# As root: FOLDER keeps the base system and the images for the next time.
.PHONY: container
container:
	scripts/container $(FOLDER)

# Not part of scripts/check: it takes many hours.
.PHONY: mutants
mutants:
	scripts/mutants $(ONLY)

.PHONY: site serve-site
site:
	scripts/site

serve-site:
	scripts/site serve

.PHONY: check-style check-symbols
check-style:
	scripts/check-style

check-symbols: store$(DLSUFFIX) $(DATA_built)
	scripts/check-symbols store$(DLSUFFIX) $(DATA) $(DATA_built)

.PHONY: help
help:
	@echo 'make                 build the extension (WERROR= to let warnings pass)'
	@echo 'make install         install it (DESTDIR=... for another root)'
	@echo 'make site            the manual as a site, in build/site'
	@echo 'make serve-site      the same with its search, on http://127.0.0.1:8000'
	@echo 'make installcheck    SQL tests in database "postgres" of the server at PGHOST, PGPORT,'
	@echo '                     which must preload store and not have the extension yet'
	@echo 'make tap             tests with several servers (PROVE_TESTS=FILE for one)'
	@echo 'make major-upgrade   three members from PostgreSQL 15 to 18, under load'
	@echo 'make raft-traces     golden traces of the consensus core'
	@echo 'make raft-sim        simulate it (SEEDS=n SEED=n)'
	@echo 'make unit-test       tests of codecs and rules that need no server'
	@echo 'make fuzz            feed the decoders and the core with anything (FUZZ_EFFORT=n)'
	@echo 'make raft-tidy       static analysis of the consensus core'
	@echo 'make raft-sanitize   simulate it with sanitizers (SANITIZE_SEEDS=n)'
	@echo 'make raft-sim-sanitized  the same with gcc (SEEDS=n)'
	@echo 'make raft-sim-tiny   simulate it with limits that every run reaches (SEEDS=n)'
	@echo 'make raft-soak       simulate it for an hour (SOAK_SECONDS=n)'
	@echo 'make raft-coverage   the lines of the core that simulator and traces reach'
	@echo 'make raft-oracle     compare its quorums and log with a second implementation'
	@echo 'make mutants         do the tests notice a missing safeguard? (ONLY=mutant or test)'
	@echo 'make watch-check     100 watchers and the example clients under faults (MINUTES=n)'
	@echo 'make soak            rude clients for MINUTES=n: is anything left of them?'
	@echo 'make dear-calls      which calls delay others or take much memory? (MINUTES=n SEED=n)'
	@echo 'make kubernetes      the commands of doc/kubernetes.md, with a real kube-apiserver'
	@echo 'make kubernetes-cluster  kubectl while leaders are killed, and SQL beside it'
	@echo 'make kubernetes-undelete restore a namespace under real controllers'
	@echo 'make helm            undo, timeline and record with real Helm and kube-apiserver'
	@echo 'make mirror-faults   restore, compact and tamper with a mirrored etcd (SEED=n ROUNDS=n)'
	@echo 'make timeline-browser  the timeline page in headless Chromium'
	@echo 'make timeline-night  the timeline of a real control plane and of its API mirror'
	@echo 'make kubernetes-compare  the same CRDs and objects through SQL and kube-apiserver'
	@echo 'make kubernetes-validation  mistakes in real manifests, through SQL and kube-apiserver'
	@echo 'make drill           Kubernetes and Patroni through reloads, restarts and replacements'
	@echo 'make tenant-drill    two control planes beside tenants that misbehave, on store and etcd'
	@echo 'make operator-torture  storectl commands and machine failures at random (SEEDS=n)'
	@echo 'make storage-torture  bad disks and power cuts under load (ROUNDS=n)'
	@echo 'make patroni         Patroni, with the endpoint for its etcd'
	@echo 'make container       build contrib/container, and run three members of it (as root)'
	@echo 'make languages       operators and programs in Python, Go, JavaScript and Java'
	@echo 'make torture         clients and faults of all kinds on three nodes (MINUTES=n SEED=n)'
	@echo 'make etcd-compare    random requests to an etcd and to the endpoint (REQUESTS=n SEED=n)'
	@echo 'make etcd-robustness etcd'\''s own judges, on three nodes in trouble (MINUTES=n SEED=n)'
	@echo 'make torture-selftest  does the judge reject what it should?'
	@echo 'make quantity-compare  store.quantity() against the parser of Kubernetes'
	@echo 'make check-servers   SQL and cluster tests on other builds of PostgreSQL (SERVERS=...)'
	@echo 'make check-storectl-newest  pin the newest Python libraries, and test storectl'
	@echo 'make check-style     layering, banned calls, lengths, orphans'
	@echo 'make check-symbols   what the library exports'
	@echo 'make release-check   all tests that CI leaves out (SUITES=... for some)'
	@echo 'scripts/check        the quick tests, with their set-up; --all for every test file'
	@echo 'scripts/test TEST    single tests, rebuilding only what has changed'
	@echo 'scripts/private-make TARGET  a test target, with its tools and a private installation'
	@echo 'scripts/demo         a tour on three nodes'
	@echo 'scripts/dev          a cluster to work with'
