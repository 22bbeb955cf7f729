# test/etcd/etcd.mk
#
# Tests of store-etcd's parts.  Included by the top-level Makefile.
# "make etcd-test SEED=n" replays a run; "make unit-test" runs it, too.

ETCD_TEST_SOURCES = test/etcd/etcd_test.c \
	$(patsubst %,src/endpoint/%.c,buffer json_read json_write message range_index)

build/etcd/etcd_test: $(ETCD_TEST_SOURCES) $(wildcard src/endpoint/*.h) src/protocol/protobuf.h
	@$(MKDIR_P) $(@D)
	$(CC) $(filter-out -O2,$(ETCD_CFLAGS)) -O1 -I src -I $(libpq_includedir) \
		-fsanitize=address,undefined -fno-sanitize-recover=undefined -o $@ $(ETCD_TEST_SOURCES)

.PHONY: etcd-test
etcd-test: build/etcd/etcd_test
	build/etcd/etcd_test $(SEED)

unit-test: etcd-test
