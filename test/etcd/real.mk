# test/etcd/real.mk
#
# The store's endpoint beside an etcd, and before etcd's own judges.  Both need Go (go.mod
# says which), and servers from what is installed; the first one also the program etcd, on
# the PATH or as ETCD=/path/to/etcd.
#
#   make etcd-compare [SEED=n] [REQUESTS=100000]
#   make etcd-robustness [SEED=n] [MINUTES=5]

build/etcd_compare build/etcd_robustness: build/etcd_%: FORCE
	@$(MKDIR_P) $(@D)
	cd test/etcd/$* && go build -o '$(CURDIR)/$@' .

.PHONY: FORCE etcd-compare etcd-robustness
etcd-compare: build/etcd_compare
	ETCD='$(ETCD)' COMPARE_REQUESTS='$(REQUESTS)' \
	$(MAKE) tap PROVE_TESTS=test/etcd/compare.pl PROVE_FLAGS=--verbose

# One history per minute: to refute a longer one, the validators need more than 16 GB of memory.
etcd-robustness: build/etcd_robustness
	for i in $$(seq 0 $$(($(or $(MINUTES),5) - 1))); do \
		$(MAKE) tap SEED=$(if $(SEED),$$(($(SEED) + i))) \
			PROVE_TESTS=test/etcd/robustness.pl PROVE_FLAGS=--verbose || exit; \
	done

# Patroni, on the PATH, with the endpoint for its etcd.
.PHONY: patroni
patroni:
	$(MAKE) tap PROVE_TESTS=test/etcd/patroni.pl PROVE_FLAGS=--verbose
