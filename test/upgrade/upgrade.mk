# test/tap/lib/Releases.pm builds earlier releases.  "make tap" may be given the pg_config of a
# private root, which has no headers, so look for the one that belongs to PGXS.
tap: export SERVER_CONFIG = $(firstword $(wildcard $(dir $(PGXS))../../../../bin/pg_config \
	$(dir $(PGXS))../../../../../bin/pg_config) $(PG_CONFIG))

# PostgreSQL 15 and 18 are obtained, unless PG_CONFIG and NEWEST_PG_CONFIG name them.
.PHONY: major-upgrade
major-upgrade:
	$(if $(filter pg_config,$(PG_CONFIG)),env -u PG_CONFIG) scripts/major-upgrade
