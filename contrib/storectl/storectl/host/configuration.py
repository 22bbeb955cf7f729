"""The configuration of a member: its settings, a block of pg_hba.conf, and its certificates.

store.conf has the store's own settings.  Those of PostgreSQL are edited in postgresql.conf.

pg_upgradecluster copies postgresql.conf without the files that it includes.  A Debian cluster
therefore keeps store.conf and the certificates in a directory that belongs to no version, such as
/etc/postgresql/store-a.
"""

import itertools
import os
import re
import shlex
from contextlib import suppress
from pathlib import Path

from psycopg.conninfo import make_conninfo

from storectl.bundle import (
    ADMIN_ROLE,
    CERTIFICATE_GROUP,
    PASSWORD_GROUP,
    PEER_ROLE,
    Bundle,
    host_and_port,
    is_ip_address,
)
from storectl.errors import CommandError
from storectl.files import write_file
from storectl.host.server import (
    DebianServer,
    Server,
    debian_clusters,
    debian_configuration_root,
    original_user,
)
from storectl.host.settings_files import (
    DIRECTIVES,
    SettingsFiles,
    add_to_list,
    format_settings,
    quote,
    read_settings,
    unescape,
)
from storectl.output import warn

SETTINGS_FILE = "store.conf"
CERTIFICATES = "store-certs"
DATABASE_COMMENT = 'created by "storectl init"'
HEADER = b'# Written by "storectl init", which keeps the settings that you add.\n'
INCLUDE = re.compile(rb"^include '((?:/.*/store-[^/]+/)?store\.conf)'(?=\r?$)", re.M)
HBA_BLOCK = re.compile(rb"^# BEGIN storectl\n.*?^# END storectl\n", re.M | re.S)


def network_settings(server: Server, bundle: Bundle, listen: str | None) -> dict[str, str]:
    member = bundle.member
    # A machine often resolves its own name to a loopback address, so do not listen on a name.
    is_specific = is_ip_address(member.host) or member.host == "localhost"
    listen = listen or (member.host if is_specific else "*")
    addresses = server.setting("listen_addresses")
    if not (listen == "127.0.0.1" and "localhost" in addresses):
        addresses = "*" if listen == "*" else add_to_list(addresses, listen)
    return {
        "listen_addresses": addresses,
        "store.etcd_listen": host_and_port(listen.strip("*"), member.etcd_port),
        "store.etcd_advertise": member.etcd_url,
        "store.etcd_client_ca": str(bundle.directory / "ca.crt"),
    }


def required_settings(server: Server, bundle: Bundle) -> dict[str, str]:
    libraries = server.setting("shared_preload_libraries")
    return {
        "shared_preload_libraries": add_to_list(libraries, "store"),
        "port": str(bundle.member.port),
        "fsync": "on",
        "ssl": "on",
        "ssl_ca_file": str(bundle.directory / "ca.crt"),
        "ssl_cert_file": str(bundle.directory / "server.crt"),
        "ssl_key_file": str(bundle.directory / "server.key"),
        "store.database": bundle.database,
        "store.node_name": bundle.name,
        "store.peer_options": make_conninfo(**bundle.credentials()),
    }


def hba_block(database: str) -> bytes:
    return f"""# BEGIN storectl
hostssl "{database}" {PEER_ROLE},{ADMIN_ROLE} all cert
host    all {PEER_ROLE},{ADMIN_ROLE} all reject
hostssl "{database}" +{PASSWORD_GROUP} all scram-sha-256
hostssl "{database}" +{CERTIFICATE_GROUP} all cert
# END storectl
""".encode()


def included_file(directory: Path) -> Path | None:
    """Return the store.conf that postgresql.conf includes.  pg_dropcluster leaves unused ones."""
    with suppress(FileNotFoundError, PermissionError):
        if match := INCLUDE.search((directory / "postgresql.conf").read_bytes()):
            return directory / unescape(os.fsdecode(match[1]))
    return None


def is_configured(server: Server) -> bool:
    return included_file(server.directory) is not None


def member_name(directory: Path) -> str | None:
    path = included_file(directory)
    return read_settings(path).get("store.node_name") if path else None


