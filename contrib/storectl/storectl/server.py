"""Creates and controls the PostgreSQL server on this machine."""

import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.output import progress

DEBIAN_ROOT = Path("/usr/lib/postgresql")
INITDB_OPTIONS = ("--auth-local=peer", "--auth-host=scram-sha-256", "--data-checksums")
LOCALE_OPTIONS = ("--encoding=UTF8", "--locale=C")
# pg_upgrade starts both of its servers with -b, and only the new one with these options.
NEW_SERVER_OPTIONS = b'"synchronous_commit=off" "-c" "fsync=off" "-c" "full_page_writes=off"'


def execute(*command: object) -> str:
    words = [str(word) for word in command]
    done = subprocess.run(
        words, capture_output=True, errors="replace", stdin=subprocess.DEVNULL, cwd="/", check=False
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
    hint = "Install the extension, or name the directory of the server's programs with --bindir."
    raise CommandError(f"could not find {server} with the extension store", hint)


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

    def __init__(self, bindir: Path, directory: Path, *, is_new: bool) -> None:
        self.bindir = bindir
        self.directory = directory
        self.is_new = is_new
        self.data = Path(self.setting("data_directory"))

    def setting(self, name: str) -> str:
        """Return a setting as the configuration files have it, in its base unit."""
        return execute(self.bindir / "postgres", "-D", self.directory, "-C", name)

    def is_running(self) -> bool:
        try:
            execute(self.bindir / "pg_ctl", "-D", self.data, "status")
        except CommandError:
            return False
        return True

    def control(self, action: str) -> None:
        log = self.data / "server.log"
        try:
            execute(self.bindir / "pg_ctl", "-D", self.directory, "-l", log, "-t", 600, action)
        except CommandError as error:
            last = execute("tail", "-n", 8, log) if log.exists() else error
            raise CommandError(f"could not {action} the server:\n{last}", f"See {log}.") from None

    def connect(self, database: str) -> Session:
        """Connect to where the running server listens, which its settings may no longer say."""
        lines = (self.data / "postmaster.pid").read_text().split("\n")
        if len(lines) < 6:
            raise CommandError("the server is starting", code=Exit.UNAVAILABLE)
        address = {"host": lines[4] or "localhost", "port": lines[3], "dbname": database}
        return Session(address, bare=True)


class DebianServer(Server):
    """A cluster of postgresql-common, which systemd starts at boot."""

    def control(self, action: str) -> None:
        with original_user():
            execute("pg_ctlcluster", self.directory.parent.name, self.directory.name, action)


def open_directory(data: Path, given_bindir: Path | None) -> Server:
    """Use the server in a data directory, and create it if there is none."""
    if (data / "PG_VERSION").exists():
        become(data.stat().st_uid)
        refuse_upgrade_source(data, f"pg_ctl -D {data} -l {data}/server.log start")
        version = (data / "PG_VERSION").read_text().strip()
        return Server(find_bindir(given_bindir, version), data, is_new=False)
    if data.exists() and any(data.iterdir()):
        raise CommandError(f"{data} is neither empty nor a PostgreSQL data directory")
    bindir = find_bindir(given_bindir, None)
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    if data.stat().st_uid == os.getuid() == 0:
        try:
            shutil.chown(data, "postgres", "postgres")
        except LookupError as error:
            raise CommandError(str(error), "Run this as the user who is to own it.") from None
    become(data.stat().st_uid)
    progress(f"creating a server in {data}")
    # Where possible, build it aside: a killed initdb leaves what looks like a server.
    can_rename = os.access(data.parent, os.W_OK) and not data.is_mount()
    target = Path(tempfile.mkdtemp(".initdb", dir=data.parent)) if can_rename else data
    execute(bindir / "initdb", *INITDB_OPTIONS, *LOCALE_OPTIONS, target)
    if can_rename:
        target.replace(data)
        execute("sync", data.parent)
    return Server(bindir, data, is_new=True)


def open_server(data: Path | None, bindir: Path | None, port: int) -> Server:
    """Open a data directory or, without one, the Debian cluster on a port; create it if needed."""
    data = data and data.resolve()
    # After pg_upgrade, the old and the new cluster can both have the port.
    for cluster in sorted(debian_clusters(), key=lambda each: is_upgrade_source(each.data)):
        version, name = cluster.version, cluster.name
        if cluster.data.resolve() == data or (data is None and cluster.port == str(port)):
            refuse_upgrade_source(cluster.data, f"pg_ctlcluster {version} {name} start")
            # After the loss of its disk, a cluster still has its configuration in /etc.
            if not (cluster.data / "PG_VERSION").exists():
                open_directory(cluster.data, DEBIAN_ROOT / version / "bin")
                for unused in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
                    (cluster.data / unused).unlink()
            return open_debian(version, name, is_new=False)
    if data is not None:
        return open_directory(data, bindir)
    bindir = find_bindir(bindir, None)
    if shutil.which("pg_lsclusters") is None or bindir.parent.parent != DEBIAN_ROOT:
        raise CommandError("no data directory is given", "Use --pgdata.", Exit.USAGE)
    version, name = bindir.parent.name, "store" if port == 5432 else f"store{port}"
    progress(f"creating the server {version}/{name}")
    execute("pg_createcluster", version, name, "-p", port, *LOCALE_OPTIONS, "--", *INITDB_OPTIONS)
    return open_debian(version, name, is_new=True)


def open_debian(version: str, name: str, *, is_new: bool) -> Server:
    directory = debian_configuration_root() / version / name
    bindir = find_bindir(DEBIAN_ROOT / version / "bin", version)
    become(directory.stat().st_uid)
    return DebianServer(bindir, directory, is_new=is_new)
