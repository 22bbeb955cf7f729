"""Passes objects to SQL without the values of Secrets in the text of a statement.

Statements show in pg_stat_activity and the server log.  Bound parameters are logged too, unless
log_parameter_max_length is 0, which ordinary roles cannot set.  Results are never logged, so the
server returns a one-time pad, and the statement holds the object masked with it.  Unlike COPY or a
large object, this needs no privilege and works on a standby.
"""

import json
import re

from storectl.adaptation import Fragment
from storectl.database import Row, Session
from storectl.errors import CommandError

BLOCK = 32  # bytes of SHA-256
MAKE_PAD = """
    SELECT set_config('storectl.pad', string_agg(encode(sha256(
        uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid())), 'hex'), ''), true)
    FROM generate_series(1, %s)
"""
UNMASK = """convert_from(substr(varbit_send(
    x'{}' # ('x' || current_setting('storectl.pad'))::varbit), 5), 'UTF8')::jsonb"""
NUL = re.compile(rb"(?<!\\)(?:\\\\)*\\u0000")


def rows(session: Session, query: str, document: object, *arguments: object) -> list[Row]:
    """Run a query whose first argument is jsonb, which may be or contain a Secret."""
    plain = json.dumps(document)
    if '"kind": "secret' not in plain.lower():
        return session.rows(query, plain, *arguments)
    return masked_rows(session, query, document, *arguments)


def masked_rows(session: Session, query: str, document: object, *arguments: object) -> list[Row]:
    """The same for a first argument that is confidential in any case."""
    # The server would refuse a NUL or a lone surrogate, and log the text around it.
    text = json.dumps(document, ensure_ascii=False).encode()
    if NUL.search(text):
        raise CommandError("a string contains the character U+0000")
    blocks = len(text) // BLOCK + 1
    with session.connection.transaction():
        pad = int(session.value(MAKE_PAD, blocks), 16)
        masked = int.from_bytes(text.ljust(blocks * BLOCK), "big") ^ pad
        digits = masked.to_bytes(blocks * BLOCK, "big").hex()
        return session.rows(query, Fragment(UNMASK.format(digits)), *arguments)
