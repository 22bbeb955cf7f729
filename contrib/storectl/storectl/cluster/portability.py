"""Translates exported roles and grants to what another major version of PostgreSQL can hold."""

import re
from dataclasses import dataclass

from storectl.database import Row, Session

MEMBERSHIP_OPTIONS_SINCE = 16
MAINTAIN_SINCE = 17
IDENTIFIER = r'(?:"(?:[^"]|"")*"|[^\s",]+)'
MEMBERSHIP = re.compile(rf"(GRANT ({IDENTIFIER}) TO {IDENTIFIER})(.*)", re.S)
POLICY = re.compile(rf"; CREATE POLICY {IDENTIFIER} ON store\.{IDENTIFIER} AS \w+ FOR \w+ TO ")
UNLISTED_SETTINGS = {"role", "seed", "session_authorization"}


@dataclass(frozen=True)
class Dialect:
    major: int
    predefined_roles: set[str]
    settings: set[str]

    @classmethod
    def of(cls, session: Session) -> "Dialect":
        roles = session.rows("SELECT rolname FROM pg_roles WHERE rolname ^@ 'pg_'")
        settings = session.rows("SELECT name FROM pg_settings")
        return cls(
            session.connection.info.server_version // 10000,
            {row["rolname"] for row in roles},
            {row["name"] for row in settings} | UNLISTED_SETTINGS,
        )

    def lacks_role(self, name: str) -> bool:
        return name.startswith("pg_") and name not in self.predefined_roles

    def membership(self, row: Row) -> Row | None:
        match = MEMBERSHIP.fullmatch(row["statement"])
        if match is None or self.lacks_role(match[2]) or self.lacks_role(row["name"]):
            return None
        if self.major >= MEMBERSHIP_OPTIONS_SINCE:
            return row
        # Without these options, the member would get access that was withheld.
        if "INHERIT false" in match[3] or "SET false" in match[3]:
            return None
        return row | {"statement": match[1] + (" WITH ADMIN OPTION" if "ADMIN" in match[3] else "")}

    def policy(self, row: Row) -> Row | None:
        roles = ", ".join(r for r in re.findall(IDENTIFIER, row["name"]) if not self.lacks_role(r))
        match = POLICY.match(row["statement"], len(row["undo"]))
        if not (roles and match):
            return None
        head, tail = row["statement"][: match.end()], row["statement"][match.end() :]
        return row | {"name": roles, "statement": head + roles + tail.removeprefix(row["name"])}

    def translate(self, row: Row) -> Row | None:
        """Return the nearest equivalent of a row, or None if there is none."""
        if row["kind"] == "membership":
            return self.membership(row)
        if row["kind"] == "policy":
            return self.policy(row)
        if row["kind"] == "setting":
            return row if "." in row["setting"] or row["setting"] in self.settings else None
        is_newer = self.major < MAINTAIN_SINCE and row["statement"].startswith("GRANT MAINTAIN ")
        return None if is_newer or self.lacks_role(row["name"]) else row
