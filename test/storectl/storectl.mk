# Pins the newest releases of storectl's libraries in constraints.txt, and tests with them.
.PHONY: check-storectl-newest
check-storectl-newest:
	bash -c '. scripts/lib.sh && . scripts/tools.sh && update_storectl_constraints'
	PARTS='^Clusters' PROVE_TESTS=test/tap/storectl/661_storectl_package.pl scripts/check
