"""The settings that "storectl init" chooses once, and that then belong to the administrator."""

import os

from storectl.errors import CommandError
from storectl.host.server import Server

STORE_WORKERS = 12
# Creating WAL segments stalls commits, so keep enough of them to recycle.
WAL_MINIMUM_MB = {"min_wal_size": 2048, "max_wal_size": 4096}
# The store starts a checkpoint when there is enough WAL, and a short one bounds the replay after a
# crash.  Only PostgreSQL's defaults are replaced.
CHECKPOINTS = {
    "checkpoint_timeout": ("300", "15min"),
    "checkpoint_completion_target": ("0.9", "0.05"),
}
CHECKPOINT_DISTANCE = "512MB"
PRICE = (
    "These settings apply to all databases. Checkpoints after 512 MB of WAL shorten the restart"
    " after a crash, but a busy application then writes more full pages, which can more than"
    " double its WAL. The WAL sizes reserve up to 4 GB of disk."
)


def first_settings(server: Server) -> dict[str, str]:
    """Return what every server needs."""
    settings = {
        "max_worker_processes": str(int(server.setting("max_worker_processes")) + STORE_WORKERS),
    }
    sockets = server.setting("unix_socket_directories")
    if sockets == "/var/run/postgresql" and not os.access(sockets, os.W_OK):
        settings["unix_socket_directories"] = "/tmp"
    return settings


def has_lz4(server: Server) -> bool:
    try:
        server.setting("wal_compression", "lz4")
    except CommandError:
        return False
    return True


def production_settings(server: Server) -> dict[str, str]:
    """Return what makes the store faster, at the expense of the server's other work."""
    settings = {
        name: f"{minimum}MB"
        for name, minimum in WAL_MINIMUM_MB.items()
        if int(server.setting(name)) < minimum
    }
    if server.setting("backend_flush_after") == "0":
        settings["backend_flush_after"] = "1MB"
    if server.setting("wal_compression") == "off" and has_lz4(server):
        settings["wal_compression"] = "lz4"
    if all(server.setting(name) == default for name, (default, _) in CHECKPOINTS.items()):
        settings |= {name: value for name, (_, value) in CHECKPOINTS.items()}
        settings["store.checkpoint_distance"] = CHECKPOINT_DISTANCE
    return settings


def advice(settings: dict[str, str], reason: str) -> str:
    options = " ".join(f"-c {name}={value}" for name, value in settings.items())
    return (
        f"The server {reason}, so it is not tuned for the store. To tune it, repeat the command"
        f" with:\n{options}\n{PRICE}"
    )
