# Storage torture; see test/README.md.
#
#   make storage-torture [ROUNDS=200] [SEED=1] [KINDS='zero flip'] [RELATIONS=regex]

build/volatile_disk.so: test/storage/volatile_disk.c
	@mkdir -p build
	$(CC) -std=gnu23 -O2 -D_GNU_SOURCE -Wall -Wextra -Werror -shared -fPIC -o $@ $<

tap: build/volatile_disk.so

.PHONY: storage-torture
storage-torture:
	scripts/storage-torture
