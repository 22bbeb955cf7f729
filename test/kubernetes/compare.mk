# test/kubernetes/compare.mk
#
# Compares custom resources in SQL with a real kube-apiserver, which must be on the PATH.

WRITES ?= 2000

.PHONY: kubernetes-compare
kubernetes-compare:
	$(MAKE) tap PROVE_TESTS='test/kubernetes/compare.pl :: $(WRITES) $(or $(SEED),1)' \
		PROVE_FLAGS=--verbose
