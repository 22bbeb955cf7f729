# The long suites that a release must pass; see CONTRIBUTING.md.
#
#   make release-check [SUITES='torture mutants.7'] [RETRY=1]

.PHONY: release-check
release-check:
	@scripts/release-check $(if $(RETRY),--retry) $(SUITES)
