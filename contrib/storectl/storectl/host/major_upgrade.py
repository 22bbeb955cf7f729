"""Moves a member from the old server of a pg_upgrade to the new one.

The new server starts detached, because it is a copy.  It may keep the member's identity only if
the copy is complete, the old server has not run since, and the old server never runs again.
"""

import sys
from dataclasses import dataclass
from pathlib import Path

from storectl.cluster.member_state import settled_state_of
from storectl.database import Session
from storectl.errors import CommandError
from storectl.files import sync_directory, write_file
from storectl.host import configuration
from storectl.host.server import Server, debian_clusters, is_upgrade_source
from storectl.output import progress

TEMPLATE0_OID = "4"


def modified(path: Path) -> int:
    return path.stat().st_mtime_ns


def has_finished(logs: Path) -> bool:
    """pg_upgrade ends by setting the next OID and running the new server once more.

    Its messages are translated, but the command lines that it records are not.
    """
    commands, server = logs / "pg_upgrade_utility.log", logs / "pg_upgrade_server.log"
    has_set_oid = commands.exists() and b'/pg_resetwal" -o ' in commands.read_bytes()
    return has_set_oid and modified(server) >= modified(commands)


@dataclass(frozen=True)
class OldServer:
    directory: Path  # has postgresql.conf
    data: Path

    @property
    def control_file(self) -> Path:
        """pg_upgrade --link disables the old server by the same renaming as disable()."""
        path = self.data / "global/pg_control"
        return path if path.exists() else path.with_suffix(".old")

    def was_copied_to(self, data: Path) -> bool:
        """pg_upgrade runs the old server, and later recreates every database but template0."""
        if not is_upgrade_source(self.data):
            return False
        last_start = modified(self.data / "postmaster.opts")
        databases = [p for p in data.glob("base/*/PG_VERSION") if p.parent.name != TEMPLATE0_OID]
        # The logs remain after a failure, or with --retain.
        logs = data.glob("pg_upgrade_output.d/*/log/pg_upgrade_internal.log")
        return (
            modified(data / "PG_VERSION") <= last_start
            and (self.control_file.suffix == ".old" or last_start <= min(map(modified, databases)))
            and all(has_finished(p.parent) for p in logs if modified(p) > last_start)
        )

    def system_identifier(self) -> int:
        return int.from_bytes(self.control_file.read_bytes()[:8], sys.byteorder, signed=True)

    def disable(self) -> None:
        if (self.directory / "start.conf").exists():
            write_file(self.directory / "start.conf", b"# Replaced by pg_upgrade.\ndisabled\n")
        self.control_file.rename(self.data / "global/pg_control.old")
        sync_directory(self.data / "global")


def find_old_server(server: Server, name: str, given: Path | None) -> OldServer | None:
    clusters = [OldServer(each.directory, each.data.resolve()) for each in debian_clusters()]
    if given is None:
        for old in clusters:
            if old.was_copied_to(server.data) and configuration.member_name(old.directory) == name:
                return old
        return None
    given = given.resolve()
    old = next((each for each in clusters if each.data == given), OldServer(given, given))
    if not old.was_copied_to(server.data):
        hint = "If pg_upgrade failed, or the old server ran after it, repeat initdb and pg_upgrade."
        raise CommandError(f"{server.data} is not a complete, current upgrade of {given}", hint)
    if configuration.member_name(old.directory) not in (None, name):
        raise CommandError(f'{given} does not belong to member "{name}"')
    return old


def prepare(server: Server, name: str, given: Path | None) -> None:
    """Before the server starts, give it the configuration that the member had."""
    old = find_old_server(server, name, given)
    is_installed = configuration.member_name(server.directory) is not None and (
        configuration.certificate_directory(server, name).is_dir()
    )
    if old and not is_installed and configuration.member_name(old.directory):
        progress(f"copying the settings and certificates of the old server in {old.data}")
        configuration.inherit(server, old.directory, old.data)


def resume(server: Server, session: Session, name: str, given: Path | None) -> None:
    """If the running server was upgraded, disable the old one and take over its identity."""
    if not session.has_extension():
        return
    old = find_old_server(server, name, given)
    previous = session.value(
        "SELECT s.system_identifier FROM store.raft_state AS s, pg_control_system() AS c"
        " WHERE s.system_identifier <> c.system_identifier"
    )
    if previous is not None and (old is None or old.system_identifier() != previous):
        hint = (
            "Add --upgraded-from with the old data directory. If that was deleted without having"
            " run again, call store.keep_identity(). If it did run, rebuild this member with"
            f' "storectl member replace {name}".'
        )
        raise CommandError("this server is a copy by pg_upgrade, and might be outdated", hint)
    if old is None:
        return
    old.disable()
    if previous is not None:
        progress(f"resuming the member; the old server in {old.data} is disabled")
        settled_state_of(session, 60)
        session.rows("SET client_min_messages = error")
        session.rows("SELECT store.keep_identity()")
        session.rows("RESET client_min_messages")
