"""Finds or creates the server of a member, and finishes an interrupted creation.

A killed initdb or pg_createcluster leaves what looks like a server.  So initdb works in a
subdirectory, whose files are then moved up, and pg_createcluster runs under a marker.
"""

import fcntl
import os
import pwd
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from storectl.errors import CommandError, Exit
from storectl.files import sync_directory, write_file
from storectl.output import progress
from storectl.server import (
    DEBIAN_ROOT,
    DebianServer,
    Server,
    become,
    debian_clusters,
    debian_configuration_root,
    execute,
    find_bindir,
    is_upgrade_source,
    original_user,
    refuse_upgrade_source,
)

INITDB_OPTIONS = ("--auth-local=peer", "--auth-host=scram-sha-256", "--data-checksums")
LOCALE_OPTIONS = ("--encoding=UTF8", "--locale=C")
CONFIGURATION_FILES = ("postgresql.conf", "pg_hba.conf", "pg_ident.conf")
TEMPLATE1, TEMPLATE0, POSTGRES = "1", "4", "5"  # in the order in which initdb creates them
SIGNS_OF_USE = ("postmaster.opts", "backup_label", "standby.signal")

BUILDING = "storectl-initdb"  # the subdirectory in which initdb works
BUILT = "storectl-new"  # its name afterwards; it stays, empty, until the server is configured
MARKER = "storectl-creating"  # in Debian's configuration directory; names the data directory
FILES_OF_INITDB = """PG_VERSION base global pg_commit_ts pg_dynshmem pg_logical pg_multixact
    pg_notify pg_replslot pg_serial pg_snapshots pg_stat pg_stat_tmp pg_subtrans pg_tblspc
    pg_twophase pg_wal pg_xact postgresql.auto.conf postmaster.pid""".split()


def names_in(directory: Path) -> set[str]:
    return set(os.listdir(directory)) if directory.exists() else set()


def has_objects(data: Path) -> bool:
    """Compare with template0, because single-user mode assigns OIDs below 16384."""
    databases = names_in(data / "base")
    files = {path.name for path in data.glob("base/*/*") if path.name.isdecimal()}
    has_tables = POSTGRES in databases and not files <= names_in(data / "base" / TEMPLATE0)
    return has_tables or not databases <= {TEMPLATE1, TEMPLATE0, POSTGRES}


def is_new(server: Server) -> bool:
    """Tell whether this run, or an interrupted one, has created the server, and it is unused."""
    data = server.data
    is_ours = (data / BUILT).exists() or (server.directory / MARKER).exists()
    return is_ours and names_in(data).isdisjoint(SIGNS_OF_USE) and not has_objects(data)


def finish(server: Server) -> None:
    """Remove the traces of the creation from a configured server."""
    (server.directory / MARKER).unlink(missing_ok=True)
    with suppress(OSError):
        (server.data / BUILT).rmdir()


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


def default_owner() -> pwd.struct_passwd:
    try:
        return pwd.getpwuid(os.getuid()) if os.getuid() else pwd.getpwnam("postgres")
    except KeyError as error:
        hint = "Run this as the user who is to own it."
        raise CommandError(f"could not find the server's owner: {error.args[0]}", hint) from None


def run_initdb(bindir: Path, data: Path, lock: int) -> None:
    building, built = data / BUILDING, data / BUILT
    progress(f"creating a server in {data}")
    data.chmod(0o700)
    if not names_in(built):
        if building.exists():
            shutil.rmtree(building)
        execute(bindir / "initdb", *INITDB_OPTIONS, *LOCALE_OPTIONS, building, pass_fds=(lock,))
        building.rename(built)
    # PG_VERSION comes last, because it marks the directory as complete.
    for names in (names_in(built) - {"PG_VERSION"}, {"PG_VERSION"}):
        sync_directory(data)
        for name in names:
            (built / name).rename(data / name)
    sync_directory(data)
    sync_directory(built)


def create_directory(data: Path, given_bindir: Path | None) -> None:
    others = names_in(data) - {BUILDING, BUILT}
    if unmoved := names_in(data / BUILT):
        others &= unmoved
    if others:
        raise CommandError(f"{data} is neither empty nor a PostgreSQL data directory")
    bindir = find_bindir(given_bindir, None)
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    with suppress(PermissionError):
        sync_directory(data.parent)
    if data.stat().st_uid == os.getuid() == 0:
        owner = default_owner()
        os.chown(data, owner.pw_uid, owner.pw_gid)
    become(data.stat().st_uid)
    with locked(data) as lock:
        if not (data / "PG_VERSION").exists():
            run_initdb(bindir, data, lock)


def open_directory(data: Path, given_bindir: Path | None) -> Server:
    """Use the server in a data directory, and create it if there is none."""
    if not (data / "PG_VERSION").exists():
        create_directory(data, given_bindir)
    become(data.stat().st_uid)
    refuse_upgrade_source(data, f"pg_ctl -D {data} -l {data}/server.log start")
    version = (data / "PG_VERSION").read_text().strip()
    return Server(find_bindir(given_bindir, version), data)


def data_setting(path: Path) -> str | None:
    """Read data_directory as Debian's tools do, with includes; a syntax error is an error."""
    show = ("pg_conftool", "--short", path, "show")
    is_set = re.search("^data_directory = ", execute(*show, "all"), re.MULTILINE)
    return execute(*show, "data_directory") if is_set else None


