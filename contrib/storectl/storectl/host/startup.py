"""Predicts whether a server will start and accept its members, before it is restarted.

A running server can have edits that nobody has loaded yet, and that would keep it down.
"""

from collections.abc import Iterator
from pathlib import Path

from cryptography import x509

from storectl.errors import CommandError
from storectl.host.server import Server
from storectl.host.settings_files import is_on, list_items
from storectl.pki import pem

UNCHANGED = "Nothing was changed."
TLS_FILES = ("ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file")
ETCD_SESSIONS = 13
RESERVED_PER_MEMBER = 2
# A rule that merely cannot match, such as hostssl without TLS, still has a type.
BAD_RULES = "SELECT line_number, error FROM pg_hba_file_rules WHERE type IS NULL"
LIBRARY_PATH = """
    SELECT replace(current_setting('dynamic_library_path'), '$libdir', setting) AS path, setting
    FROM pg_config WHERE name = 'PKGLIBDIR'
"""


def missing_libraries(server: Server, libraries: str) -> Iterator[str]:
    (found,) = server.connect("postgres").rows(LIBRARY_PATH)
    for item in list_items(libraries):
        name = item.strip('"').replace("$libdir", found["setting"])
        places = [server.data] if "/" in name else map(Path, found["path"].split(":"))
        if not any((place / f"{name}{end}").is_file() for place in places for end in ("", ".so")):
            yield name


def obstacles(server: Server, values: dict[str, str], written: set[Path]) -> list[CommandError]:
    """The server is running.  It will have these settings, after these files are written."""
    problems = [
        f"line {row['line_number']} of pg_hba.conf is invalid: {row['error']}"
        for row in server.connect("postgres").rows(BAD_RULES)
    ]
    problems += [
        f'shared_preload_libraries names "{name}", which is not installed'
        for name in missing_libraries(server, values.get("shared_preload_libraries", ""))
        if name
    ]
    paths = {name: server.data / values[name] for name in TLS_FILES if values.get(name)}
    problems += [
        f"{name} would be {path}, which does not exist"
        for name, path in paths.items()
        if is_on(values.get("ssl", "")) and path not in written and not path.exists()
    ]
    hint = f"{UNCHANGED} Correct that, and repeat the command."
    return [CommandError(f"the server would not start again: {each}", hint) for each in problems]


def of_revocation_lists(server: Server, values: dict[str, str], ca: bytes) -> list[CommandError]:
    """With any such list, OpenSSL refuses the certificates of each CA that has none."""
    names = [name for name in ("ssl_crl_file", "ssl_crl_dir") if values.get(name)]
    paths = [server.data / values[name] for name in names]
    files = [file for path in paths for file in (path, *path.glob("*.r?")) if file.is_file()]
    lists = (block for file in files for block in pem.blocks(file.read_bytes(), b"X509 CRL"))
    issuers = {x509.load_pem_x509_crl(block).issuer for block in lists}
    if not names or any(each.subject in issuers for each in pem.parse_certificates(ca, "ca.crt")):
        return []
    problem = f"{names[0]} has no list of the cluster's CA, so members would be refused"
    return [CommandError(problem, f'{UNCHANGED} Repeat the command with "-c {names[0]}=".')]


def of_connections(server: Server, values: dict[str, str], n_members: int) -> list[CommandError]:
    reserved = int(server.setting("superuser_reserved_connections"))
    needed = ETCD_SESSIONS + RESERVED_PER_MEMBER * n_members + reserved
    if int(server.setting("max_connections", values.get("max_connections"))) > needed:
        return []
    problem = f"max_connections is too low: the store and the superusers' reserve take {needed}"
    return [CommandError(problem, f"{UNCHANGED} Raise it with --set.")]


def of_anonymous_clients(values: dict[str, str], given: dict[str, str]) -> list[CommandError]:
    """A trial can have left this setting, and the endpoint is about to get another address."""
    name = "store.etcd_anonymous_role"
    if not values.get(name) or name in given:
        return []
    problem = f'{name} would give the privileges of "{values[name]}" to anyone who can connect'
    return [CommandError(problem, f'{UNCHANGED} Repeat the command with "-c {name}=".')]
