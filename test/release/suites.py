"""The suites of a release, in the order in which they run, and the tests that each rests on."""

import json
from collections.abc import Callable
from pathlib import Path
from zlib import crc32

from counting import (
    Counts,
    caught_mutants,
    count_prove,
    count_tap,
    count_totals,
    count_unittest,
    passed_files,
)
from inputs import Checkout, Inputs
from running import WHOLE, Part, output_of

CLUSTER_PARTS = 5
MUTANT_PARTS = 16

# pg_repack is packaged only for the distribution's version, which "assert" is built from.
REPACK_TEST = "test/tap/host/083_repack.pl"

RAFT_TESTS = {"raft-sim": "test/raft/sim*", "raft-traces": "test/raft/trace*"}

# These count only for the checks that use them.  Any other file that no check is known to use
# counts for all checks.
UNRELATED = (
    ".*",
    "bench/*",
    "test/etcd/etcd_test.c",
    "test/fuzz/*",
    "test/lib/*.pm",
    "test/mutants/*",
    "test/raft/*",
    "test/unit/*",
)


def share_of(test: str, n_shares: int) -> int:
    """A test stays in its part, which has its results, when other tests come and go."""
    return crc32(Path(test).name.encode()) % n_shares


def simulator(checkout: Checkout, target: str, seeds: int) -> Part:
    command = f"make -s -f test/raft/sim.mk {target} SEEDS={seeds} JOBS=$(nproc)"
    inputs = Inputs(checkout.test("src/raft/*", RAFT_TESTS["raft-sim"], "test/lib/seed"))
    return Part(command, checks={WHOLE: inputs}, min_tests=seeds)


def raft_coverage(checkout: Checkout) -> Part:
    judge = ("test/raft/coverage.pl", "test/raft/unreached.txt")
    inputs = Inputs(checkout.test("src/raft/*", *RAFT_TESTS.values(), *judge))
    return Part("make -s -f test/raft/sim.mk raft-coverage", count_tap, {WHOLE: inputs})


def servers(checkout: Checkout) -> dict[str, list[Part]]:
    """The SQL tests and all cluster tests, on each build of PostgreSQL."""
    sql = {WHOLE: checkout.server_test("sql_tests/sql/*", "sql_tests/specs/*", "expected/*")}
    n_sql_tests = len(checkout.files("sql_tests/sql/*.sql"))
    tests = output_of("make", "-s", "list-tap", "PG_CONFIG=true").split()
    inputs = {test: checkout.server_test(test) for test in tests}
    plan = {}
    for name in ("15", "16", "17", "18", "assert"):
        shares: list[dict[str, Inputs]] = [{} for _ in range(CLUSTER_PARTS)]
        for test in tests:
            if test != REPACK_TEST or name == "assert":
                shares[share_of(test, CLUSTER_PARTS)][test] = inputs[test]
        check = f"KEEP=1 scripts/check-servers {name}"
        clusters = f"PARTS=^Clusters PROVE_TESTS='%s' {check}"
        plan[f"postgresql-{name}"] = [
            Part(f"PARTS=^SQL {check}", checks=sql, min_tests=n_sql_tests),
            *(Part(clusters, checks=share, passed_checks=passed_files) for share in shares),
        ]
    return plan


def files_of_test(checkout: Checkout, test: str) -> frozenset[str]:
    if test in RAFT_TESTS or test.endswith(".pl"):
        return checkout.test(RAFT_TESTS.get(test, test))
    scripts = checkout.test("sql_tests/sql/setup.sql", f"sql_tests/sql/{test}.sql")
    return scripts | checkout.files(f"expected/{test}.out", f"expected/{test}_[0-9].out")


def mutants(checkout: Checkout) -> list[Part]:
    """The seed is that of scripts/check, because that is the run that must catch a mutant."""
    shares: list[dict[str, Inputs]] = [{} for _ in range(MUTANT_PARTS)]
    for mutant in json.loads(output_of("test/mutants/mutate.pl", "json")):
        test, edits = mutant["test"], mutant["edits"]
        definition = checkout.digest({file for file, _, _ in edits}, test, json.dumps(edits))
        inputs = Inputs(files_of_test(checkout, test), definition)
        shares[share_of(test, MUTANT_PARTS)][mutant["name"]] = inputs
    command = "KEEP=1 scripts/mutants %s"
    return [
        Part(command, checks=share, passed_checks=caught_mutants, seed=1, limit_minutes=240)
        for share in shares
    ]


