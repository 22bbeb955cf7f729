"""The suites of a release, in the order in which they run.

Seeds are fixed, so that a retry repeats the choices of the attempt that failed.
"""

from glob import glob
from zlib import crc32

from counting import count_prove, count_tap
from running import Part, output_of

CLUSTER_PARTS = 3
MUTANT_PARTS = 16

# pg_repack is packaged only for the distribution's version, which "assert" is built from.
REPACK_TEST = "test/tap/083_repack.pl"


def installed(target: str) -> Part:
    return Part(f"scripts/private-make {target} PROVE_FLAGS=--verbose", count_prove)


def simulator(first: int, seeds: int) -> Part:
    command = f"make -s -f test/raft/sim.mk raft-sim FIRST={first} SEEDS={seeds} JOBS=$(nproc)"
    return Part(command, min_tests=seeds)


def operator_torture(first: int, seeds: int) -> Part:
    return Part(f"SEED={first} SEEDS={seeds} scripts/operator-torture", min_tests=seeds)


def server(name: str) -> list[Part]:
    """The SQL tests, and all cluster tests but tap-long, with the longest ones dealt out."""
    tests = output_of("make", "-s", "list-tap", "PG_CONFIG=true").split()
    tests = [test for test in tests if test != REPACK_TEST or name == "assert"]
    check = f"KEEP=1 scripts/check-servers {name}"
    parts = [Part(f"PARTS=^SQL {check}", min_tests=len(glob("sql_tests/sql/*.sql")))]
    for files in (tests[first::CLUSTER_PARTS] for first in range(CLUSTER_PARTS)):
        command = f"PARTS=^Clusters PROVE_TESTS='{' '.join(files)}' {check}"
        parts.append(Part(command, min_tests=len(files)))
    return parts


def mutants() -> list[Part]:
    """The test determines the part, so a new mutant leaves the other parts' results valid."""
    shares: list[list[str]] = [[] for _ in range(MUTANT_PARTS)]
    for line in output_of("test/mutants/mutate.pl", "list").splitlines():
        name, test, _ = line.split("\t")
        shares[crc32(test.encode()) % MUTANT_PARTS].append(name)
    return [
        Part(f"KEEP=1 scripts/mutants {' '.join(share)}", min_tests=len(share), limit_minutes=240)
        for share in shares
        if share
    ]


def suites() -> dict[str, list[Part]]:
    return {
        "packages": [Part("scripts/package", count_tap)],
        "upgrades": [Part("KEEP=1 make -s upgrades")],
        "major-upgrade": [Part("scripts/major-upgrade", count_tap)],
        "etcd-compare": [installed("etcd-compare REQUESTS=100000 SEED=1")],
        "kubernetes-compare": [
            installed("kubernetes-compare"),
            installed("kubernetes-validation"),
            installed("quantity-compare"),
        ],
        "kubernetes-manual": [installed("kubernetes")],
        "etcd-robustness": [installed("etcd-robustness MINUTES=5 SEED=1")],
        "drill": [Part("scripts/drill", count_prove)],
        "tenant-drill": [Part("make -s tenant-drill", count_prove)],
        "tap-long": [installed("tap-long")],
        "torture": [
            installed("torture MINUTES=10 SEED=1"),
            installed("torture MINUTES=10 SEED=2 LINK_MS=1 FLUSH_MS=2"),
        ],
        "operator-torture": [operator_torture(first, 25) for first in range(1, 100, 25)],
        "simulator": [simulator(first, 25_000) for first in range(1, 100_000, 25_000)],
        **{f"postgresql-{name}": server(name) for name in ("15", "16", "17", "18", "assert")},
        "mutants": mutants(),
    }
