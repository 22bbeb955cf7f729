# Fuzzing and static analysis, included by the top-level Makefile.
#
#   make fuzz [FUZZ_EFFORT=1] [SEED=n] [JOBS=2]
#   make raft-tidy
#   make raft-sanitize [SEED=n] [SANITIZE_SEEDS=100] [JOBS=2]
#
# Needs Debian's clang-22, libclang-rt-22-dev and clang-tidy-22.

FUZZ_CLANG ?= clang-22
CLANG_TIDY ?= clang-tidy-22
FUZZ_EFFORT ?= 1
JOBS ?= 2
FUZZ_BUILD = build/fuzz

# Each target with its number of inputs.  Together they take about a minute of CPU time, which
# FUZZ_EFFORT multiplies.
FUZZ_RUNS = message:150000 command:150000 membership:100000 initial_cluster:200000 jsonb:250000 \
	object:30000 record:60000 raft:12000 etcd:150000 json:80000 http1:100000 auth:50000 \
	token:200000 backup:35000 channel:50000 websocket:40000 migration:50000
FUZZ_TARGETS = $(foreach runs,$(FUZZ_RUNS),$(firstword $(subst :, ,$(runs))))

# The pure layer, the core, and what stands in for the server.
FUZZ_ETCD = endpoint/buffer endpoint/json_read endpoint/json_write endpoint/message
FUZZ_STORE = protocol/command protocol/etcd_request protocol/jsonb_validate \
	protocol/member_list protocol/peer_message kube/json_patch kube/json_reader \
	kube/jsonb_object kube/jsonb_writer kube/kubernetes_cbor \
	kube/kubernetes_key kube/kubernetes_object \
	kube/kubernetes_protobuf kube/object_path kube/resource kube/stamps \
	kube/work
