# test/tap/lib/Releases.pm builds earlier releases.  "make tap" may be given the pg_config of a
# private root, which has no headers, so look for the one that belongs to PGXS.
tap: export SERVER_CONFIG = $(firstword $(wildcard $(dir $(PGXS))../../../../bin/pg_config \
	$(dir $(PGXS))../../../../../bin/pg_config) $(PG_CONFIG))

# scripts/check runs the long upgrade tests only for the latest two releases.
.PHONY: upgrades
upgrades:
	STORE_ALL_RELEASES=yes PARTS='^Clusters' \
		PROVE_TESTS='$(wildcard test/tap/upgrade/16[0239]_*.pl)' scripts/check

# PostgreSQL 15 and 18 are obtained, unless PG_CONFIG and NEWEST_PG_CONFIG name them.
.PHONY: major-upgrade
major-upgrade:
	$(if $(filter pg_config,$(PG_CONFIG)),env -u PG_CONFIG) scripts/major-upgrade
