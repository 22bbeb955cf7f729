"""Show all members, with their lag, versions, certificate expiry, last check and problems.

Checks every member that the certificate directory, a store.initial_cluster, a
membership or an unfinished restore, cutover or recovery declares.  Prints a stable
code for each problem, and the command that repairs it.

Exits with 0 if all members are healthy, 4 if the cluster serves clients but has
problems, and 3 if no member serves.  The warnings checksums_off and amcheck_missing
are shown, but do not change the exit status.  The role needs store.grant_monitor().
On a member, the server's owner can run it without options.
"""

import os
from argparse import ArgumentParser, Namespace
from dataclasses import asdict

from psycopg.conninfo import conninfo_to_dict

from storectl import arguments
from storectl.bundle import OUTDATED_DIRECTORY
from storectl.cluster.diagnosis import (
    MEMBER_RUNBOOKS,
    PERMANENT,
    Commands,
    Diagnosis,
    Finding,
    Place,
)
from storectl.cluster.ping import Cause
from storectl.cluster.survey import Survey
from storectl.database import Login, Row, Session, learn_cluster_id
from storectl.errors import SUPERUSER_HINT, CommandError, Exit
from storectl.output import Table, printable, progress, report

FIELDS = (
    *("cluster_id", "term", "commit_index", "applied_index", "protocol"),
    *("lag", "version", "size_bytes", "certificate_expiry", "postgresql"),
    *("last_check", "check_age_minutes"),
)
HEADER = (
    *("NAME", "ADDRESS", "STATE", "HEALTH", "LAG", "VERSION", "SIZE", "CERT EXPIRY"),
    *("POSTGRESQL", "CHECKED", "PROBLEMS"),
)
DEFAULT_TIMEOUT = 2
MAX_TIMEOUT = 3600
DETAILS = """
    SELECT extversion AS version, pg_database_size(current_database()) AS size_bytes,
        split_part(current_setting('server_version'), ' ', 1) AS postgresql
    FROM pg_extension WHERE extname = 'store'
"""
# While a CA is being renewed, a file can have an old and a new certificate for it.
CERTIFICATES = """
    SELECT to_json(min(first)) AS certificate_expiry, min(last) < now() AS has_expired,
        min(last) < now() + interval '30 days' AS expires_soon
    FROM (SELECT min(not_after), max(not_after) FROM store.certificates GROUP BY file, subject)
        AS c (first, last)
"""
MAY_READ_CHECK = "SELECT has_table_privilege('store.integrity', 'SELECT')"
LAST_CHECK = """
    SELECT to_json(last_check) AS last_check,
        (extract(epoch FROM greatest(now() - last_check, '0')) / 60)::int AS check_age_minutes
    FROM store.integrity WHERE last_check IS NOT NULL
"""


def configure(parser: ArgumentParser) -> None:
    text = f"how long a member may be silent (default: connect_timeout, or {DEFAULT_TIMEOUT})"
    parser.add_argument("--timeout", type=float, metavar="SECONDS", help=text)
    arguments.define(parser, run)


def choose_timeout(options: Namespace) -> float:
    if options.timeout is not None:
        if not 0 < options.timeout <= MAX_TIMEOUT:
            raise CommandError(f"--timeout must be between 0 and {MAX_TIMEOUT}", code=Exit.USAGE)
        return float(options.timeout)
    given = conninfo_to_dict(options.dsn)
    text = given.get("connect_timeout") or os.getenv("PGCONNECT_TIMEOUT", "")
    return min(int(text) or MAX_TIMEOUT, MAX_TIMEOUT) if text.isdecimal() else DEFAULT_TIMEOUT


def read_details(session: Session) -> Row:
    (details,) = session.rows(DETAILS)
    for row in session.rows(LAST_CHECK) if session.value(MAY_READ_CHECK) else []:
        details |= row
    return details | session.rows(CERTIFICATES)[0]


def connection_hint(survey: Survey, commands: Commands) -> str | None:
    probes = survey.entries or list(survey.probes.values())
    if any(probe.expired for probe in probes):
        return (
            f"Run {commands.certificates('--renew')}, copy each directory to its member or client,"
            f" and run {commands.init('NAME')} on each member."
        )
    if survey.entries:
        return None
    if any(probe.cause is Cause.TLS for probe in probes):
        return OUTDATED_DIRECTORY
    return f"Start the members, on each machine as with: {commands.init('NAME')}"


