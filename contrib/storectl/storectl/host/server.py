"""Controls the PostgreSQL server on this machine."""

import logging
import os
import pwd
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from storectl.database import Session
from storectl.errors import CommandError, Exit

log = logging.getLogger(__name__)

DEBIAN_ROOT = Path("/usr/lib/postgresql")
# pg_upgrade starts both of its servers with -b, and only the new one with these options.
NEW_SERVER_OPTIONS = b'"synchronous_commit=off" "-c" "fsync=off" "-c" "full_page_writes=off"'


def execute(*command: object, pass_fds: tuple[int, ...] = (), text: str = "") -> str:
    words = [str(word) for word in command]
    # The server options after pg_ctl's -o can hold a password.
    shown = ("..." if before == "-o" else word for before, word in pairwise(["", *words]))
    log.debug("running %s", " ".join(shown))
    done = subprocess.run(
        words,
        capture_output=True,
        errors="replace",
        input=text,
        cwd="/",
        pass_fds=pass_fds,
        check=False,
    )
    if done.returncode != 0:
        raise CommandError(f"{Path(words[0]).name} failed: {(done.stderr or done.stdout).strip()}")
    return done.stdout.rstrip("\n")


def check_shell_safe(path: Path) -> None:
    """pg_ctl passes the data directory to a shell, between double quotes and unescaped."""
    if not set(str(path)).isdisjoint('"$`\\\n'):
        hint = 'Use a path without line breaks and the characters ", $, ` and \\.'
        raise CommandError(f"pg_ctl cannot start a server in {path}", hint, Exit.USAGE)


def become(uid: int) -> None:
    """If root, continue as the server's owner, who may control the paths that we write to."""
    if os.getuid() == 0:
        if uid == 0:
            raise CommandError("the data directory must not belong to root")
        user = pwd.getpwuid(uid)
        os.initgroups(user.pw_name, user.pw_gid)
        os.setgid(user.pw_gid)
        os.setresuid(uid, uid, 0)
        os.environ["HOME"] = user.pw_dir


@contextmanager
def original_user() -> Iterator[None]:
    uid, _, saved = os.getresuid()
    os.setresuid(saved, saved, saved)
    try:
        yield
    finally:
        os.setresuid(uid, uid, saved)


def find_bindir(given: Path | None, version: str | None) -> Path:
    """Find the programs of a PostgreSQL version, or of any, for which store is installed."""
    candidates = [Path(sys.argv[0]).parent, *map(Path, os.get_exec_path())]
    candidates += sorted(DEBIAN_ROOT.glob("*/bin"), reverse=True)
    for bindir in (path.absolute() for path in ([given] if given else candidates)):
        if all(os.access(bindir / name, os.X_OK) for name in ("postgres", "store-etcd")) and (
            version is None or f") {version}" in execute(bindir / "postgres", "-V")
        ):
            return bindir
    server = f"PostgreSQL {version}" if version else "PostgreSQL"
    hint = (
        "Run this command on the machine of the member. Install the extension there, or name the"
        " directory of the server's programs with --bindir."
    )
    raise CommandError(f"could not find {server} with the extension store on this machine", hint)


def is_upgrade_source(data: Path) -> bool:
    """Tell whether a data directory last ran as the old server of pg_upgrade."""
    with suppress(OSError):
        command = (data / "postmaster.opts").read_bytes()
        return b' "-b"' in command and NEW_SERVER_OPTIONS not in command
    return False


@dataclass(frozen=True)
class DebianCluster:
    """A line of pg_lsclusters."""

    version: str
    name: str
    port: str
    data: Path

    @property
    def directory(self) -> Path:
        return debian_configuration_root() / self.version / self.name


def debian_configuration_root() -> Path:
    return Path(os.environ.get("PG_CLUSTER_CONF_ROOT") or "/etc/postgresql").absolute()


def debian_clusters() -> list[DebianCluster]:
    if shutil.which("pg_lsclusters") is None:
        return []
    # The JSON format needs a Perl module that postgresql-common only recommends.
    lines = map(str.split, execute("pg_lsclusters", "--no-header").splitlines())
    return [DebianCluster(words[0], words[1], words[2], Path(words[5])) for words in lines]


def refuse_upgrade_source(data: Path, start_command: str) -> None:
    """The old server has the identity of the member, and lacks its later votes and writes."""
    if is_upgrade_source(data):
        hint = f"Name the new data directory with -D, and add --upgraded-from {data}."
        if (data / "global/pg_control").exists():
            hint += f' If pg_upgrade failed or only checked, run "{start_command}" first.'
        raise CommandError(f"{data} is the old data directory of a pg_upgrade", hint)


class Server:
    """A server that pg_ctl controls.  The directory is the one with postgresql.conf."""

    def __init__(self, bindir: Path, directory: Path) -> None:
        self.bindir = bindir
        self.directory = directory
        self.data = Path(self.setting("data_directory"))

    def setting(self, name: str, value: str | None = None) -> str:
        """Return a setting as the configuration files have it, or a value, in its base unit."""
        override = () if value is None else ("-c", f"{name}={value}")
        return execute(self.bindir / "postgres", "-D", self.directory, "-C", name, *override)

    def is_running(self) -> bool:
        try:
            execute(self.bindir / "pg_ctl", "-D", self.data, "status")
        except CommandError:
            return False
        return True

    def is_starting(self) -> bool:
        """Read the status word that pg_ctl reads, which is not translated."""
        lines = (self.data / "postmaster.pid").read_text().split("\n")
        return len(lines) < 8 or lines[7].strip() != "ready"

    def control(self, action: str) -> None:
        path = self.data / "server.log"
        options = ["-D", self.directory, "-l", path, "-t", 600]
        if action == "restart":
            # pg_ctl would repeat the server's arguments, even a relative data directory.
            command = os.fsdecode((self.data / "postmaster.opts").read_bytes())
            options += ["-o", re.sub(r'^[^"]*|"-D" "[^"]*"', "", command).strip()]
        try:
            execute(self.bindir / "pg_ctl", *options, action)
        except CommandError as error:
            last = execute("tail", "-n", 8, path) if path.exists() else error
            raise CommandError(f"could not {action} the server:\n{last}", f"See {path}.") from None

    def connect(self, database: str) -> Session:
        """Connect to where the running server listens, which its settings may no longer say."""
        lines = (self.data / "postmaster.pid").read_text().split("\n")
        if len(lines) < 6:
            raise CommandError("the server is starting", code=Exit.UNAVAILABLE)
        address = {"host": lines[4] or "localhost", "port": lines[3], "dbname": database}
        session = Session(address, bare=True)
        # Like the store's workers, do not wait for a synchronous standby, which may be absent.
        session.rows("SET synchronous_commit = local")
        return session


class DebianServer(Server):
    """A cluster of postgresql-common, which systemd starts at boot."""

    def control(self, action: str) -> None:
        with original_user():
            execute("pg_ctlcluster", self.directory.parent.name, self.directory.name, action)
