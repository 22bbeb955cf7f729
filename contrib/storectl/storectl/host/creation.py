"""Finds or creates the server of a member, and finishes an interrupted creation.

A killed initdb or pg_createcluster leaves what looks like a server.  So initdb works in a
subdirectory, whose files are then moved up, and pg_createcluster runs under a marker.
"""

import errno
import os
import pwd
import re
import shutil
import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile

from storectl.bundle import Member, is_ip_address
from storectl.errors import CommandError, Exit
from storectl.files import sync_directory, write_file
from storectl.host import configuration, unfinished
from storectl.host.server import (
    DEBIAN_ROOT,
    DebianCluster,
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
from storectl.host.unfinished import CONFIGURATION_FILES, MARKER, has_objects, locked, names_in
from storectl.output import progress

INITDB_OPTIONS = ("--auth-local=peer", "--auth-host=scram-sha-256", "--data-checksums")
LOCALE_OPTIONS = ("--encoding=UTF8", "--locale=C")
SIGNS_OF_USE = ("postmaster.opts", "backup_label", "standby.signal")

BUILDING = "storectl-initdb"  # the subdirectory in which initdb works
BUILT = "storectl-new"  # its name afterwards; it stays, empty, until the server is configured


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
        hint = f"Move other files, such as {min(others)}, out of it, or choose another directory."
        raise CommandError(f"{data} is neither empty nor a PostgreSQL data directory", hint)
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


def common_file(name: str) -> Path:
    return Path(os.environ.get("PGSYSCONFDIR") or "/etc/postgresql-common", name)


def debian_data_directory(version: str, name: str) -> Path:
    """Return the directory that pg_createcluster will choose."""
    setting = unfinished.data_setting(common_file("createcluster.conf"))
    pattern = setting or "/var/lib/postgresql/%v/%c"
    values = {"%v": version, "%c": name, "%%": "%"}
    return Path("/", re.sub("%[vc%]", lambda match: values[match[0]], pattern))


def check_vacant(directory: Path, data: Path) -> None:
    if not names_in(directory).isdisjoint(CONFIGURATION_FILES):
        hint = "Rename that server with pg_renamecluster, or use -D with a new directory."
        raise CommandError(f"{directory} has the configuration of another server", hint)
    if names_in(data):
        hint = "Restore its configuration, move it aside, or use -D with a new directory."
        raise CommandError(f"{data} is not empty, and has no configuration in {directory}", hint)


def run_createcluster(command: tuple[object, ...], lock: int) -> None:
    with original_user(), TemporaryFile(buffering=0) as template:
        template.write(unfinished.SIGNATURE)
        with suppress(FileNotFoundError):
            template.write(common_file("environment").read_bytes())
        option = f"--environment=/proc/self/fd/{template.fileno()}"
        execute(*command, option, "--", *INITDB_OPTIONS, pass_fds=(lock, template.fileno()))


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
            has_lost_race = bool(names_in(data))
        if has_lost_race:
            problem = f"another process has created a server in {data}"
            raise CommandError(problem, "Repeat the command when that process has ended.")
        write_file(directory / MARKER, bytes(data))
        progress(f"creating the server {version}/{name}")
        run_createcluster(command, lock)
        execute("sync", "--file-system", directory)
        write_file(directory / MARKER, b"")


def open_debian(version: str, name: str) -> Server:
    directory = debian_configuration_root() / version / name
    bindir = find_bindir(DEBIAN_ROOT / version / "bin", version)
    become(directory.stat().st_uid)
    return DebianServer(bindir, directory)


def replace_lost_data(
    cluster: DebianCluster, confirm: Callable[[str], None], others_serve: Callable[[], bool]
) -> None:
    """After the loss of its disk, a cluster still has its configuration in /etc.

    A member can get its data back from the others.  Without them, it could found an empty store.
    """
    if configuration.included_file(cluster.directory) is None or not others_serve():
        confirm(
            f"The server {cluster.version}/{cluster.name} has no data in {cluster.data}; its volume"
            " may not be mounted. An empty server will be created there."
        )
    create_directory(cluster.data, DEBIAN_ROOT / cluster.version / "bin")
    for unused in CONFIGURATION_FILES:
        (cluster.data / unused).unlink(missing_ok=True)


def check_port(member: Member) -> None:
    """A Debian cluster that cannot start now would take the port at the next boot."""
    host = member.host if is_ip_address(member.host) else ""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        socket.create_server((host, member.port), family=family).close()
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            hint = "If that is the server of this member, name its data directory with -D."
            raise CommandError(f"another program listens on port {member.port}", hint) from None


def open_server(
    data: Path | None,
    bindir: Path | None,
    member: Member,
    confirm: Callable[[str], None],
    others_serve: Callable[[], bool],
) -> Server:
    """Open or create a data directory or, without one, the Debian cluster on the member's port."""
    data, port = data and data.resolve(), member.port
    new_name = "store" if port == 5432 else f"store{port}"
    # Any unfinished cluster can make pg_lsclusters fail.
    for marker in debian_configuration_root().glob(f"*/*/{MARKER}"):
        kept = unfinished.discard(marker.parent)
        if kept and (kept.resolve() == data if data else marker.parent.name == new_name):
            raise unfinished.changed_error(marker.parent, kept)
    # After pg_upgrade, the old and the new cluster can both have the port.
    for cluster in sorted(debian_clusters(), key=lambda each: is_upgrade_source(each.data)):
        version, name = cluster.version, cluster.name
        if cluster.data.resolve() == data or (data is None and cluster.port == str(port)):
            refuse_upgrade_source(cluster.data, f"pg_ctlcluster {version} {name} start")
            if not (cluster.data / "PG_VERSION").exists():
                replace_lost_data(cluster, confirm, others_serve)
            return open_debian(version, name)
    if data is not None:
        return open_directory(data, bindir)
    bindir = find_bindir(bindir, None)
    if shutil.which("pg_lsclusters") is None or bindir.parent.parent != DEBIAN_ROOT:
        raise CommandError("no data directory is given", "Use --pgdata.", Exit.USAGE)
    check_port(member)
    create_debian(bindir.parent.name, new_name, port)
    return open_debian(bindir.parent.name, new_name)


def find_server(data: Path | None, bindir: Path | None, port: int | None) -> Server | None:
    """Open the server that open_server() would, if it exists.  Without a port, find a member."""
    data = data and data.resolve()
    clusters = [
        cluster
        for cluster in sorted(debian_clusters(), key=lambda each: is_upgrade_source(each.data))
        if (cluster.data.resolve() == data if data else cluster.port == str(port))
        or (not data and not port and (cluster.directory / configuration.SETTINGS_FILE).exists())
    ]
    if len(clusters) > 1 and not port:
        raise CommandError("this machine has several members", "Use --pgdata.", Exit.USAGE)
    data = clusters[0].data if clusters else data
    if data is None or not (data / "PG_VERSION").exists():
        return None
    if clusters:
        return open_debian(clusters[0].version, clusters[0].name)
    return open_directory(data, bindir)
