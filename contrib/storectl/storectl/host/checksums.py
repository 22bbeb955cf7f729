"""Enables data checksums on an adopted server, without which a flipped bit is served as data.

pg_checksums rewrites every page of a stopped server.  That is done unasked only if the server
holds nothing, and nobody else depends on it.  Nothing is recorded: pg_checksums changes the control
file last, and the server stays empty until "storectl init" has got past this step.
"""

import re

from storectl.host.server import Server, execute
from storectl.host.unfinished import has_objects, locked, names_in
from storectl.output import progress, warn

LARGE_OBJECTS = "base/*/2613"
SIGNS_OF_RECOVERY = ("standby.signal", "recovery.signal", "backup_label")
# 16384 is the first OID of users.  The sessions of this command may not have ended yet, and after
# an interrupted run the etcd endpoint keeps connecting to look for the extension.
USE = """
    SELECT CASE
        WHEN EXISTS (TABLE pg_stat_replication) THEN 'has a standby'
        WHEN EXISTS (SELECT FROM pg_roles WHERE oid >= 16384) THEN 'has roles of its users'
        WHEN EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'client backend'
            AND application_name NOT IN (current_setting('application_name'), 'store-etcd'))
            THEN 'has other sessions'
    END
"""


def control_value(server: Server, label: str) -> str:
    text = execute("env", "LC_ALL=C", server.bindir / "pg_controldata", "-D", server.data)
    return str(dict(re.findall(r"^(.*?): +(.*)$", text, re.MULTILINE))[label])


def are_enabled(server: Server) -> bool:
    return control_value(server, "Data page checksum version") != "0"


def obstacle(server: Server) -> str | None:
    """Say why the server is not ours alone.  Its files tell even if it is stopped."""
    data = server.data
    if has_objects(data) or any(path.stat().st_size for path in data.glob(LARGE_OBJECTS)):
        return "has data"
    if names_in(data / "pg_replslot") or server.setting("archive_mode") != "off":
        return "has replication slots or archives its WAL"
    if not names_in(data).isdisjoint(SIGNS_OF_RECOVERY):
        return "is in recovery"
    use: str | None = server.connect("postgres").value(USE) if server.is_running() else None
    return use


def enable(server: Server) -> None:
    """Leave the server running or stopped, as it was."""
    if are_enabled(server):
        return
    command = (server.bindir / "pg_checksums", "--enable", "-D", server.data)
    # The pg_checksums of a killed run can still be writing.
    with locked(server.data) as lock:
        if are_enabled(server):
            return
        if reason := obstacle(server):
            warn(
                "data checksums are off, so a bad disk can change values unnoticed. They were not"
                f" enabled, because the server {reason}.\nTo enable them, stop the server, run"
                f' "{" ".join(map(str, command))}" as its owner, and start it again.'
                ' Do the same on its standbys. Then run "storectl verify".'
            )
            return
        progress("enabling data checksums")
        was_running = server.is_running()
        if was_running:
            server.control("stop")
        if control_value(server, "Database cluster state") != "shut down":
            # pg_checksums refuses a crashed server.  pg_rewind recovers one in the same way.
            single = ("--single", "-D", server.directory, "-c", "shared_preload_libraries=")
            execute(server.bindir / "postgres", *single, "template1", pass_fds=(lock,))
        execute(*command, pass_fds=(lock,))
    if was_running:
        server.control("restart")  # unlike "start", this keeps the server's arguments
