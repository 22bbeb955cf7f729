"""The suites of a release, in the order in which they run."""

from collections.abc import Callable

from counting import Counts, count_prove, count_tap, count_totals, count_unittest
from running import Suite

WITH_ASSERTIONS = "scripts/with-postgresql assert"
QUICK = 'PROVE_TESTS="$(make -s list-tap-quick PG_CONFIG=true)"'
SIMULATE = "make -s -f test/raft/sim.mk"


def installed(
    target: str, min_tests: int = 1, count: Callable[[str], Counts] = count_prove
) -> Suite:
    return Suite(f"scripts/private-make {target} PROVE_FLAGS=--verbose", count, min_tests)


def torture(variables: str) -> Suite:
    return Suite(f"{WITH_ASSERTIONS} {installed(f'torture {variables}').command}", count_prove)


def simulator(target: str, seeds: int) -> Suite:
    return Suite(f"{SIMULATE} {target} SEEDS={seeds} JOBS=$(nproc)", count_totals, seeds)


SUITES = {
    "packages": Suite("scripts/package", count_tap),
    "container": Suite("scripts/container", count_tap, 6),
    "storectl-newest": Suite("make -s check-storectl-newest", count_totals, 20),
    "languages": installed("languages", 90),
    "helm": Suite("make -s helm", count_totals, 10),
    "major-upgrade": Suite("scripts/major-upgrade", count_tap),
    "etcd-compare": installed("etcd-compare REQUESTS=100000"),
    "kubernetes-compare": installed("kubernetes-compare"),
    "kubernetes-validation": installed("kubernetes-validation"),
    "quantity-compare": installed("quantity-compare"),
    "kubernetes-manual": installed("kubernetes"),
    "kubernetes-cluster": installed("kubernetes-cluster", 22),
    "kubernetes-undelete": installed("kubernetes-undelete", 65),
    "timeline-browser": installed("timeline-browser", 7, count_unittest),
    "timeline-night": installed("timeline-night", 16),
    "mirror-faults": installed("mirror-faults", count=count_unittest),
    "patroni": installed("patroni", 7),
    "etcd-robustness": installed("etcd-robustness MINUTES=5"),
    "drill": Suite("scripts/drill", count_prove),
    "tenant-drill": Suite("make -s tenant-drill", count_prove),
    "dear-calls": installed("dear-calls MINUTES=5", 21),
    "watch-check": installed("watch-check MINUTES=5", 10),
    "soak": installed("soak MINUTES=5", 10),
    "torture": torture("MINUTES=10"),
    "torture-slow": torture("MINUTES=10 LINK_MS=1 FLUSH_MS=2"),
    "operator-torture": Suite(
        f"SEEDS=100 {WITH_ASSERTIONS} scripts/operator-torture", count_totals, 100
    ),
    "storage-torture": Suite(
        f"ROUNDS=200 {WITH_ASSERTIONS} scripts/storage-torture", count_totals, 200
    ),
    "simulator": simulator("raft-sim", 100_000),
    "simulator-tiny": simulator("raft-sim-tiny", 1000),
    "simulator-sanitized": simulator("raft-sim-sanitized", 200),
    "simulator-soak": simulator("raft-soak SOAK_SECONDS=60", 100),
    "simulator-coverage": Suite(f"{SIMULATE} raft-coverage", count_tap),
    # CI runs the slow cluster tests too, on each of these versions.
    **{
        f"postgresql-{major}": Suite(f"{QUICK} scripts/check-servers {major}", count_totals, 1000)
        for major in (15, 16, 17, 18, 19)
    },
    "postgresql-assert": Suite("scripts/check-servers assert", count_totals, 5000),
    # The seed is that of scripts/check, because that is the run that must catch a mutant.
    "mutants": Suite("SEED=1 scripts/mutants", count_totals, 300),
}
