"""The programs under test, with an initdb that copies a template to save time."""

import os
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

SETTINGS = """
listen_addresses = ''
shared_buffers = 4MB
wal_buffers = 256kB
max_connections = 40
dynamic_shared_memory_type = mmap
autovacuum = off
jit = off
log_checkpoints = off
log_timezone = UTC
store.min_free_space = 0
"""

# pg_resetwal adopts the random system identifier, and corrects the checksum of pg_control.
INITDB = """#!/bin/sh
set -e
for data; do :; done
cp -a {template}/. "$data"
: >"$data/device"
dd if=/dev/urandom of="$data/global/pg_control" bs=4 count=1 conv=notrunc status=none
pg_resetwal -f "$data"
"""


@dataclass(frozen=True)
class Installation:
    directory: Path
    preload: Path
    language: str | None = None  # of all messages, as in "de_DE"

    @property
    def bindir(self) -> Path:
        return self.directory / "bin"

    @property
    def locale(self) -> str:
        return f"{self.language or 'C'}.UTF-8"

    def create(self, real_bindir: Path) -> None:
        template = self.directory / "template"
        self.bindir.mkdir(parents=True)
        options = ["--auth-local=peer", "--auth-host=scram-sha-256", "--data-checksums"]
        options += ["--encoding=UTF8", "--locale=C", "--wal-segsize=1", "--no-sync"]
        subprocess.check_output([real_bindir / "initdb", *options, template])
        (template / "postgresql.conf").write_text(f"{SETTINGS}lc_messages = '{self.locale}'\n")
        if self.language:
            target = self.directory / "locales" / self.locale
            target.parent.mkdir()
            subprocess.run(["localedef", "-i", self.language, "-f", "UTF-8", target], check=True)
        for program in real_bindir.iterdir():
            if program.name != "initdb":
                (self.bindir / program.name).symlink_to(program)
        initdb = self.bindir / "initdb"
        initdb.write_text(INITDB.format(template=shlex.quote(str(template))))
        initdb.chmod(0o755)

    def environment(self) -> dict[str, str]:
        """Return variables under which storectl finds none of this host's own servers."""
        inherited = ("ASAN_OPTIONS", "LD_LIBRARY_PATH")
        environment = {name: os.environ[name] for name in inherited if name in os.environ}
        if self.language:
            environment["LOCPATH"] = str(self.directory / "locales")
        # A store-etcd with AddressSanitizer otherwise refuses to start under LD_PRELOAD.
        sanitizer = f"{environment.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
        return environment | {
            "ASAN_OPTIONS": sanitizer,
            "PATH": f"{self.bindir}:/usr/bin:/bin",
            "HOME": str(self.directory),
            "LANG": self.locale,
            "PG_CLUSTER_CONF_ROOT": str(self.directory / "no-clusters"),
        }
