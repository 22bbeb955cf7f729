"""A timeline as one HTML file.

Stored text reaches the page only as JSON, which page.js puts into text nodes.  The policy allows
nothing but that script and the style sheet, by their hashes.
"""

import base64
import hashlib
import json
from datetime import datetime
from pathlib import Path
from string import Template

from storectl.errors import CommandError, Exit
from storectl.files import resolve, write_file
from storectl.history.entries import HEALTH
from storectl.history.report import Report
from storectl.history.text import symptom_of
from storectl.output import printable

POLICY = (
    "default-src 'none'; script-src '{script}'; style-src '{style}'; base-uri 'none';"
    " form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
)


def milliseconds(at: datetime) -> float:
    return at.timestamp() * 1000


def content(report: Report) -> dict[str, object]:
    query, labels = report.query, report.labels()
    positions = {lane: index for index, lane in enumerate(labels)}
    entries = [
        {
            "at": milliseconds(entry.at),
            "revision": entry.revision,
            "lane": positions[lane],
            "kind": printable(entry.identity.kind),
            "name": printable(entry.identity.name),
            "isOwner": entry.identity == lane,
            "action": entry.action,
            "managers": printable(", ".join(entry.managers)),
            "notes": printable(
                symptom_of(entry) if entry.action == HEALTH else "; ".join(entry.notes)
            ),
            "change": entry.change,
            "isDiff": entry.is_diff,
            "noise": entry.noise,
            "lines": [printable(line) for line in entry.lines],
        }
        for lane, entry in report.chronological(health=True)
    ]
    return {
        "title": printable(query.title),
        "summary": report.summary,
        "warnings": ["\n".join(map(printable, text.split("\n"))) for text in report.warnings],
        "since": query.since and milliseconds(query.since),
        "until": milliseconds(query.until),
        "zone": query.until.strftime("%z"),
        "lanes": [printable(label) for label in labels.values()],
        "entries": entries,
    }


def source_hash(text: str) -> str:
    return f"sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}"


def render(report: Report) -> str:
    markup, style, script = (
        Path(__file__).with_suffix(suffix).read_text("utf-8") for suffix in (".html", ".css", ".js")
    )
    policy = POLICY.format(script=source_hash(script), style=source_hash(style))
    # Without "<", no text can end the element that holds the data.
    data = json.dumps(content(report)).replace("<", "\\u003c")
    return Template(markup).substitute(policy=policy, style=style, script=script, data=data)


def is_replaceable(path: Path) -> bool:
    """Check only the start, because a snapshot can have HTML among its values."""
    with path.open("rb") as stream:
        start = stream.read(1024)
    return not start or start.lstrip().lower().startswith((b"<!doctype html", b"<html"))


def check_path(path: Path) -> None:
    """The file is replaced by a rename, which must not hit a device such as /dev/null."""
    if path.exists() and not path.is_file():
        raise CommandError(f'"{path}" is not a regular file', code=Exit.USAGE)
    if not (path.parent.is_dir() and resolve(path).parent.is_dir()):
        raise CommandError(f'directory "{path.parent}" does not exist', code=Exit.USAGE)
    if path.is_file() and not is_replaceable(path):
        hint = "Choose another file, or remove this one."
        raise CommandError(f'"{path}" exists and is not an HTML page', hint, Exit.USAGE)


def write(report: Report, path: Path) -> None:
    text = render(report).encode()
    if path.exists():
        path.chmod(0o600)
    write_file(path, text)
