# Which calls are dear to others?  See search.pl.
#
#	make dear-calls [MINUTES=1] [SEED=n] [NODES=1]

DEAR_DIR := $(patsubst %/,%,$(dir $(lastword $(MAKEFILE_LIST))))
COMMIT ?= $(shell git -C '$(CURDIR)' rev-parse --short HEAD 2>/dev/null)

# A call that takes all memory shall fail, and not the machine.
.PHONY: dear-calls
dear-calls:
	ulimit -v 4000000; \
	DEAR_SECONDS=$$(($(or $(MINUTES),1) * 60)) DEAR_NODES='$(NODES)' \
	DEAR_COMMIT='$(COMMIT)' \
	$(MAKE) tap PROVE_TESTS=$(DEAR_DIR)/search.pl PROVE_FLAGS=--verbose
