"""Requests to the store, through the SQL entry point of the etcd API."""

from collections.abc import Sequence

from storectl.database import Session
from storectl.errors import CommandError, Exit, MemberError
from storectl.etcd.client import shown, status_error
from storectl.etcd.messages import Message, classes_of
from storectl.keys import MIRROR_RECORDS, prefix_end

RETRYABLE_CODES = (4, 14)  # DEADLINE_EXCEEDED and UNAVAILABLE
NOT_FOUND, PERMISSION_DENIED, FAILED_PRECONDITION = 5, 7, 9
SQL_ERROR = 255  # in place of a status code; an SQLSTATE and a message follow

# The server logs statements and their bound parameters, and an ordinary role cannot prevent that.
# It never logs the data of a binary COPY.
SETUP = """
    SET default_transaction_isolation = 'read committed'; SET jit = off;
    CREATE TEMPORARY TABLE requests (n integer, request bytea) ON COMMIT DELETE ROWS;
    ALTER TABLE requests ALTER request SET STORAGE EXTERNAL
"""
SUBMIT = """
    SELECT store_internal.etcd_calls(array_agg(%s::text), array_agg(request ORDER BY n),
        array_agg(NULL::text)) AS answer FROM pg_temp.requests
"""


class PermissionDenied(CommandError):
    """The role lacks a grant."""


class NotFound(CommandError):
    """A lease does not exist."""


class FailedPrecondition(CommandError):
    """For a write, this means that a key belongs to a mirror."""


class NoSpace(CommandError):
    """A quota or the disk is full."""


def decode(method: str, answer: bytes) -> Message:
    """Return the response in an answer of etcd_calls(), or raise its error."""
    if answer[0] == 0:
        return classes_of(method)[1].FromString(answer[1:])
    text = answer[1:].decode(errors="replace")
    can_retry = answer[0] in RETRYABLE_CODES or (answer[0] == SQL_ERROR and text.startswith("RS5"))
    is_denied = answer[0] == PERMISSION_DENIED or (answer[0], text[:5]) == (SQL_ERROR, "42501")
    text = text[5:] if answer[0] == SQL_ERROR else text
    error = status_error("store", "UNAVAILABLE" if can_retry else "FAILED", text)
    if is_denied:
        records = f'"{shown(MIRROR_RECORDS)}PREFIX"'
        hint = f"Grant write-keys on the prefix. A mirror also needs it on {records}."
        raise PermissionDenied(str(error), hint)
    if answer[0] == NOT_FOUND:
        raise NotFound(str(error))
    if answer[0] == FAILED_PRECONDITION:
        raise FailedPrecondition(str(error))
    if can_retry and error.code == Exit.UNAVAILABLE:
        raise MemberError(str(error), code=error.code)
    if "database space exceeded" in text:
        hint = 'A quota or the disk is full; see "storectl quota list" and "storectl status".'
        raise NoSpace(str(error), hint)
    raise error


def call(session: Session, method: str, /, **fields: object) -> Message:
    """Send a request that contains no value."""
    request = classes_of(method)[0](**fields).SerializeToString()
    query = "SELECT store_internal.etcd_call(%s, %s)"
    return decode(method, session.value(query, method, request))


def await_deletion(session: Session, prefix: bytes) -> None:
    """A large deletion commits even if its client has left.  Until then, reads return its keys."""
    call(session, "Deletion/AwaitDeletion", key=prefix or b"\0", range_end=prefix_end(prefix))


class EtcdCalls:
    """Sends many requests at once, and keeps their values out of the server's log."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self.submitted = 0
        session.rows(SETUP)

    def submit(self, method: str, requests: Sequence[bytes]) -> list[bytes]:
        self.submitted += 1
        if self.submitted % 1000 == 0:
            # Autovacuum cannot freeze a temporary table, and this session may last for months.
            self.session.rows("TRUNCATE pg_temp.requests")
        connection = self.session.connection
        with connection.transaction(), connection.cursor() as cursor:
            with cursor.copy("COPY pg_temp.requests FROM STDIN (FORMAT binary)") as copy:
                copy.set_types(["int4", "bytea"])
                for row in enumerate(requests):
                    copy.write_row(row)
            return [row["answer"] for row in self.session.rows(SUBMIT, method)]

    def call(self, method: str, /, **fields: object) -> Message:
        return call(self.session, method, **fields)
