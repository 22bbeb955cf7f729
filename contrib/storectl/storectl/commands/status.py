"""Show all members, with their lag, version, size, certificate expiry and problems.

Exits with 0 if all members are healthy, 4 if the cluster serves clients but has
problems, and 3 if no member serves.  The role needs store.grant_monitor().
On a member, the server's owner can run it without options.
"""

from argparse import ArgumentParser, Namespace
from concurrent.futures import ThreadPoolExecutor

import psycopg2
from psycopg2.extensions import parse_dsn

from storectl import arguments
from storectl.bundle import host_and_port
from storectl.database import Row, Session, connect, describe
from storectl.errors import Exit
from storectl.output import Table, report, warn

FIELDS = ("cluster_id", "term", "commit_index", "applied_index", "protocol")
HEADER = ("NAME", "ADDRESS", "STATE", "HEALTH", "LAG", "VERSION", "SIZE", "CERT EXPIRY", "PROBLEMS")


def configure(parser: ArgumentParser) -> None:
    arguments.define(parser, run)


def inspect(session: Session) -> Row:
    session.rows("SET statement_timeout = '30s'")
    status = session.status()
    (result,) = session.rows(
        "SELECT extversion AS version, pg_database_size(current_database()) AS size_bytes"
        " FROM pg_extension WHERE extname = 'store'"
    )
    if result["version"] != "0.1":
        query = "SELECT to_json(min(not_after)) FROM store.certificates"
        result["certificate_expiry"] = session.value(query)
    result["state"], result["health"] = status["state"], status["status"]
    result["problems"] = None if status["status"] == "OK" else status["message"]
    return result | {field: status[field] for field in FIELDS}


def collect(session: Session) -> list[Row]:
    # A login through the Unix socket is valid on no other member, but the peer role's is.
    is_local = session.connection.info.host.startswith(("/", "@"))
    as_peer = is_local and session.is_superuser()
    peer = parse_dsn(session.value("SHOW store.peer_options")) if as_peer else None

    def describe_member(member: Row) -> Row:
        address = parse_dsn(member["conninfo"])
        host = address.get("host") or address.get("hostaddr", "")
        port = address.get("port", 5432)
        result: Row = {"name": member["name"], "address": host_and_port(host, port)}
        result |= dict.fromkeys((*FIELDS, "lag", "version", "size_bytes", "certificate_expiry"))
        try:
            return result | inspect(session.to_member(member, peer))
        except psycopg2.Error as error:
            state = "unknown" if error.pgcode else "unreachable"
            return result | {"state": state, "health": "UNKNOWN", "problems": describe(error)}

    members = session.members()
    if not any(member["is_self"] for member in members):
        own = {"name": session.status()["name"], "conninfo": session.connection.dsn}
        members.append(own | {"is_self": True})
    with ThreadPoolExecutor(len(members)) as pool:
        rows = list(pool.map(describe_member, members))
    committed = max(row["commit_index"] or 0 for row in rows)
    for row in rows:
        if row["applied_index"] is not None:
            row["lag"] = max(0, committed - row["applied_index"])
    return rows


def cells(row: Row) -> list[object]:
    return [
        *(row[key] for key in ("name", "address", "state", "health", "lag", "version")),
        row["size_bytes"] and f"{row['size_bytes'] / 2**20:.0f} MB",
        row["certificate_expiry"] and row["certificate_expiry"].partition("T")[0],
        row["problems"] and " ".join(row["problems"].split()),
    ]


def run(options: Namespace) -> Exit:
    rows = collect(connect(options))
    report(options, rows, Table().format([HEADER, *map(cells, rows)]))
    health = {row["health"] for row in rows}
    if health == {"OK"}:
        return Exit.OK
    if health & {"OK", "WARNING"}:
        return Exit.DEGRADED
    if 2 * sum(row["state"] == "unreachable" for row in rows) >= len(rows):
        warn('no quorum is reachable; start the other members, or see "Recover from quorum loss"')
    return Exit.UNAVAILABLE
