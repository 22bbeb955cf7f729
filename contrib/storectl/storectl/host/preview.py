"""Describes what "storectl init" would change on a server, and what that does to its users."""

from pathlib import Path

from storectl.bundle import Bundle
from storectl.cluster.enrollment import ROLES
from storectl.host import checksums, configuration, startup, tuning
from storectl.host.server import Server

Change = dict[str, str]

TLS = "Clients that verify the server must trust the cluster's CA."
CHECKPOINTS = "Checkpoints of all databases are short, and follow the amount of WAL."
EFFECTS = {
    "shared_preload_libraries": "The store's hooks run in all sessions, and its workers start.",
    "max_worker_processes": "Hot standbys need at least this value.",
    "listen_addresses": "The server accepts connections on these addresses.",
    "port": "Clients and standbys must use this port.",
    "fsync": "Commits wait for the disk.",
    "ssl": "Clients can use TLS.",
    "ssl_cert_file": TLS,
    "ssl_key_file": TLS,
    "ssl_ca_file": "Client certificates of any other CA are refused.",
    "store.etcd_listen": "The server accepts etcd clients there. That takes"
    f" {startup.ETCD_SESSIONS} of max_connections, and {startup.RESERVED_PER_MEMBER} more are"
    " reserved for each member.",
    "min_wal_size": "The WAL keeps this much disk space.",
    "max_wal_size": "The WAL can take this much disk space.",
    "wal_compression": "Page images take less WAL. Standbys and WAL readers need lz4.",
    "backend_flush_after": "Sessions write out their pages sooner.",
    **dict.fromkeys([*tuning.CHECKPOINTS, "store.checkpoint_distance"], CHECKPOINTS),
}


def change(what: str, effect: str = "") -> Change:
    return {"change": what, "effect": effect}


def of_database(bundle: Bundle) -> Change:
    return change(
        f'create, unless they exist: database "{bundle.database}", extension store, and the roles'
        f" {', '.join(ROLES)}",
        "A client with the administrator's certificate is a superuser of the whole server.",
    )


def of_renaming(name: str, bundle: Bundle) -> Change:
    text = f'rename member "{name}" to "{bundle.name}"'
    return change(text, "The store keeps its data, history and grants.")


def of_new_server(bundle: Bundle) -> list[Change]:
    text = f"create and start a server on port {bundle.member.port}"
    effect = "It has data checksums, TLS and the production settings. No other server is changed."
    return [change(text, effect), of_database(bundle)]


def of_server(
    server: Server, bundle: Bundle, files: dict[Path, bytes], restarts: bool
) -> list[Change]:
    changes = []
    for name, (old, new) in configuration.changed_settings(server, files).items():
        shown = "..." if name == "store.peer_options" else new  # can hold a password
        was = "" if old is None or shown != new else f" (was '{old}')"
        changes.append(change(f"set {name} = '{shown}'{was}", EFFECTS.get(name, "")))
    for path, content in files.items():
        if not path.exists() or path.read_bytes() != content:
            is_hba = path == Path(server.setting("hba_file"))
            effect = "The store's roles can log in over TLS, from any address." if is_hba else ""
            changes.append(change(f"{'edit' if path.exists() else 'create'} {path}", effect))
    if not checksums.are_enabled(server) and checksums.obstacle(server) is None:
        changes.append(change("enable data checksums", "The server is down meanwhile."))
    if not server.is_running():
        changes.append(change("start the server"))
    elif restarts:
        changes.append(change("restart the server", "All sessions end."))
    return [*changes, of_database(bundle)]


def as_text(changes: list[Change]) -> str:
    lines = (f"{each['change']}\n    {each['effect']}".rstrip() for each in changes)
    return "\n".join([*lines, "Nothing was changed (dry run)."])
