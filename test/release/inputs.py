"""Finds the files that a result depends on.

A test consists of its own file, and of the files in test/ and the manual pages that it names or
imports, directly or through one of those.  INDIRECT adds what it reaches in other ways.  Finding
too much only repeats a test, so a base name is enough.  In all patterns, "*" also matches "/".
"""

import fnmatch
import hashlib
import os
import re
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

# The extension, and everything that builds it and starts its tests.
SERVER = ("src/*", "sql/*", "store.control", "Makefile", "*.mk", "scripts/*", "test/lib/seed")

# storectl and the other tools count only for tests that mention them.
TOOLS = ("contrib/*",)
MENTIONS_TOOLS = re.compile(r"storectl|contrib")

# If a test's code matches the expression, these files are part of the test.
INDIRECT = {
    r"build/torture\b|test/torture": ("test/torture/*", "test/lib/*.[ch]"),
    r"torture_proxy": ("test/torture/proxy.c", "test/lib/*.[ch]"),
    r"torture_shim": ("test/torture/shim.[ch]",),
    r"watch_check": ("test/watch/*", "test/lib/*.[ch]"),
    r"raft_replay": ("test/raft/replay.c",),
    r"operator_preload": ("test/operator/preload.c",),
    r"volatile_disk": ("test/storage/volatile_disk.c",),
    r"etcd/concurrency": ("test/etcd/concurrency/*",),
    r"\bCHART\b": ("test/kubernetes/chart/*",),
    r"test/languages": ("test/languages/*",),
    r"test/release": ("test/release/*.py",),
    r"upgrade/releases": ("test/upgrade/releases",),
    r"with_installations": ("test/upgrade/with_installations",),
    r"sql_tests": ("sql_tests/*", "expected/*"),
    r"\bexamples\b|_example\b": ("examples/*",),
    r"([*}]|\$\w+)\.md\b": ("*.md", "doc/*"),
    r"docs\.sh": ("test/kubernetes/*.sh", "examples/*"),
    r"debian/|dpkg-buildpackage|META\.json": ("debian/*", "META.json", "LICENSE"),
}

FIXES = "test/release/fixes.txt"

# Saving results, adding a mutant or changing the order of tests must discard nothing.
IGNORED = ("test/release/saved/*", "test/mutants/*.txt", "test/tap/lists.mk", FIXES)

SCRIPT_SUFFIXES = ("", ".pl", ".pm", ".py", ".sh", ".sql")
COMMENT = re.compile(r"^[ \t]*#.*|^=[a-z](?s:.*?)^=cut", re.MULTILINE)
FILE_NAME = re.compile(r"\b\w[\w*-]*\.\w+")
PERL_IMPORT = re.compile(r"\b(?:use|require) (?:(?:parent|base) \W*(?:qw\W)?)?(?:\w+::)*(\w+)")
PYTHON_IMPORT = re.compile(r"\b(?:from|import) (\w+)")


@dataclass(frozen=True)
class Inputs:
    """What one result depends on: files, and any further text."""

    files: frozenset[str] = frozenset()
    text: str = ""


def file_hash(content: bytes, *, is_executable: bool) -> str:
    return f"{hashlib.sha256(content).hexdigest()} {is_executable}"


class Checkout:
    def __init__(self, paths: Iterable[str]) -> None:
        self.hashes: dict[str, str] = {}
        self.test_files: dict[str, set[str]] = defaultdict(set)  # by base name
        self.code: dict[str, str] = {}
        self.matches: dict[str, list[str]] = {}
        self.references: dict[str, set[str]] = {}
        for path in paths:
            if Path(path).is_file() and not any(fnmatch.fnmatch(path, p) for p in IGNORED):
                self.read(path)

    def read(self, path: str) -> None:
        file = Path(path)
        content = file.read_bytes()
        self.hashes[path] = file_hash(content, is_executable=os.access(file, os.X_OK))
        is_script = file.suffix in SCRIPT_SUFFIXES
        self.code[path] = COMMENT.sub("", content.decode(errors="replace")) if is_script else ""
        if path.startswith("test/") or file.suffix == ".md":
            self.test_files[file.name].add(path)

    def files(self, *patterns: str) -> frozenset[str]:
        for pattern in set(patterns) - self.matches.keys():
            self.matches[pattern] = fnmatch.filter(self.hashes, pattern)
        return frozenset().union(*(self.matches[pattern] for pattern in patterns))

    def named_by(self, path: str) -> set[str]:
        if path not in self.references:
            code = self.code[path]
            names = set(FILE_NAME.findall(code))
            for pattern in [name for name in names if "*" in name]:
                names.update(fnmatch.filter(self.test_files, pattern))
            names.update(f"{module}.pm" for module in PERL_IMPORT.findall(code))
            names.update(f"{module}.py" for module in PYTHON_IMPORT.findall(code))
            self.references[path] = set().union(
                *(self.test_files.get(name, ()) for name in names),
                *(self.files(*files) for use, files in INDIRECT.items() if re.search(use, code)),
            )
        return self.references[path]

    def test(self, *patterns: str) -> frozenset[str]:
        """Return the files of a test, without the product."""
        if missing := [pattern for pattern in patterns if not self.files(pattern)]:
            raise FileNotFoundError(f"no file matches {missing[0]}")
        found = set(self.files(*patterns))
        unread = list(found)
        while unread:
            new = self.named_by(unread.pop()) - found
            found |= new
            # The release check names every suite, but its own test runs none of them.
            unread += new - self.files("test/release/*")
        return frozenset(found)

    def server_test(self, *patterns: str) -> Inputs:
        """Return the files of a test, and of the components that it runs."""
        test = self.test(*patterns)
        uses_tools = any(MENTIONS_TOOLS.search(self.code[path]) for path in test)
        return Inputs(test | self.files(*SERVER, *(TOOLS if uses_tools else ())))

    def digest(
        self, files: Iterable[str], *texts: str, earlier: dict[str, str | None] | None = None
    ) -> str:
        """The hashes in earlier replace the current ones, and None stands for no file."""
        hashes = self.hashes | earlier if earlier else self.hashes
        contents = [f"{path} {hashes[path]}" for path in sorted(files) if hashes.get(path)]
        return hashlib.sha256("\0".join([*contents, *texts]).encode()).hexdigest()[:12]
