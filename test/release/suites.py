"""The suites of a release, in the order in which they run, and the tests that each rests on."""

import json
from collections.abc import Callable
from pathlib import Path
from zlib import crc32

from counting import Counts, caught_mutants, count_prove, count_tap, count_totals
from inputs import Checkout, Inputs
from running import WHOLE, Part, output_of

CLUSTER_PARTS = 5
MUTANT_PARTS = 16

# pg_repack is packaged only for the distribution's version, which "assert" is built from.
REPACK_TEST = "test/tap/083_repack.pl"

RAFT_TESTS = {"raft-sim": "test/raft/sim*", "raft-traces": "test/raft/trace*"}

# These count only for the checks that use them.  Any other file that no check is known to use
# counts for all checks.
UNRELATED = (
    ".*",
    "bench/*",
    "test/dear_calls/*",
    "test/etcd/etcd_test.c",
    "test/etcd/patroni.pl",
    "test/fuzz/*",
    "test/kubernetes/*.pl",
    "test/lib/*.pm",
    "test/mirror/real_etcd.pl",
    "test/mutants/*",
    "test/raft/*",
    "test/timeline/*",
    "test/unit/*",
)


def share_of(test: str, n_shares: int) -> int:
    """A test stays in its part, which has its results, when other tests come and go."""
    return crc32(Path(test).name.encode()) % n_shares


def simulator(checkout: Checkout, seeds: int) -> Part:
    command = f"make -s -f test/raft/sim.mk raft-sim SEEDS={seeds} JOBS=$(nproc)"
    inputs = Inputs(checkout.test("src/raft/*", RAFT_TESTS["raft-sim"], "test/lib/seed"))
    return Part(command, checks={WHOLE: inputs}, min_tests=seeds)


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
        plan[f"postgresql-{name}"] = [
            Part(f"PARTS=^SQL {check}", checks=sql, min_tests=n_sql_tests),
            *(Part(f"PARTS=^Clusters PROVE_TESTS='%s' {check}", checks=share) for share in shares),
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

    def installed(target: str, *tests: str) -> Part:
        return part(f"scripts/private-make {target} PROVE_FLAGS=--verbose", count_prove, *tests)

    script = "scripts/operator-torture"
    operator_torture = part(f"SEEDS=25 {script}", count_totals, script, min_tests=25)
    storage = ("scripts/storage-torture", "test/storage/*")
    storage_torture = part(f"ROUNDS=50 {storage[0]}", count_totals, *storage, min_tests=50)
    compare = "test/kubernetes/compare.pl"
    torture = "test/tap/093_torture.pl"
    tenants = checkout.files("bench/*") - checkout.files("bench/results/*", "*.md")
    return {
        "packages": [part("scripts/package", count_tap, "scripts/package")],
        "upgrades": [part("KEEP=1 make -s upgrades", count_totals, "test/tap/*/16[023]_*.pl")],
        "major-upgrade": [part("scripts/major-upgrade", count_tap, "scripts/major-upgrade")],
        "etcd-compare": [installed("etcd-compare REQUESTS=100000", "test/etcd/compare*")],
        "kubernetes-compare": [
            installed("kubernetes-compare", compare, "test/kubernetes/compare.py"),
            installed("kubernetes-validation", compare, "test/kubernetes/validation.py"),
            installed("quantity-compare", "test/quantity/*"),
        ],
        "kubernetes-manual": [installed("kubernetes", "test/tap/103_docs.pl")],
        "etcd-robustness": [installed("etcd-robustness MINUTES=5", "test/etcd/robustness*")],
        "drill": [part("scripts/drill", count_prove, "scripts/drill", "test/drill/*")],
        "tenant-drill": [part("make -s tenant-drill", count_prove, *tenants)],
        "torture": [
            installed("torture MINUTES=10", torture),
            installed("torture MINUTES=10 LINK_MS=1 FLUSH_MS=2", torture),
        ],
        "operator-torture": 4 * [operator_torture],
        "storage-torture": 4 * [storage_torture],
        "simulator": 4 * [simulator(checkout, 25_000)],
        **servers(checkout),
        "mutants": mutants(checkout),
    }
