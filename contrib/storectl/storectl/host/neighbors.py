"""What else a server does, and whether "storectl init" would disturb that.

The check is the extension's store_host_check.sql, which CREATE EXTENSION and health run too.
"""

import json
import re
from argparse import Namespace
from dataclasses import dataclass
from typing import Any

from storectl.errors import CommandError
from storectl.host.server import Server, execute
from storectl.host.settings_files import SettingsFiles
from storectl.output import warn

CHECK = """
    SELECT pg_read_file(setting || '/extension/store_host_check.sql', 0, 100000, true)
    FROM pg_config WHERE name = 'SHAREDIR'
"""
OF_DATABASE = ("all_tables_published", "owner_dump")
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
        f' command with "{options}". A standby that verifies the certificate of this server must'
        " also trust the ca.crt of the member's directory.",
    )


def obstacles(
    server: Server, database: str, raised: dict[str, str], options: Namespace
) -> list[CommandError]:
    """Return the reasons not to go on, and warn of the rest.  A value from --set is deliberate."""
    findings, given = find(server, database), dict(options.set)
    errors = []
    if (standbys := [each for each in findings if each.code == "standby"]) and raised:
        if raised.keys() - given.keys():
            errors.append(standby_error(standbys, raised))
        else:
            warn(f"standbys stop replaying unless they have at least this {', '.join(raised)}")
    elif raised and not server.is_running():
        warn("the server is stopped, so a standby without a replication slot cannot be found")
    allows = (SettingsFiles(server.directory).values() | given).get("store.allow_publication", "")
    for finding in findings:
        if finding.code == "owner_dump":
            warn(f"{finding.message}.\n{finding.hint}")
        elif finding.code == "all_tables_published" and allows.lower() not in ("on", "true"):
            hint = f'{finding.hint} The database is chosen by "storectl certs --database".'
            errors.append(CommandError(finding.message, hint))
    return errors
