"""What a bad disk does to one file."""

import os
import random
from dataclasses import dataclass
from pathlib import Path

from members import Member

PAGE = 8192

# The tables that hold anything, their TOAST tables, and the indexes of both.
RELATIONS = """
    WITH own AS (
        SELECT oid, relname::text AS name, reltoastrelid FROM pg_class
        WHERE relnamespace = 'store'::regnamespace AND relkind = 'r' AND relpersistence = 'p'),
    tables AS (
        SELECT oid, name, false AS is_toast FROM own
        UNION ALL SELECT reltoastrelid, name || ' TOAST', true FROM own WHERE reltoastrelid <> 0),
    relations AS (
        SELECT oid, name, oid AS heap FROM tables
        UNION ALL
        SELECT i.oid, CASE WHEN is_toast THEN name || ' index' ELSE i.relname END, t.oid
        FROM tables AS t JOIN pg_index ON indrelid = t.oid JOIN pg_class AS i ON i.oid = indexrelid)
    SELECT name, pg_relation_filepath(oid) FROM relations
    WHERE pg_relation_size(oid) > 0 AND (pg_relation_size(heap) > 0 OR name !~ '_[0-9]')
    ORDER BY name
"""


@dataclass(frozen=True)
class Target:
    name: str
    path: Path

    @property
    def family(self) -> str:
        """The segments of a log or a history count as one relation."""
        return "".join("N" if letter.isdigit() else letter for letter in self.name)


def targets(member: Member) -> list[Target]:
    return [Target(name, member.data / path) for name, path in member.rows(RELATIONS)]


def pages_of(content: bytes) -> list[bytes]:
    return [content[at : at + PAGE] for at in range(0, len(content), PAGE)]


def inflict(kind: str, path: Path, earlier: bytes, chance: random.Random) -> str | None:
    """Damage a file, and say where.  None if it has no page that this would change."""
    pages = pages_of(path.read_bytes()) if path.exists() else []
    old_pages = pages_of(earlier)
    if kind == "stale":
        blocks = [
            i for i, (old, new) in enumerate(zip(old_pages, pages, strict=False)) if old != new
        ]
    else:
        blocks = [i for i, page in enumerate(pages) if any(page)]
    if not blocks:
        return None

    # The last page is the one that PostgreSQL fills next.
    block = blocks[-1] if chance.random() < 0.25 else chance.choice(blocks)
    with path.open("r+b") as file:
        if kind == "truncate":
            file.truncate(block * PAGE)
        elif kind == "flip":
            at = chance.randrange(PAGE)
            flipped = pages[block][at] ^ (1 << chance.randrange(8))
            os.pwrite(file.fileno(), bytes([flipped]), block * PAGE + at)
        else:
            page = old_pages[block] if kind == "stale" else bytes(PAGE)
            os.pwrite(file.fileno(), page, block * PAGE)
    return f"block {block} of {len(pages)}"
