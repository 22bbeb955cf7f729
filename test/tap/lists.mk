# Which TAP tests run, and in which order.

# The longest ones come first, so that nobody waits for one of them at the end.
TAP_LONGEST = $(patsubst %,test/tap/%.pl,093_torture 060_copy 071_amnesia_peers \
	480_operator_torture \
	136_etcd_locks 103_docs 070_amnesia 030_determinism 007_lifecycle 051_membership_refusals \
	160_rolling_upgrade 220_storectl_cluster 211_founding_faults 380_access_matrix)
TAP_TESTS_FILES = $(filter-out $(if $(TAP_SHORT),$(TAP_LONG) $(TAP_EXTRA)),$(TAP_LONGEST) \
	$(filter-out $(TAP_LONGEST),$(sort $(wildcard test/tap/*.pl))))

# These do not fit into the 30 minutes of scripts/check, which sets TAP_SHORT.
TAP_LONG = $(patsubst %,test/tap/%.pl,060_copy 093_torture 070_amnesia 033_soak)
.PHONY: tap-long
tap-long:
	$(MAKE) tap PROVE_TESTS='$(TAP_LONG)'

# Nor do these, but the release check runs them on every server version.
TAP_EXTRA = $(patsubst %,test/tap/%.pl,071_amnesia_peers 020_history 074_damaged_log \
	051_membership_refusals 136_etcd_locks 007_lifecycle 090_rolling 022_retention \
	030_determinism 031_txn_ttl 084_shape 087_lost_rows 072_twins 017_held_up 081_tools \
	089_user_indexes 073_recovery 112_coexistence)
.PHONY: tap-extra
tap-extra:
	$(MAKE) tap PROVE_TESTS='$(TAP_EXTRA)'

# The tests for every server version.
.PHONY: list-tap
list-tap:
	@echo $(filter-out $(TAP_LONG),$(TAP_TESTS_FILES))
