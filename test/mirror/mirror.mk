# test/mirror/mirror.mk
#
# Restores, compacts and tampers with a mirrored etcd, and checks the copy after each fault.
# Needs etcd, etcdctl and etcdutl on the PATH.  A round has each fault once.
#
#   make mirror-faults [SEED=n] [ROUNDS=30]

.PHONY: mirror-faults
mirror-faults:
	ROUNDS='$(or $(ROUNDS),30)' \
	$(MAKE) tap PROVE_TESTS=test/mirror/real_etcd.pl PROVE_FLAGS=--verbose
