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

build/asan/store-etcd: $(ETCD_OBJS:.o=.c) $(wildcard src/*/*.h)
	@$(MKDIR_P) $(@D)
	$(CC) $(ETCD_CFLAGS) $(ASAN_FLAGS) -I$(srcdir)/src -I$(libpq_includedir) -o $@ \
		$(filter %.c,$^) $(libpq) $(ETCD_LIBS)

EXTRA_CLEAN += build/asan
