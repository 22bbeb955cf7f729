# Random sequences of storectl commands and machine events; see test/README.md.
#
#   make operator-torture [SEEDS=100] [SEED=1] [JOBS=n] [LENGTH=3] [EPISODES='grow clones']
#       [MESSAGES=de_DE]

build/operator_preload.so: test/operator/preload.c
	@mkdir -p build
	$(CC) -std=gnu23 -O2 -D_GNU_SOURCE -Wall -Wextra -Werror -shared -fPIC -o $@ $< -ldl

tap: build/operator_preload.so

# Variables of the command line reach the script, but not the defaults of other targets.
.PHONY: operator-torture
operator-torture:
	scripts/operator-torture
