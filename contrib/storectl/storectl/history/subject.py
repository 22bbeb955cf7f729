"""Arguments that name an object, which may no longer exist, and a time in its history."""

import re
from argparse import ArgumentParser
from dataclasses import dataclass
from functools import cached_property

from storectl import arguments
from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.manifest.kinds import Catalog, Kind, plural
from storectl.output import warn
from storectl.visibility import Scope

TIME_HELP = "a timestamp, or a duration before now such as 10m or 1h30m"


class HistoryCatalog(Catalog):
    """Infers kinds from the history instead of the live objects."""

    @cached_property
    def stored(self) -> list[Kind]:
        views = ["state_history", *(["key_history"] if self.table == "store.objects" else [])]
        events = " UNION ALL ".join(
            f"SELECT api_group, kind, namespace FROM store.{view}" for view in views
        )
        rows = self.session.rows(
            'SELECT api_group AS "group", kind AS name, count(namespace) > 0 AS namespaced'
            f" FROM ({events}) AS e WHERE kind IS NOT NULL GROUP BY 1, 2"
        )
        return [Kind(**row, aliases=[plural(row["name"])], inferred=True) for row in rows]


@dataclass
class Target:
    kind: Kind
    namespace: str  # empty for cluster-scoped kinds
    name: str

    def __str__(self) -> str:
        place = f' in namespace "{self.namespace}"' if self.namespace else ""
        return f'{self.kind.label} "{self.name}"{place}'

    def scope(self, origin: str | None) -> Scope:
        return Scope(self.kind.name, self.namespace, self.kind.group, origin)

    @property
    def stored_kinds(self) -> list[str]:
        """An encrypted custom resource is stored under its plural."""
        return [self.kind.name, *([] if self.kind.builtin else self.kind.aliases[:1])]


def add_target(parser: ArgumentParser) -> None:
    parser.add_argument("target", metavar="TYPE/NAME")
    parser.add_argument("-n", "--namespace", help='(default: that of the context, or "default")')
    text = 'the etcd prefix of an API server, or "sql"'
    parser.add_argument("--origin", type=arguments.origin, help=text)


def resolve_target(session: Session, given: str, namespace: str) -> Target:
    text, _, name = given.partition("/")
    if not name:
        raise CommandError(f'"{given}" is not of the form TYPE/NAME', code=Exit.USAGE)
    kind = HistoryCatalog(session).resolve(text)
    return Target(kind, namespace if kind.namespaced else "", name)


def resolve_time(session: Session, text: str | None) -> str | None:
    """Durations count back from the server's clock."""
    if text and re.fullmatch(r"(\d+[dhms])+", text):
        interval = re.sub(r"[dhms]", r" \g<0> ", text)
        return str(session.value("SELECT now() - %s::interval", interval))
    return text


def warn_of_missing_zone(session: Session, text: str | None) -> None:
    if text and re.fullmatch(r"\d{4}-\d\d-\d\d([ T][\d:.]+)?", text.strip()):
        moment = session.value("SELECT %s::timestamptz::text", text)
        warn(f'"{text}" has no time zone; the server reads it as {moment}')


def revision_at(session: Session, time: str | None, kind: str | None, origin: str) -> int:
    return int(session.value("SELECT store.revision_at(%s, %s, %s)", time, kind, origin))


def first_revision(session: Session, kind: str | None, origin: str) -> int:
    """Return the revision from which the history of a kind, or of all kinds, is complete."""
    scope = "%(kind)s, %(origin)s"
    query = f"SELECT store.revision_at(store.history_start({scope}), {scope}) AS revision"
    return int(session.named_rows(query, {"kind": kind, "origin": origin})[0]["revision"])
