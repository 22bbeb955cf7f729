"""What else a server does, and whether "storectl init" would disturb that.

The check is the extension's store_host_check.sql, which CREATE EXTENSION and health run too.
"""

import json
import re
from dataclasses import dataclass
from typing import Any

from storectl.bundle import PEER_ROLE
from storectl.cluster.enrollment import ROLES
from storectl.errors import CommandError
from storectl.host.server import Server, execute
from storectl.host.settings_files import SettingsFiles, is_on
from storectl.output import warn

CHECK = """
    SELECT pg_read_file(setting || '/extension/store_host_check.sql', 0, 100000, true)
    FROM pg_config WHERE name = 'SHAREDIR'
"""
OF_DATABASE = ("all_tables_published", "owner_dump", "schema_taken")
ROLE_ATTRIBUTES = """
    SELECT rolname AS name, CASE WHEN rolcanlogin THEN 'LOGIN' ELSE 'NOLOGIN' END
        || CASE WHEN rolsuper THEN ' SUPERUSER' ELSE '' END
        || CASE WHEN rolpassword IS NULL THEN '' ELSE ' PASSWORD' END AS attributes
    FROM pg_authid WHERE rolname ~ '^store_'
"""
# A hot standby stops replaying if it has a lower value than its primary.
STANDBY_MINIMUMS = (
    "max_connections",
    "max_locks_per_transaction",
    "max_prepared_transactions",
    "max_wal_senders",
    "max_worker_processes",
)


@dataclass(frozen=True)
class Finding:
    code: str
    object: str
    message: str
    hint: str


def query(server: Server, database: str, text: str) -> list[dict[str, Any]]:
    """A stopped server answers in single-user mode, in which it opens no port."""
    rows = f"SELECT coalesce(json_agg(found), '[]')::text FROM ({text}\n) AS found"
    encoded = f"SELECT 'rows:' || encode(convert_to(({rows}), 'UTF8'), 'hex')"
    if server.is_running():
        output = server.connect(database).value(encoded)
    else:
        single = ("--single", "-j", "-D", server.directory, "-c", "search_path=pg_catalog")
        output = execute(server.bindir / "postgres", *single, "--", database, text=encoded)
    match = re.search(r"rows:([0-9a-f]+)", output)
    if match is None:
        raise CommandError(f"could not check the server in {server.data}", "Start it first.")
    result: list[dict[str, Any]] = json.loads(bytes.fromhex(match[1]))
    return result


def find(server: Server, database: str) -> list[Finding]:
    (found,) = query(
        server,
        "postgres",
        f"SELECT ({CHECK}) AS check, ARRAY(SELECT datname FROM pg_database) AS databases",
    )
    if found["check"] is None:
        hint = "Install the extension of the same release as storectl."
        raise CommandError("the installed extension cannot check this server", hint)
    exists = database in found["databases"]
    rows = query(server, database if exists else "postgres", found["check"].rstrip().rstrip(";"))
    if not exists or query(server, database, "SELECT 1 FROM pg_extension WHERE extname = 'store'"):
        rows = [row for row in rows if row["code"] not in OF_DATABASE]
    return [Finding(**row) for row in rows]


def foreign_roles(server: Server) -> list[str]:
    """Return the roles that have a name of ours, but another purpose.

    A manual installation has a peer role too, which can have a password.
    """
    rows = query(server, "postgres", ROLE_ATTRIBUTES)
    found = {row["name"]: row["attributes"] for row in rows if row["name"] != PEER_ROLE}
    return [name for name, ours in ROLES.items() if found.get(name, ours) != ours]


def raised_settings(server: Server, changes: dict[str, tuple[str | None, str]]) -> dict[str, str]:
    return {
        name: new
        for name, (_, new) in changes.items()
        if name in STANDBY_MINIMUMS and int(server.setting(name, new)) > int(server.setting(name))
    }


def standby_error(standbys: list[Finding], raised: dict[str, str]) -> CommandError:
    settings = ", ".join(f"{name} = {value}" for name, value in raised.items())
    options = " ".join(f"-c {name}={value}" for name, value in raised.items())
    reasons = "\n".join(finding.message for finding in standbys)
    return CommandError(
        f"the store needs {settings}, and a standby with less would stop replaying:\n{reasons}",
        f"Nothing was changed. Set {settings} on each standby, and restart it. Then repeat this"
        f' command with "{options}".',
    )


def of_standbys(
    server: Server, findings: list[Finding], raised: dict[str, str], given: dict[str, str]
) -> list[CommandError]:
    """A value from --set is deliberate."""
    codes = ("standby",) if server.is_running() else ("standby", "replication_role")
    standbys = [each for each in findings if each.code in codes]
    if standbys and raised.keys() - given.keys():
        return [standby_error(standbys, raised)]
    if raised and (standbys or not server.is_running()):
        settings = ", ".join(f"{name} = {value}" for name, value in raised.items())
        warn(f"any standby of this server stops replaying unless it has at least {settings}")
    return []


def certificate_error(consumers: list[Finding]) -> CommandError:
    reasons = "\n".join(finding.message for finding in consumers)
    return CommandError(
        f"the server would get the cluster's certificate and CA:\n{reasons}",
        "Nothing was changed. If a consumer has an sslrootcert, append the ca.crt of the member's"
        ' directory to that file. If it logs in with a certificate, issue one with "storectl certs'
        ' --client". Then repeat this command with --replace-certificate.',
    )


def obstacles(
    server: Server,
    database: str,
    raised: dict[str, str],
    given: dict[str, str],
    *,
    is_first: bool,
    replaces_certificate: bool,
) -> list[CommandError]:
    """Return the reasons not to go on, and warn of the rest."""
    findings = find(server, database)
    errors = of_standbys(server, findings, raised, given)
    consumers = [each for each in findings if each.code == "tls_consumer"]
    if consumers and is_first and not replaces_certificate:
        errors.append(certificate_error(consumers))
    if is_first and (roles := foreign_roles(server)):
        hint = "Nothing was changed. Rename yours with ALTER ROLE."
        errors.append(CommandError(f"init needs the role name {', '.join(roles)}", hint))
    allows = (SettingsFiles(server.directory).values() | given).get("store.allow_publication", "")
    refused = ("schema_taken",) if is_on(allows) else ("schema_taken", "all_tables_published")
    for finding in findings:
        if finding.code == "owner_dump":
            warn(f"{finding.message}.\n{finding.hint}")
        elif finding.code in refused:
            hint = f'{finding.hint} The database is chosen by "storectl certs --database".'
            errors.append(CommandError(finding.message, hint))
    return errors
