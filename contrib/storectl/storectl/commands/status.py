"""Show all members, with their lag, versions, size, certificate expiry and problems.

Checks every member that the certificate directory, a store.initial_cluster or a
membership declares, and prints the command that repairs each problem.

Exits with 0 if all members are healthy, 4 if the cluster serves clients but has
problems, and 3 if no member serves.  The role needs store.grant_monitor().
On a member, the server's owner can run it without options.
"""

import os
from argparse import ArgumentParser, Namespace
from dataclasses import asdict

from psycopg2.extensions import parse_dsn

from storectl import arguments
from storectl.bundle import OUTDATED_DIRECTORY
from storectl.cluster.diagnosis import Commands, Diagnosis, Finding, Place
from storectl.cluster.survey import Survey
from storectl.database import Row, is_unavailable, learn_cluster_id
from storectl.errors import CommandError, Exit
from storectl.output import Table, printable, progress, report

FIELDS = (
    *("cluster_id", "term", "commit_index", "applied_index", "protocol"),
    *("lag", "version", "size_bytes", "certificate_expiry", "postgresql"),
)
HEADER = (
    *("NAME", "ADDRESS", "STATE", "HEALTH", "LAG", "VERSION", "SIZE", "CERT EXPIRY"),
    *("POSTGRESQL", "PROBLEMS"),
)
DEFAULT_TIMEOUT = 2
MAX_TIMEOUT = 3600


def configure(parser: ArgumentParser) -> None:
    text = f"how long a member may be silent (default: connect_timeout, or {DEFAULT_TIMEOUT})"
    parser.add_argument("--timeout", type=float, metavar="SECONDS", help=text)
    arguments.define(parser, run)


def choose_timeout(options: Namespace) -> float:
    if options.timeout is not None:
        if not 0 < options.timeout <= MAX_TIMEOUT:
            raise CommandError(f"--timeout must be between 0 and {MAX_TIMEOUT}", code=Exit.USAGE)
        return float(options.timeout)
    text = parse_dsn(options.dsn).get("connect_timeout") or os.getenv("PGCONNECT_TIMEOUT", "")
    return min(int(text) or MAX_TIMEOUT, MAX_TIMEOUT) if text.isdecimal() else DEFAULT_TIMEOUT


def check_answered(survey: Survey, commands: Commands) -> None:
    """Fail unless a server has answered: one that the user has named, if any."""
    probes = survey.entries or list(survey.probes.values())
    if any(probe.node for probe in probes):
        return
    for probe in probes:
        if probe.error and not is_unavailable(probe.error):
            raise probe.error
    message, hint = "; ".join(probe.reason for probe in survey.entries), None
    if not survey.entries:
        reasons = (f"\n{name}: {survey.probes[a].reason}" for name, a in survey.listed.items())
        message = "could not connect to any member:" + "".join(reasons)
        hint = f"Start the members, on each machine as with: {commands.init('NAME')}"
        if any("SSL" in probe.reason for probe in probes):
            hint = OUTDATED_DIRECTORY
    if any(probe.expired for probe in probes):
        hint = (
            f"Run {commands.certificates('--renew')}, copy each directory to its member or client,"
            f" and run {commands.init('NAME')} on each member."
        )
    raise CommandError(message, hint, Exit.UNAVAILABLE)


def describe_place(place: Place, survey: Survey, findings: list[Finding]) -> Row:
    facts = place.node.facts if place.node else {}
    row: Row = {"name": place.name, "address": str(place.address)}
    row |= {field: facts.get(field) for field in FIELDS}
    row["has_expired"] = bool(facts.get("has_expired") or (place.probe and place.probe.expired))
    own = [finding for finding in findings if finding.member == place.name]
    if place.probe:
        state = "unknown" if getattr(place.probe.error, "pgcode", None) else "unreachable"
        row |= {"state": state, "health": "UNKNOWN", "problems": place.probe.reason}
    else:
        problems = [] if facts["status"] == "OK" else [facts["message"]]
        text = "; ".join(problems or dict.fromkeys(finding.message for finding in own))
        row |= {"state": facts["state"], "health": facts["status"], "problems": text or None}
        peers = [n.facts for n in survey.nodes if n.facts["cluster_id"] == facts["cluster_id"]]
        row["lag"] = max(0, max(peer["commit_index"] for peer in peers) - facts["applied_index"])
    return row | {"findings": [asdict(finding) for finding in own]}


def cells(row: Row) -> list[object]:
    expiry = row["certificate_expiry"] and row["certificate_expiry"].partition("T")[0]
    return [
        *(row[key] for key in ("name", "address", "state", "health", "lag", "version")),
        row["size_bytes"] and f"{row['size_bytes'] / 2**20:.0f} MB",
        "expired" if row["has_expired"] else expiry,
        row["postgresql"],
        row["problems"] and " ".join(row["problems"].split()),
    ]


def print_findings(findings: list[Finding]) -> None:
    """Print each repair once, after the problems that it solves."""
    repairs: dict[tuple[str | None, str | None, str | None], dict[str, None]] = {}
    for finding in findings:
        repair = (finding.command, finding.host, finding.advice)
        repairs.setdefault(repair, {})[finding.message] = None
    for (command, host, advice), messages in repairs.items():
        for message in messages:
            progress(printable(f"problem: {message}"))
        if command:
            progress(printable(f"hint: {f'on {host}, ' if host else ''}run: {command}"))
        if advice:
            progress(printable(f"hint: {advice}"))


def run(options: Namespace) -> Exit:
    survey = Survey(options, choose_timeout(options))
    commands = Commands(survey, options.dsn, options.certs)
    check_answered(survey, commands)
    diagnosis = Diagnosis(survey, commands)
    findings = diagnosis.findings()
    rows = [describe_place(place, survey, findings) for place in diagnosis.places]
    report(options, rows, Table().format([HEADER, *map(cells, rows)]))
    print_findings(findings)
    health = {row["health"] for row in rows}
    if health == {"OK"} and not findings:
        if survey.bundle and survey.bundle.cluster_id is None:
            learn_cluster_id(survey.bundle, diagnosis.reference.session, diagnosis.cluster_id)
        return Exit.OK
    # A standby is healthy too, but serves nothing.
    serves = any(node.facts["status"] != "CRITICAL" for node in diagnosis.active)
    return Exit.DEGRADED if serves else Exit.UNAVAILABLE
