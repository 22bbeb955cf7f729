"""Recognizes and discards a Debian cluster whose creation was interrupted.

A marker in the configuration directory names the data directory while pg_createcluster runs,
and is emptied when that has succeeded.  The marker alone does not justify a deletion, because
an administrator may have repaired, replaced or used the cluster since.
"""

import fcntl
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import mkdtemp

from storectl.errors import CommandError
from storectl.host.server import become, debian_configuration_root, execute
from storectl.output import progress

MARKER = "storectl-creating"
SIGNATURE = b"# This cluster was created by storectl init.\n"  # starts the environment file

CONFIGURATION_FILES = ("postgresql.conf", "pg_hba.conf", "pg_ident.conf")
TEMPLATE1, TEMPLATE0, POSTGRES = "1", "4", "5"  # in the order in which initdb creates them
FILES_OF_INITDB = """PG_VERSION base global pg_commit_ts pg_dynshmem pg_logical pg_multixact
    pg_notify pg_replslot pg_serial pg_snapshots pg_stat pg_stat_tmp pg_subtrans pg_tblspc
    pg_twophase pg_wal pg_xact postgresql.auto.conf postmaster.pid""".split()
FILES_OF_DEBIAN = ("start.conf", "pg_ctl.conf", "environment")
WAL_FILE = re.compile(r"[0-9A-F]{24}|xlogtemp\.\d+|archive_status|summaries")


def names_in(directory: Path) -> set[str]:
    return set(os.listdir(directory)) if directory.exists() else set()


def has_objects(data: Path) -> bool:
    """Compare with template0, because single-user mode assigns OIDs below 16384."""
    databases = names_in(data / "base")
    files = {path.name for path in data.glob("base/*/*") if path.name.isdecimal()}
    has_tables = POSTGRES in databases and not files <= names_in(data / "base" / TEMPLATE0)
    return has_tables or not databases <= {TEMPLATE1, TEMPLATE0, POSTGRES}


@contextmanager
def locked(directory: Path) -> Iterator[int]:
    """Yield a descriptor for child processes, which hold the lock if they outlive us."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            progress(f"waiting for another process that creates a server in {directory}")
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield descriptor
    finally:
        os.close(descriptor)


def data_setting(path: Path) -> str | None:
    """Read data_directory as Debian's tools do, with includes; a syntax error is an error."""
    show = ("pg_conftool", "--short", path, "show")
    is_set = re.search("^data_directory = ", execute(*show, "all"), re.MULTILINE)
    return execute(*show, "data_directory") if is_set else None


def marked_data(directory: Path) -> Path | None:
    with suppress(FileNotFoundError, PermissionError):
        if content := (directory / MARKER).read_bytes():
            return Path(os.fsdecode(content))
    return None


def is_untouched(directory: Path, data: Path) -> bool:
    """Tell whether a marked cluster is the one that we began, and holds nothing of a user's."""
    environment = directory / "environment"
    variables = environment.read_bytes() if environment.exists() else b""
    if variables and not variables.startswith(SIGNATURE):
        return False
    for path in debian_configuration_root().glob("*/*/postgresql.conf"):
        if setting := data_setting(path):
            is_same = os.path.realpath(setting) == os.path.realpath(data)
            if is_same != (path.parent == directory):
                return False
    return (
        names_in(data) <= {*FILES_OF_INITDB, *CONFIGURATION_FILES}
        and all(map(WAL_FILE.fullmatch, names_in(data / "pg_wal")))
        and not has_objects(data)
    )


def empty_directory(directory: Path) -> None:
    """Keep the directory itself, which can be a mount point."""
    for path in (directory / name for name in names_in(directory)):
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()


def set_configuration_aside(directory: Path, data: Path) -> None:
    """We cannot tell whether these files were edited."""
    moved = names_in(directory) & {*CONFIGURATION_FILES, *FILES_OF_DEBIAN}
    copied = names_in(data) & {*CONFIGURATION_FILES, "postgresql.auto.conf"}
    if moved or copied:
        target = Path(mkdtemp(prefix="unfinished-", dir=directory))
        progress(f"moving its configuration to {target}")
        for name in moved:
            (directory / name).rename(target / name)
        for name in copied - moved:
            shutil.copy(data / name, target, follow_symlinks=False)
        execute("sync", "--file-system", target)


def remove(directory: Path, data: Path) -> None:
    progress(f"removing the unfinished server in {data}")
    set_configuration_aside(directory, data)
    empty_directory(data / "pg_wal")  # a link, if createcluster.conf sets waldir
    # Without template0, has_objects() would take this database for a user's.
    with suppress(FileNotFoundError):
        shutil.rmtree(data / "base" / POSTGRES)
    empty_directory(data)
    execute("sync", "--file-system", *filter(Path.exists, (directory, data)))
    (directory / MARKER).unlink()


def discard(directory: Path) -> Path | None:
    """Discard an unfinished cluster, or return its data directory if it must be kept."""
    caller = os.getresuid()
    become(directory.stat().st_uid)  # who controls the marker
    with locked(directory):
        data = marked_data(directory)
        with suppress(PermissionError):
            if data and is_untouched(directory, data):
                remove(directory, data)
                data = None
    os.setresuid(*caller)
    return data


def changed_error(directory: Path, data: Path) -> CommandError:
    return CommandError(
        f"the creation of the server in {data} was interrupted, and its files have changed since",
        f"If you have replaced the server, delete {directory / MARKER}. To start again, stop the"
        f" server, and move {directory} and the contents of {data} to a place for backups.",
    )
