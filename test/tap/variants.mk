# Other builds to run the tests with.
#
#   make check-servers [SERVERS='16 17 18 assert']
#   make build/asan/store-etcd

SERVERS ?= 16 17 18 assert

.PHONY: check-servers
check-servers:
	scripts/check-servers $(SERVERS)

# The runtime is static because some tests preload libraries, and it must come first.
ASAN_FLAGS = -O1 -fsanitize=address -static-libasan -fno-omit-frame-pointer

build/asan/%.o: src/endpoint/%.c $(srcdir)/store.control
	@$(MKDIR_P) $(@D)
	$(CC) $(ETCD_CFLAGS) $(ASAN_FLAGS) -I$(srcdir)/src -I$(libpq_includedir) -MMD -MP -c -o $@ $<

build/asan/store-etcd: $(ETCD_OBJS:src/endpoint/%=build/asan/%)
	$(CC) $(ASAN_FLAGS) -pie -o $@ $^ $(libpq) $(ETCD_LIBS)

-include $(wildcard build/asan/*.d)

EXTRA_CLEAN += build/asan