def suites(checkout: Checkout) -> dict[str, list[Part]]:
    def part(command: str, count: Callable[[str], Counts], *tests: str, min_tests: int = 1) -> Part:
        return Part(command, count, {WHOLE: checkout.server_test(*tests)}, min_tests=min_tests)

    def installed(
        target: str, *tests: str, count: Callable[[str], Counts] = count_prove, min_tests: int = 1
    ) -> Part:
        command = f"scripts/private-make {target} PROVE_FLAGS=--verbose"
        return part(command, count, *tests, min_tests=min_tests)

    script = "scripts/operator-torture"
    operator_torture = part(f"SEEDS=25 {script}", count_totals, script, min_tests=25)
    storage = ("scripts/storage-torture", "test/storage/*")
    storage_torture = part(f"ROUNDS=50 {storage[0]}", count_totals, *storage, min_tests=50)
    compare = "test/kubernetes/compare.pl"
    torture = "test/tap/replication/093_torture.pl"
    tenants = checkout.files("bench/*") - checkout.files("bench/results/*", "*.md")
    browser = "test/timeline/browser.py"
    mirror = "test/mirror/real_etcd.pl"
    languages = ("test/tap/15[12]_*.pl", "test/tap/project/103_docs.pl")
    watches = ("test/tap/watch/041_*.pl", "test/tap/*/510_*.pl")
    helm = ("test/tap/*/533_*.pl", "test/tap/*/552_*.pl", "test/tap/*/57[456]_*.pl")
    newest = "KEEP=1 make -s check-storectl-newest"
    return {
        "packages": [part("scripts/package", count_tap, "scripts/package")],
        "container": [part("scripts/container", count_tap, "scripts/container", min_tests=6)],
        "storectl-newest": [part(newest, count_totals, "test/tap/*/661_*.pl", min_tests=20)],
        "languages": [installed("languages", *languages, min_tests=90)],
        "helm": [part("KEEP=1 make -s helm", count_totals, *helm, min_tests=10)],
        "upgrades": [part("KEEP=1 make -s upgrades", count_totals, "test/tap/*/16[023]_*.pl")],
        "major-upgrade": [part("scripts/major-upgrade", count_tap, "scripts/major-upgrade")],
        "etcd-compare": [installed("etcd-compare REQUESTS=100000", "test/etcd/compare*")],
        "kubernetes-compare": [
            installed("kubernetes-compare", compare, "test/kubernetes/compare.py"),
            installed("kubernetes-validation", compare, "test/kubernetes/validation.py"),
            installed("quantity-compare", "test/quantity/*"),
        ],
        "kubernetes-manual": [installed("kubernetes", "test/tap/project/103_docs.pl")],
        "kubernetes-cluster": [
            installed("kubernetes-cluster", "test/kubernetes/cluster.pl", min_tests=22)
        ],
        "kubernetes-undelete": [
            installed("kubernetes-undelete", "test/kubernetes/undelete.pl", min_tests=65)
        ],
        "timeline-browser": [
            installed("timeline-browser", browser, count=count_unittest, min_tests=7)
        ],
        "timeline-night": [installed("timeline-night", "test/timeline/night.pl", min_tests=16)],
        "mirror-faults": [installed("mirror-faults", mirror, count=count_unittest)],
        "patroni": [installed("patroni", "test/etcd/patroni.pl", min_tests=7)],
        "etcd-robustness": [installed("etcd-robustness MINUTES=5", "test/etcd/robustness*")],
        "drill": [part("scripts/drill", count_prove, "scripts/drill", "test/drill/*")],
        "tenant-drill": [part("make -s tenant-drill", count_prove, *tenants)],
        "dear-calls": [installed("dear-calls MINUTES=5", "test/dear_calls/*", min_tests=21)],
        "watch-check": [installed("watch-check MINUTES=5", *watches, min_tests=10)],
        "soak": [installed("soak MINUTES=5", "test/tap/sql/033_soak.pl", min_tests=10)],
        "torture": [
            installed("torture MINUTES=10", torture),
            installed("torture MINUTES=10 LINK_MS=1 FLUSH_MS=2", torture),
        ],
        "operator-torture": 4 * [operator_torture],
        "storage-torture": 4 * [storage_torture],
        "simulator": 4 * [simulator(checkout, "raft-sim", 25_000)],
        "simulator-variants": [
            simulator(checkout, "raft-sim-tiny", 1000),
            simulator(checkout, "raft-sim-sanitized", 200),
            simulator(checkout, "raft-soak SOAK_SECONDS=60", 100),
            raft_coverage(checkout),
        ],
        **servers(checkout),
        "mutants": mutants(checkout),
    }
