# Which TAP tests run, and in which order.

tap_files = $(foreach name,$(1),$(sort $(wildcard test/tap/$(name).pl test/tap/*/$(name).pl)))

# The longest ones come first, so that nobody waits for one of them at the end.
TAP_LONGEST = $(call tap_files,093_torture 060_copy 071_amnesia_peers \
	480_operator_torture \
	136_etcd_locks 103_docs 070_amnesia 030_determinism 007_lifecycle 051_membership_refusals \
	160_rolling_upgrade 220_storectl_cluster 211_founding_faults 380_access_matrix)
TAP_TESTS_FILES = $(filter-out $(if $(TAP_SHORT),$(TAP_LONG) $(TAP_EXTRA)),$(TAP_LONGEST) \
	$(filter-out $(TAP_LONGEST),$(call tap_files,*)))

# These do not fit into the 30 minutes of scripts/check, which sets TAP_SHORT.
TAP_LONG = $(call tap_files,060_copy 093_torture 070_amnesia 033_soak)
.PHONY: tap-long
tap-long:
	$(MAKE) tap PROVE_TESTS='$(TAP_LONG)'

# Nor do these, but the release check runs them on every server version.  scripts/check keeps
# the tests of earlier releases, the access matrix, and at least one test of each feature.
TAP_EXTRA = $(call tap_files, \
	004_minority 007_lifecycle 009_replay 010_slow_disk 013_full_disk 014_spares 015_ahead \
	016_answers 017_held_up 018_name_server 019_disk_space 020_history 021_paging 022_retention \
	023_depth 030_determinism 031_txn_ttl 041_watch_check 042_examples 043_listen 044_stalled \
	050_membership 051_membership_refusals 052_membership_trouble 071_amnesia_peers 072_twins \
	073_recovery 074_damaged_log 081_tools 084_shape 085_dump 087_lost_rows 089_user_indexes \
	090_rolling 091_extension_update 094_lost_forward 095_roles 100_monitoring 112_coexistence \
	114_apply_manifests 116_session_settings 131_etcd_worker 136_etcd_locks 150_controllers \
	151_operators 164_recover_releases 181_etcd_serving 182_etcd_protocol 183_session_defaults \
	184_etcd_snapshot_stream 191_etcd_watch_history 192_etcd_maintenance 200_etcd_tokens \
	210_declared_cluster 211_founding_faults 212_rejoin 213_member_check 220_storectl_cluster \
	221_storectl_apply 222_manifest_reader 240_key_pages 241_snapshot 270_history_retention \
	290_mirror 300_undelete 310_long_transactions 312_needless_snapshot 320_hot_paths \
	341_storectl_old_members 400_second_founding 401_retirement 410_storectl_status \
	430_storectl_recover 432_storectl_returning 433_recover_records 434_corrupt_copies \
	440_history_survives 442_cutover_resumes \
	450_restore_resumed 451_snapshot_files 460_upgrade_guards 463_outdated_upgrade \
	464_debian_layout 470_existing_ca 471_ca_rotation 480_operator_torture 510_watch_failover \
	521_storectl_manifests 522_one_answer 531_api_faults 541_mirror_faults 542_mirror_migration \
	570_undo_api 571_undo_raw 580_flush_worker 584_packed_values 585_all_disks_slow \
	590_watch_catch_up 592_large_deletion 594_deletion_fallbacks 595_deletion_leases \
	596_grant_during_edit 601_release_check)
.PHONY: tap-extra
tap-extra:
	$(MAKE) tap PROVE_TESTS='$(TAP_EXTRA)'

# The tests for every server version.
.PHONY: list-tap
list-tap:
	@echo $(filter-out $(TAP_LONG),$(TAP_TESTS_FILES))