FUZZ_CORE = $(notdir $(basename $(wildcard src/raft/*.c)))
FUZZ_OBJS = $(FUZZ_STORE:%=$(FUZZ_BUILD)/%.o) $(FUZZ_ETCD:%=$(FUZZ_BUILD)/%.o) \
	$(FUZZ_CORE:%=$(FUZZ_BUILD)/core_%.o) \
	$(FUZZ_BUILD)/walk.o $(FUZZ_BUILD)/jsonb_server.o $(FUZZ_BUILD)/fuzz.o

# The measured depth of the stack varies with its address, which no seed repeats.
FUZZ_COVERAGE = -fsanitize=fuzzer-no-link -fno-sanitize-coverage=stack-depth
FUZZ_SANITIZE = -fsanitize=address,undefined -fno-sanitize-recover=all
FUZZ_CFLAGS = -std=gnu23 -g -O1 -Wall -Wno-ignored-attributes -Werror -fno-omit-frame-pointer \
	-ffunction-sections -fdata-sections $(FUZZ_SANITIZE) \
	-D_GNU_SOURCE -I src -I src/raft -I test/unit -I $(shell $(PG_CONFIG) --includedir-server) \
	-I $(shell $(PG_CONFIG) --includedir)
# Decoders call little of the server; the rest is dropped, or in jsonb_server.c.
FUZZ_LDFLAGS = -Wl,--gc-sections \
	-L $(shell $(PG_CONFIG) --pkglibdir) -L $(shell $(PG_CONFIG) --libdir) \
	-lpgcommon -lpgport -lcrypto -lm
FUZZ_HEADERS = $(wildcard src/*/*.h src/*/*/*.h test/fuzz/*.h test/unit/*.h)

.PHONY: fuzz fuzz-build fuzz-clean
fuzz: fuzz-build
	test/fuzz/run.sh $(FUZZ_BUILD) $(FUZZ_EFFORT) $(JOBS) $$(test/lib/seed) $(FUZZ_RUNS)

fuzz-build: $(FUZZ_TARGETS:%=$(FUZZ_BUILD)/fuzz_%) $(FUZZ_BUILD)/seeds/done

$(FUZZ_BUILD)/%.o: src/%.c $(FUZZ_HEADERS)
	@mkdir -p $(@D)
	$(FUZZ_CLANG) $(FUZZ_CFLAGS) $(FUZZ_COVERAGE) -c -o $@ $<

$(FUZZ_BUILD)/core_%.o: src/raft/%.c $(FUZZ_HEADERS)
	@mkdir -p $(@D)
	$(FUZZ_CLANG) $(FUZZ_CFLAGS) $(FUZZ_COVERAGE) -c -o $@ $<

$(FUZZ_BUILD)/%.o: test/fuzz/%.c $(FUZZ_HEADERS)
	@mkdir -p $(@D)
	$(FUZZ_CLANG) $(FUZZ_CFLAGS) $(FUZZ_COVERAGE) -c -o $@ $<

$(FUZZ_BUILD)/fuzz_initial_cluster: $(FUZZ_BUILD)/base/initial_cluster.o

$(FUZZ_BUILD)/fuzz_channel: $(FUZZ_BUILD)/kube/channel.o

$(FUZZ_BUILD)/fuzz_auth: $(addprefix $(FUZZ_BUILD)/, \
	list_server.o state/access/auth_store.o state/access/token_store.o protocol/etcd_response.o)

$(FUZZ_BUILD)/fuzz_token.o: src/api/etcd/token.c

$(FUZZ_BUILD)/fuzz_backup: $(FUZZ_BUILD)/state/snapshot/backup_file.o
$(FUZZ_BUILD)/state/snapshot/backup_file.o: FUZZ_CFLAGS += \
	-Derrstart_cold=refuse_file -Dpalloc=allocate_or_refuse

$(FUZZ_BUILD)/fuzz_migration: $(addprefix $(FUZZ_BUILD)/, \
	list_server.o state/keys/key_stamps.o api/etcd/password.o)

# These parsers share their files with code that needs a server.  Reaching that code crashes.
$(addprefix $(FUZZ_BUILD)/fuzz_,token backup migration): FUZZ_LDFLAGS += \
	-no-pie -Wl,--unresolved-symbols=ignore-in-object-files

$(FUZZ_BUILD)/fuzz_record.o: test/raft/replay.c

# Calls the rest of store-etcd, which only these targets stand in for.
$(FUZZ_BUILD)/fuzz_http1: $(FUZZ_BUILD)/endpoint/http1.o $(FUZZ_BUILD)/endpoint/websocket.o
$(FUZZ_BUILD)/fuzz_websocket: $(FUZZ_BUILD)/endpoint/origin.o $(FUZZ_BUILD)/endpoint/websocket.o
$(FUZZ_BUILD)/fuzz_http1 $(FUZZ_BUILD)/fuzz_websocket: FUZZ_LDFLAGS += -lwslay

$(FUZZ_BUILD)/fuzz_%: $(FUZZ_BUILD)/fuzz_%.o $(FUZZ_OBJS)
	$(FUZZ_CLANG) $(FUZZ_SANITIZE) -fsanitize=fuzzer -o $@ $^ \
		-Wl,--wrap=pg_encoding_verifymbstr $(FUZZ_LDFLAGS)

$(FUZZ_BUILD)/seeds/done: test/fuzz/seeds.c $(FUZZ_HEADERS)
	@mkdir -p $(@D)
	$(FUZZ_CLANG) $(FUZZ_CFLAGS) -o $(FUZZ_BUILD)/make_seeds $< $(FUZZ_STORE:%=src/%.c) \
		src/raft/record.c $(FUZZ_LDFLAGS)
	ASAN_OPTIONS=detect_leaks=0 $(FUZZ_BUILD)/make_seeds $(@D)
	touch $@

fuzz-clean:
	rm -rf $(FUZZ_BUILD)

clean: fuzz-clean

# Static analysis of the core; .clang-tidy says which checks, and why not all.
.PHONY: raft-tidy
raft-tidy:
	@printf '%s\n' src/raft/*.c | xargs -P $(JOBS) -n 1 sh -c \
		'$(CLANG_TIDY) --quiet "$$0" -- -std=c23 -Wall -Wextra -Wconversion -Isrc/raft \
		2>/dev/null && echo "ok - tidy $$0" || { echo "not ok - tidy $$0"; exit 1; }'

# The simulator, with sanitizers.
SANITIZE_SEEDS ?= 100
.PHONY: raft-sanitize
raft-sanitize: build/sanitize/raft_sim
	build/sanitize/raft_sim -k -j $(JOBS) $(RAFT_FIRST) $(SANITIZE_SEEDS)

build/sanitize/raft_sim: $(wildcard test/raft/sim*.[ch] src/raft/*.[ch])
	@mkdir -p $(@D)
	$(FUZZ_CLANG) -std=c23 -O1 -g -Wall -Wextra -fno-omit-frame-pointer $(FUZZ_SANITIZE) \
		-I src/raft -o $@ $(filter %.c,$^)
