# Pins the newest releases of storectl's libraries in constraints.txt, and tests with them.
.PHONY: check-storectl-newest
check-storectl-newest:
	bash -c '. scripts/lib.sh && . scripts/tools.sh && update_storectl_constraints'
	STORE_ALL_VARIANTS=yes PARTS='^Clusters' PROVE_TESTS='$(call tap_files,661)' scripts/check