def describe_place(place: Place, survey: Survey, findings: list[Finding]) -> Row:
    facts = asdict(place.node.state) | place.node.details if place.node else {}
    row: Row = {"name": place.name, "address": str(place.address)}
    row |= {field: facts.get(field) for field in FIELDS}
    row["has_expired"] = bool(facts.get("has_expired") or (place.probe and place.probe.expired))
    own = [finding for finding in findings if finding.member == place.name]
    codes = [finding.code for finding in own]
    if place.node:
        state = place.node.state
        problems = [] if state.health == "OK" else [state.message]
        text = "; ".join(problems or dict.fromkeys(finding.message for finding in own))
        row |= {"state": state.role, "health": state.health, "problems": text or None}
        peers = [node.state for node in survey.nodes if node.state.cluster_id == state.cluster_id]
        row["lag"] = max(0, max(peer.commit_index for peer in peers) - state.applied_index)
        codes = [problem.code for problem in state.problems] + codes
    elif place.probe:
        word = "unknown" if getattr(place.probe.error, "sqlstate", None) else "unreachable"
        row |= {"state": word, "health": "UNKNOWN", "problems": place.probe.reason}
        codes = codes or ["member_unreachable"]
    row["codes"] = list(dict.fromkeys(codes))
    described = [asdict(each) | {"kind": each.kind, "runbook": each.runbook} for each in own]
    return row | {"findings": described}


def cells(row: Row) -> list[object]:
    expiry = row["certificate_expiry"] and row["certificate_expiry"].partition("T")[0]
    return [
        *(row[key] for key in ("name", "address", "state", "health", "lag", "version")),
        row["size_bytes"] and f"{row['size_bytes'] / 2**20:.0f} MB",
        "expired" if row["has_expired"] else expiry,
        row["postgresql"],
        row["last_check"] and f"{row['check_age_minutes']} min ago",
        row["problems"] and " ".join([*row["problems"].split(), f"[{', '.join(row['codes'])}]"]),
    ]


def is_healthy(row: Row) -> bool:
    """Scripts wait for success between the steps of an upgrade, so it must be attainable."""
    is_permanent = row["health"] == "WARNING" and set() < set(row["codes"]) <= set(PERMANENT)
    return is_permanent or row["health"] == "OK"


def print_findings(findings: list[Finding]) -> None:
    """Print each repair once, after the problems that it solves."""
    repairs: dict[tuple[str | None, str | None, str | None], dict[str, None]] = {}
    for finding in findings:
        repair = (finding.command, finding.host, finding.advice)
        repairs.setdefault(repair, {})[f"{finding.message} [{finding.code}]"] = None
    for (command, host, advice), messages in repairs.items():
        for message in messages:
            progress(printable(f"problem: {message}"))
        if command:
            progress(printable(f"hint: {f'on {host}, ' if host else ''}run: {command}"))
        if host:
            progress("hint: First copy the directory there. Add -D if the server was set up so.")
        if advice:
            progress(f"hint: {advice}")


def print_runbooks(findings: list[Finding], rows: list[Row]) -> None:
    codes = {code for row in rows for code in row["codes"]}
    pages = [finding.runbook for finding in findings]
    pages += [page for page, covered in MEMBER_RUNBOOKS.items() if codes & {*covered}]
    if codes and not pages:
        pages = ["monitoring.md"]  # explains each code
    if pages:
        progress(f"runbooks in the manual: {', '.join(dict.fromkeys(pages))}")


def serves(survey: Survey) -> bool:
    """A member takes an election timeout to notice that it has lost its quorum."""
    # A standby is healthy too, but serves nothing.
    healthy = [node for node in survey.active if node.state.health != "CRITICAL"]
    voters = {name for name, each in survey.reference.members.items() if each["role"] == "voter"}
    if 2 * sum(node.name in voters for node in survey.peers) > len(voters):
        return bool(healthy)
    return any(node.session.is_serving() for node in healthy)


def run(options: Namespace) -> Exit:
    survey = Survey.take(
        Login.of(options), timeout=choose_timeout(options), as_peer=True, read_details=read_details
    )
    commands = Commands(survey, options.dsn, options.certs)
    survey.check_answered(connection_hint(survey, commands))
    diagnosis = Diagnosis(survey, commands)
    findings = diagnosis.findings()
    rows = [describe_place(place, survey, findings) for place in diagnosis.places]
    report(options, rows, Table().format([HEADER, *map(cells, rows)]))
    print_findings(findings)
    print_runbooks(findings, rows)
    # The other commands work on files, and do not log in with this role.
    logs_in = any(f.command and not f.host and f.kind != "certificate" for f in findings)
    logs_in |= any("storectl member" in (finding.advice or "") for finding in findings)
    if logs_in and not survey.reference.session.is_superuser():
        progress(f"hint: This role cannot run the repairs. {SUPERUSER_HINT}")
    if all(map(is_healthy, rows)) and all(finding.code in PERMANENT for finding in findings):
        if survey.bundle and survey.bundle.cluster_id is None:
            learn_cluster_id(survey.bundle, diagnosis.reference.session, diagnosis.cluster_id)
        return Exit.OK
    return Exit.DEGRADED if serves(survey) else Exit.UNAVAILABLE
