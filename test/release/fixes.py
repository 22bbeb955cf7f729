"""Keeps results across a fix that, in its author's judgment, cannot affect them.

Each line of FIXES names a commit, and patterns for the suites and checks that it can affect.  For
all other checks, the product's files count as they were before that commit, so that their keys
stay the same.  A later change to one of those files that is not listed ends this.
"""

import fnmatch
import subprocess
from dataclasses import dataclass
from pathlib import Path

from inputs import FIXES, SERVER, TOOLS, file_hash
from running import output_of

NO_FILE = "000000"
EXECUTABLE = "100755"


@dataclass(frozen=True)
class Fix:
    commit: str
    affected: list[str]
    changes: dict[str, tuple[str | None, str | None]]  # by path: the hashes before and after

    def affects(self, *names: str) -> bool:
        return any(fnmatch.filter(names, pattern) for pattern in self.affected)


def hash_of_blob(mode: str, blob: str) -> str | None:
    if mode == NO_FILE:
        return None
    content = subprocess.check_output(["git", "cat-file", "blob", blob])
    return file_hash(content, is_executable=mode == EXECUTABLE)


def read_fix(commit: str, *affected: str) -> Fix:
    """A changed test is always repeated, so only the product's files are of interest."""
    if not affected:
        raise OSError(f"{FIXES} names nothing that {commit} affects")
    listing = output_of("git", "diff-tree", "-r", f"{commit}^", commit, "--", *SERVER, *TOOLS)
    changes = {}
    for line in listing.splitlines():
        fields, path = line.lstrip(":").split("\t")
        old_mode, new_mode, old, new, _ = fields.split()
        changes[path] = (hash_of_blob(old_mode, old), hash_of_blob(new_mode, new))
    return Fix(commit, list(affected), changes)


def read_fixes() -> list[Fix]:
    lines = Path(FIXES).read_text().splitlines() if Path(FIXES).exists() else []
    return [read_fix(*words) for line in lines if (words := line.partition("#")[0].split())]


def check_patterns(fixes: list[Fix], names: set[str]) -> None:
    """A mistyped pattern would keep the results that the fix was meant to repeat."""
    for fix in fixes:
        for pattern in fix.affected:
            if not fnmatch.filter(names, pattern):
                raise OSError(f'{FIXES}: "{pattern}" of {fix.commit} matches no suite or check')


def earlier_hashes(fixes: list[Fix], hashes: dict[str, str], *names: str) -> dict[str, str | None]:
    """Return the files that count as they were, for a check with these names."""
    earlier: dict[str, str | None] = {}
    for fix in reversed(fixes):
        if not fix.affects(*names):
            for path, (old, new) in fix.changes.items():
                if earlier.get(path, hashes.get(path)) == new:
                    earlier[path] = old
    return earlier
