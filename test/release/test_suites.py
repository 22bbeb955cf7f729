"""Tests which checks of the real suites a change repeats.  It runs none of them."""

import json
import unittest
from functools import cache
from glob import glob
from unittest.mock import patch

import suites
from counting import passed_files
from release_check import keys_of, plan_of, read_checkout, select, unlisted_files
from running import WHOLE, output_of

CHECKOUT = read_checkout()
MUTANTS = json.loads(output_of("test/mutants/mutate.pl", "json"))
SIMULATORS = ("simulator", "simulator-variants")
cached_output_of = cache(output_of)


def keys() -> set[tuple[str, str, str]]:
    """Return the suite, name and key of every check."""

    def output(*command: str) -> str:
        return json.dumps(MUTANTS) if command[-1] == "json" else cached_output_of(*command)

    with patch.object(suites, "output_of", output):
        parts = select(plan_of(CHECKOUT), [])
    unlisted = unlisted_files(CHECKOUT, parts)
    return {
        (name.partition(".")[0], check, key)
        for name, part in parts.items()
        for check, key in keys_of(name, part, CHECKOUT, unlisted, []).items()
    }


BEFORE = keys()


def by_suite(checks: set[tuple[str, str, str]]) -> dict[str, set[str]]:
    names: dict[str, set[str]] = {}
    for suite, check, _ in checks:
        names.setdefault(suite, set()).add(check)
    return names


def repeated_after(*patterns: str) -> dict[str, set[str]]:
    assert all(map(CHECKOUT.files, patterns))
    with patch.dict(CHECKOUT.hashes, dict.fromkeys(CHECKOUT.files(*patterns), "changed")):
        return by_suite(keys() - BEFORE)


def tap(number: str) -> str:
    (path,) = glob(f"test/tap/**/{number}_*.pl", recursive=True)
    return path


def mutants_of(test: str) -> set[str]:
    return {mutant["name"] for mutant in MUTANTS if mutant["test"] == test}


def mutants_in(prefix: str) -> set[str]:
    return {m["name"] for m in MUTANTS if any(file.startswith(prefix) for file, _, _ in m["edits"])}


class Suites(unittest.TestCase):
    def test_nothing_is_left_out(self) -> None:
        checks = by_suite(BEFORE)
        tests = {WHOLE, *glob("test/tap/**/[0-9]*.pl", recursive=True)}
        self.assertEqual(checks["mutants"], {mutant["name"] for mutant in MUTANTS})
        self.assertEqual(checks["postgresql-assert"], tests)
        for version in range(15, 19):
            self.assertEqual(checks[f"postgresql-{version}"], tests - {tap("083")})

    def test_python_fix(self) -> None:
        repeated = repeated_after("contrib/storectl/storectl/commands/*")
        self.assertEqual(repeated["mutants"], mutants_in("contrib/storectl/storectl/commands/"))
        self.assertIn("operator-torture", repeated)
        self.assertIn(tap("431"), repeated["postgresql-18"])
        self.assertNotIn(tap("002"), repeated["postgresql-18"])
        self.assertFalse({"simulator", "torture"} & repeated.keys())

    def test_server_fix(self) -> None:
        for directory, kept in (("src/state/", SIMULATORS), ("src/raft/", ())):
            expected = {name: done for name, done in by_suite(BEFORE).items() if name not in kept}
            expected["mutants"] = mutants_in(directory)
            self.assertEqual(repeated_after(f"{directory}*"), expected)

    def test_changed_cluster_test(self) -> None:
        for file, tests in (
            (tap("002"), {tap("002")}),
            ("test/storectl/test_undo.py", {tap("572"), tap("661")}),
            ("test/tap/data/access_matrix.txt", {tap("380")}),
        ):
            expected = {suite: tests for suite in by_suite(BEFORE) if "postgresql" in suite}
            if tap("661") in tests:
                expected["storectl-newest"] = {WHOLE}
            expected["mutants"] = set().union(*map(mutants_of, tests))
            self.assertEqual(repeated_after(file), expected)

    def test_changed_part_of_a_test(self) -> None:
        for file, suite, test in (
            ("test/raft/sim_check.c", "simulator", "raft-sim"),
            ("test/torture/judge.c", "torture", tap("093")),
            ("test/operator/checks.py", "operator-torture", tap("480")),
            ("test/mirror/harness.py", "postgresql-15", tap("541")),
            ("test/tap/lib/Guards.pm", "postgresql-15", tap("368")),
            ("expected/watch.out", "postgresql-15", "watch"),
            ("doc/undo.md", "kubernetes-manual", tap("103")),
        ):
            repeated = repeated_after(file)
            self.assertIn(suite, repeated, file)
            self.assertLessEqual(mutants_of(test), repeated["mutants"], file)
            self.assertNotIn("etcd-compare", repeated, file)

    def test_changed_long_run(self) -> None:
        for file, suite in (
            ("test/dear_calls/Calls.pm", "dear-calls"),
            ("test/etcd/patroni.pl", "patroni"),
            ("test/kubernetes/cluster.pl", "kubernetes-cluster"),
            ("test/tap/lib/Shop.pm", "kubernetes-undelete"),
            ("test/mirror/faults.py", "mirror-faults"),
            ("test/timeline/chromium.py", "timeline-browser"),
            ("contrib/storectl/storectl/history/*", "timeline-browser"),
            ("test/timeline/Night.pm", "timeline-night"),
            ("test/languages/calls.go", "languages"),
            ("examples/operator/sites.js", "languages"),
            ("contrib/container/Containerfile", "container"),
            ("contrib/storectl/pyproject.toml", "storectl-newest"),
            ("test/watch/*.c", "watch-check"),
            ("test/raft/unreached.txt", "simulator-variants"),
        ):
            repeated = repeated_after(file)
            self.assertIn(suite, repeated, file)
            self.assertNotIn("simulator", repeated, file)

    def test_changed_mutant(self) -> None:
        file, old, _ = MUTANTS[0]["edits"][0]
        with patch.dict(MUTANTS[0], edits=[[file, old, "other"]]):
            self.assertEqual(repeated_after(), {"mutants": {MUTANTS[0]["name"]}})

    def test_files_pass_alone(self) -> None:
        log = "    ok        9 s  a.pl\n    FAILED    2 s  b.pl\n    |   ok 1 s c.pl\n"
        self.assertEqual(passed_files(f"{log}5 passed, 1 failed, 0 skipped"), ["a.pl"])
        self.assertEqual(passed_files(f"{log}5 passed, 1 failed, 1 skipped"), [])

    def test_unrelated_change(self) -> None:
        self.assertEqual(repeated_after("test/fuzz/*.c", "bench/results/*.txt"), {})


if __name__ == "__main__":
    unittest.main()
