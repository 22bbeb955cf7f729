# test/kubernetes/compare.mk
#
# Compares writes in SQL with a real kube-apiserver, which must be on the PATH.

WRITES ?= 2000

.PHONY: kubernetes-compare kubernetes-validation
kubernetes-compare:
	$(MAKE) tap PROVE_TESTS='test/kubernetes/compare.pl :: compare.py $(WRITES)' \
		PROVE_FLAGS=--verbose

kubernetes-validation:
	$(MAKE) tap PROVE_FLAGS=--verbose \
		PROVE_TESTS='test/kubernetes/compare.pl :: validation.py $(WRITES)'
