# The long suites that a release must pass; see CONTRIBUTING.md.
#
#   make release-check [SUITES='torture mutants'] [SEED=n]

.PHONY: release-check
release-check:
	@scripts/release-check $(SUITES)
