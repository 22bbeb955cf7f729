# test/kubernetes/kubernetes.mk
#
# The store below real programs of Kubernetes.  Included by the top-level Makefile.  These
# must be on the PATH: kube-apiserver, kube-controller-manager, kubectl; for the first one
# also etcd, etcdctl, etcdutl.

KUBERNETES_PAGES = doc/kubernetes.md doc/migration.md doc/api-mirror.md doc/undo.md \
	doc/recording.md

.PHONY: kubernetes kubernetes-cluster kubernetes-undelete helm
kubernetes:
	$(MAKE) tap PROVE_TESTS='test/tap/project/103_docs.pl :: $(KUBERNETES_PAGES)' \
		PROVE_FLAGS=--verbose

kubernetes-cluster:
	$(MAKE) tap PROVE_TESTS=test/kubernetes/cluster.pl PROVE_FLAGS=--verbose

kubernetes-undelete:
	$(MAKE) tap PROVE_TESTS=test/kubernetes/undelete.pl PROVE_FLAGS=--verbose

# scripts/check installs the programs.
helm:
	STORE_ALL_VARIANTS=yes PARTS='^Clusters' \
		PROVE_TESTS='$(call tap_files,574 575 576 533 552)' scripts/check
