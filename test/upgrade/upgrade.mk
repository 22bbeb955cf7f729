# The library of a release after this one: the same, but for the version of commands
# that it understands, which brings transactions.  test/tap/090_rolling.pl runs it
# beside this one.

NEWER_OBJS = $(SERVER_OBJS:src/%=build/newer/%)
NEWER_FLAGS = $(SERVER_INCLUDES) -DCOMMAND_VERSION=3 -U_FORTIFY_SOURCE -O0

# "make tap" knows the programs of a private root, which have no headers beside
# them.  They come from where PGXS does.
SERVER_CONFIG = $(firstword $(wildcard $(dir $(PGXS))../../../../bin/pg_config \
	$(dir $(PGXS))../../../../../bin/pg_config) $(PG_CONFIG))
SERVER_INCLUDES = $(addprefix -I,$(shell $(SERVER_CONFIG) --includedir-server) \
	$(shell $(SERVER_CONFIG) --includedir))

build/newer/%.o: src/%.c
	@$(MKDIR_P) $(@D)
	$(CC) $(CFLAGS) $(CFLAGS_SL) $(CPPFLAGS) $(NEWER_FLAGS) -c -o $@ $<

build/newer/protocol/command.o: build/newer/command.c
	@$(MKDIR_P) $(@D)
	$(CC) $(CFLAGS) $(CFLAGS_SL) $(CPPFLAGS) $(NEWER_FLAGS) -c -o $@ $<

build/newer/command.c: src/protocol/command.c
	@$(MKDIR_P) $(@D)
	sed 's/\[COMMAND_TXN\] = 1/[COMMAND_TXN] = 3/' $< >$@
	! cmp -s $< $@

build/newer/store$(DLSUFFIX): $(NEWER_OBJS) $(RAFT_OBJS)
	$(CC) $(CFLAGS) -shared -o $@ $^ $(LDFLAGS) $(SHLIB_LINK)

-include $(wildcard $(NEWER_OBJS:.o=.d))
EXTRA_CLEAN += build/newer
