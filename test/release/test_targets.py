"""Every test target of the makefiles belongs to CI or to the release check."""

import re
import subprocess
import unittest
from pathlib import Path

from running import environment
from suites import SUITES

# What .ci/run executes.
CI_SCRIPTS = ("scripts/check", "scripts/server-tests.sh")

NOT_TESTS = {
    *("all", "store-etcd", "raft-replay"),
    *("install", "install-etcd", "install-tools"),
    *("uninstall", "uninstall-etcd", "uninstall-tools"),
    *("clean", "fuzz-clean", "unit-clean"),
    *("help", "list-tap", "list-tap-quick", "list-tap-slow", "list-tests"),
    *("raft-traces-rewrite", "serve-site", "timeline-screenshot"),
    "release-check",
}

# In make's database: a target that is no path, its prerequisites, and the lines up to the next one.
RULE = re.compile(r"(?<!# Not a target:)\n([a-z][\w-]*):(?!=)(.*)((?:\n.+)*)")
COMMENT = re.compile(r"^\s*#.*", re.MULTILINE)
MAKE_CALL = re.compile(r"(?:\b|_)make +(?:-s +|-f \S+ +)*([a-z][\w-]*)")


def read_rules(more: str) -> dict[str, tuple[list[str], str]]:
    """Return the prerequisites and the recipe of each target, without those of PGXS."""
    command = ["make", "-pqrR", "-f", "Makefile", "-f", "-", "PG_CONFIG=true", "help"]
    done = subprocess.run(command, input=more, env=environment(), capture_output=True, text=True)
    assert done.returncode == 1, done.stderr  # "help" is never up to date
    return {
        target: (prerequisites.split(), "\n".join(re.findall(r"^\t(.*)", rest, re.MULTILINE)))
        for target, prerequisites, rest in RULE.findall(done.stdout)
    }


def commands_of_runs() -> str:
    scripts = (COMMENT.sub("", Path(script).read_text()) for script in CI_SCRIPTS)
    return "\n".join([*scripts, *(suite.command for suite in SUITES.values())])


COMMANDS = commands_of_runs()


def only_repeats_a_run(recipe: str) -> bool:
    """The recipe is a script that a run calls directly."""
    script = re.fullmatch(r"(?:\$\(if .*\) )?(scripts/[\w-]+)(?: \$\(\w+\))?", recipe)
    return script is not None and script[1] in COMMANDS.split()


def orphans(more: str = "") -> set[str]:
    rules = read_rules(more)
    run = set(MAKE_CALL.findall(COMMANDS))
    run |= {target for target, (_, recipe) in rules.items() if only_repeats_a_run(recipe)}
    while new := {name for target in run & rules.keys() for name in rules[target][0]} - run:
        run |= new
    return rules.keys() - run - NOT_TESTS


class Targets(unittest.TestCase):
    def test_every_target_belongs_to_a_run(self) -> None:
        advice = "add these to scripts/check or test/release/suites.py, or else to NOT_TESTS"
        self.assertEqual(orphans(), set(), advice)

    def test_new_targets_are_found(self) -> None:
        more = (
            ".PHONY: phony\nphony:\n\t$(MAKE) tap PROVE_TESTS=new.pl\n"
            "undeclared: torture\n\tscripts/new\n"
            "torture-more:\n\tscripts/drill\n\tscripts/new\n"
        )
        self.assertEqual(orphans(more) - orphans(), {"phony", "undeclared", "torture-more"})

    def test_exceptions_exist(self) -> None:
        self.assertEqual(NOT_TESTS - read_rules("").keys(), set())


if __name__ == "__main__":
    unittest.main()