def check_layout(server: Server) -> None:
    """Refuse a store.conf that has PostgreSQL's settings, or that pg_upgradecluster would lose."""
    path = included_file(server.directory)
    own = read_settings(path) if path else {}
    is_inside = isinstance(server, DebianServer) and path == server.directory / SETTINGS_FILE
    if "ssl_cert_file" in own or (is_inside and "store.node_name" in own):
        command = shlex.join(["storectl", "modernize", "--pgdata", str(server.data)])
        raise CommandError(
            f"the configuration in {server.directory} has the layout of an earlier release",
            f'Run "{command}", and repeat this command.',
        )


def certificate_directory(server: Server, name: str) -> Path:
    """Return where the member's certificates belong.  store.conf belongs next to them."""
    if not isinstance(server, DebianServer):
        return server.directory / CERTIFICATES
    path = included_file(server.directory)
    if path and path.parent != server.directory:
        return path.with_name(CERTIFICATES)
    taken = {included_file(cluster.directory) for cluster in debian_clusters()}
    names = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2)))
    homes = (debian_configuration_root() / f"store-{each}" for each in names)
    return next(home / CERTIFICATES for home in homes if home / SETTINGS_FILE not in taken)


def render(
    server: Server, home: Path, own: dict[str, str], settings: dict[str, str], block: bytes
) -> dict[Path, bytes]:
    """Return the files that put settings into effect, in the order in which to write them.

    "own" is the previous content of store.conf, whose other lines are kept.
    """
    path, hba = home / SETTINGS_FILE, Path(server.setting("hba_file"))
    files = SettingsFiles(server.directory, ignored=SETTINGS_FILE)
    text, rules = files.main.read_bytes(), hba.read_bytes()
    target = SETTINGS_FILE if home == server.directory else str(path)
    include = os.fsencode(f"include {quote(target)}")
    text, count = INCLUDE.subn(lambda _: include, text)
    files.edited[files.main] = os.fsdecode(text + (b"" if count else b"\n" + include + b"\n"))

    if (old := own.get("store.database")) and (new := settings.get("store.database", old)) != old:
        names = os.fsencode(f'"{old}"'), os.fsencode(f'"{new}"')
        rules = HBA_BLOCK.sub(lambda match: match[0].replace(*names), rules)

    own = dict(own)
    for name, value in settings.items():
        if name.startswith("store."):
            own[name] = value
        else:
            own.pop(name, None)
            files.set(name, value)
    return {
        path: HEADER + format_settings(own),
        # The operator may have narrowed the rules.
        hba: rules if HBA_BLOCK.search(rules) else block + rules,
    } | files.files()


def relocate(settings: dict[str, str], path: Path, home: Path) -> dict[str, str]:
    """Make the paths of settings that belong to the store.conf at path hold in home."""
    certificates = Path(settings.get("ssl_cert_file", "")).parent
    settings = dict(settings)
    for key, value in settings.items():
        if key.partition(" ")[0] in DIRECTIVES and home != path.parent:
            settings[key] = str(path.parent / value)
        elif certificates.name == CERTIFICATES and certificates != home / CERTIFICATES:
            settings[key] = value.replace(str(certificates), str(home / CERTIFICATES))
    return settings


def read_relocated(
    directory: Path, path: Path, home: Path
) -> tuple[dict[str, str], dict[str, str]]:
    """Return the settings of a store.conf, and those that init has put into postgresql.conf."""
    own, marked = read_settings(path), SettingsFiles(directory, ignored=SETTINGS_FILE).marked()
    both = relocate(marked | own, path, home)
    return {name: both[name] for name in own}, {n: both[n] for n in marked if n not in own}


def inherit(server: Server, directory: Path, data: Path) -> None:
    """Install the member's configuration from where it was before an upgrade."""
    source = included_file(directory)
    assert source is not None
    home = certificate_directory(server, str(member_name(directory))).parent
    certificates = (path for path in source.with_name(CERTIFICATES).iterdir() if path.is_file())
    files = {home / CERTIFICATES / path.name: path.read_bytes() for path in certificates}
    # "storectl member" keeps the current member list here.
    automatic = server.data / "postgresql.auto.conf"
    present = read_settings(automatic)
    missing = {
        name: value
        for name, value in read_settings(data / automatic.name).items()
        if name.startswith("store.") and name not in present
    }
    if missing:
        files[automatic] = automatic.read_bytes() + format_settings(missing)
    (own, marked), hba = read_relocated(directory, source, home), directory / "pg_hba.conf"
    match = HBA_BLOCK.search(hba.read_bytes()) if hba.exists() else None
    block = match[0] if match else hba_block(own["store.database"])
    install(server, files | render(server, home, own, marked, block))