def debian_data_directory(version: str, name: str) -> Path:
    """Return the directory that pg_createcluster will choose."""
    common = Path(os.environ.get("PGSYSCONFDIR") or "/etc/postgresql-common")
    pattern = data_setting(common / "createcluster.conf") or "/var/lib/postgresql/%v/%c"
    values = {"%v": version, "%c": name, "%%": "%"}
    return Path("/", re.sub("%[vc%]", lambda match: values[match[0]], pattern))


def unfinished_data(directory: Path) -> Path | None:
    """Return the data directory of a Debian cluster that we began, and nobody has touched."""
    # This is the last file that pg_createcluster writes, whoever has run it.
    if (directory / "environment").exists():
        return None
    with suppress(FileNotFoundError, PermissionError):
        data = Path(os.fsdecode((directory / MARKER).read_bytes()))
        is_in_place = Path(data_setting(directory / "postgresql.conf") or data) == data
        is_unused = names_in(data) <= {*FILES_OF_INITDB, *CONFIGURATION_FILES}
        if data.is_absolute() and is_in_place and is_unused and not has_objects(data):
            return data
    return None


def empty_directory(directory: Path) -> None:
    """Keep the directory itself, which can be a mount point."""
    for path in (directory / name for name in names_in(directory)):
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()


def discard_unfinished(directory: Path) -> None:
    """Delete as the directory's owner, who controls the marker."""
    caller = os.getresuid()
    become(directory.stat().st_uid)
    with locked(directory):
        if data := unfinished_data(directory):
            progress(f"removing the unfinished server in {data}")
            for name in CONFIGURATION_FILES:
                (directory / name).unlink(missing_ok=True)
            empty_directory(data / "pg_wal")  # a link, if createcluster.conf sets waldir
            # Without template0, has_objects() would take this database for a user's.
            with suppress(FileNotFoundError):
                shutil.rmtree(data / "base" / POSTGRES)
            empty_directory(data)
            execute("sync", "--file-system", *filter(Path.exists, (directory, data)))
            (directory / MARKER).unlink()
    os.setresuid(*caller)


def check_vacant(directory: Path, data: Path) -> None:
    if not names_in(directory).isdisjoint(CONFIGURATION_FILES):
        hint = "Rename that server with pg_renamecluster, or use -D with a new directory."
        raise CommandError(f"{directory} has the configuration of another server", hint)
    if names_in(data):
        hint = "Restore its configuration, move it aside, or use -D with a new directory."
        raise CommandError(f"{data} is not empty, and has no configuration in {directory}", hint)


def create_debian(version: str, name: str, port: int) -> None:
    directory = debian_configuration_root() / version / name
    data = debian_data_directory(version, name)
    command = ("pg_createcluster", version, name, "-p", port, *LOCALE_OPTIONS)
    if names_in(data) >= {"PG_VERSION", *CONFIGURATION_FILES}:
        execute(*command)  # registers the existing server
        return
    check_vacant(directory, data)
    owner = default_owner()
    for path in (directory,) if directory.parent.exists() else (directory.parent, directory):
        execute("install", "-d", path)
        os.lchown(path, owner.pw_uid, owner.pw_gid)
    become(owner.pw_uid)
    with locked(directory) as lock:
        with original_user():
            check_vacant(directory, data)  # another run may have held the lock
        write_file(directory / MARKER, bytes(data))
        progress(f"creating the server {version}/{name}")
        with original_user():
            execute(*command, "--", *INITDB_OPTIONS, pass_fds=(lock,))
        execute("sync", "--file-system", directory)


def open_debian(version: str, name: str) -> Server:
    directory = debian_configuration_root() / version / name
    bindir = find_bindir(DEBIAN_ROOT / version / "bin", version)
    become(directory.stat().st_uid)
    return DebianServer(bindir, directory)


def open_server(data: Path | None, bindir: Path | None, port: int) -> Server:
    """Open a data directory or, without one, the Debian cluster on a port; create it if needed."""
    data = data and data.resolve()
    # Any unfinished cluster can make pg_lsclusters fail.
    for marker in debian_configuration_root().glob(f"*/*/{MARKER}"):
        discard_unfinished(marker.parent)
    # After pg_upgrade, the old and the new cluster can both have the port.
    for cluster in sorted(debian_clusters(), key=lambda each: is_upgrade_source(each.data)):
        version, name = cluster.version, cluster.name
        if cluster.data.resolve() == data or (data is None and cluster.port == str(port)):
            refuse_upgrade_source(cluster.data, f"pg_ctlcluster {version} {name} start")
            # After the loss of its disk, a cluster still has its configuration in /etc.
            if not (cluster.data / "PG_VERSION").exists():
                create_directory(cluster.data, DEBIAN_ROOT / version / "bin")
                for unused in CONFIGURATION_FILES:
                    (cluster.data / unused).unlink(missing_ok=True)
            return open_debian(version, name)
    if data is not None:
        return open_directory(data, bindir)
    bindir = find_bindir(bindir, None)
    if shutil.which("pg_lsclusters") is None or bindir.parent.parent != DEBIAN_ROOT:
        raise CommandError("no data directory is given", "Use --pgdata.", Exit.USAGE)
    version, name = bindir.parent.name, "store" if port == 5432 else f"store{port}"
    create_debian(version, name, port)
    return open_debian(version, name)
