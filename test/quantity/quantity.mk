# Compares store.quantity with k8s.io/apimachinery on generated input.  Needs Go.
#
#   make quantity-compare [SEED=n]

.PHONY: quantity-compare
quantity-compare:
	@$(MKDIR_P) build
	go -C test/quantity run . -seed $$(test/lib/seed) >build/quantities.tsv
	$(MAKE) tap PROVE_TESTS=test/quantity/compare.pl PROVE_FLAGS=--verbose