def other_member_error(server: Server, owner: str, bundle: Bundle) -> CommandError:
    hint = (
        f'To run "{bundle.name}" beside it, choose unused ports with'
        f' "storectl certs {bundle.name}=HOST:PORT:ETCD_PORT".'
        " If you use -D, name another directory."
    )
    if not is_configured(server):
        hint += " To discard its store, with all data and grants, run DROP EXTENSION store there."
    return CommandError(f'{server.data} belongs to member "{owner}", not "{bundle.name}"', hint)


def plan(
    server: Server, bundle: Bundle, listen: str | None, given: dict[str, str], first: dict[str, str]
) -> dict[Path, bytes]:
    """Return the configuration files for a bundle that is about to be installed.

    "given" has the user's settings, and "first" those for a server that is not configured yet.
    """
    home = bundle.directory.parent
    previous: dict[str, str] = {}
    if is_configured(server):
        previous, _ = read_relocated(server.directory, home / SETTINGS_FILE, home)
    if previous.get("store.node_name", bundle.name) != bundle.name:
        raise other_member_error(server, previous["store.node_name"], bundle)
    wanted = required_settings(server, bundle)
    if listen or not previous or Bundle.load(bundle.directory).member != bundle.member:
        wanted |= network_settings(server, bundle, listen)
    wanted |= given
    automatic = read_settings(server.data / "postgresql.auto.conf")
    for name, value in automatic.items():
        if wanted.get(name, value) != value:
            hint = f"Move it to postgresql.conf, and run ALTER SYSTEM RESET {name}."
            raise CommandError(f"ALTER SYSTEM overrides the setting {name}", hint)
    for name in first.keys() & automatic.keys():
        warn(
            f"ALTER SYSTEM has set {name}, so it stays {automatic[name]}; {first[name]} is advised"
        )
    # "storectl member" overrides this one on purpose, because a bundle may be out of date.
    declared = {"store.initial_cluster": ",".join(member.entry for member in bundle.members)}
    settings = {name: first[name] for name in first if name not in automatic} | declared | wanted
    return render(server, home, previous, settings, hba_block(bundle.database))


def planned_settings(server: Server, files: dict[Path, bytes]) -> dict[str, str]:
    """Return the settings after files are written, including those of ALTER SYSTEM."""
    planned = SettingsFiles(server.directory)
    planned.edited = {path: os.fsdecode(content) for path, content in files.items()}
    automatic = server.data / "postgresql.auto.conf"
    return planned.values() | {each.name: each.value for each in planned.definitions(automatic)}


def changed_settings(server: Server, files: dict[Path, bytes]) -> dict[str, tuple[str | None, str]]:
    """Return the value in the configuration files before and after they are written."""
    before, after = planned_settings(server, {}), planned_settings(server, files)
    return {name: (before.get(name), new) for name, new in after.items() if before.get(name) != new}


def create_home(home: Path) -> None:
    """Only postgres and root can write to /etc/postgresql, but a cluster can have any owner."""
    owner = os.getuid(), os.getgid()
    try:
        home.mkdir(mode=0o755, exist_ok=True)
    except PermissionError:
        with original_user():
            home.mkdir(mode=0o755)
            os.lchown(home, *owner)


def link_home(directory: Path, home: Path) -> None:
    """Keep the files reachable next to postgresql.conf."""
    for link in (directory / SETTINGS_FILE, directory / CERTIFICATES):
        if link.resolve() == (home / link.name).resolve():
            continue
        with suppress(OSError):  # a directory of that name stays
            link.unlink(missing_ok=True)
            link.symlink_to(home / link.name)


def install(server: Server, files: dict[Path, bytes]) -> None:
    """Write files, and restore them if PostgreSQL rejects the result."""
    before = {path: path.read_bytes() for path in files if path.exists()}
    home = next(path.parent for path in files if path.name == SETTINGS_FILE)
    create_home(home)
    (home / CERTIFICATES).mkdir(mode=0o700, exist_ok=True)
    try:
        for path, content in files.items():
            # postgresql-common reads the settings of all clusters, as any user.
            write_file(path, content, 0o644 if path.name == SETTINGS_FILE else 0o600)
        server.setting("port")
    except (CommandError, OSError):
        for path in reversed(files):
            if path in before:
                write_file(path, before[path])
            else:
                path.unlink(missing_ok=True)
        raise
    link_home(server.directory, home)
