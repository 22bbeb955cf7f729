"""Exit codes, and errors that are reported without a traceback."""

from enum import IntEnum

SUPERUSER_HINT = "Connect as a superuser, for example with --certs certs/admin."


class Exit(IntEnum):
    OK = 0
    FAILED = 1
    USAGE = 2
    UNAVAILABLE = 3
    DEGRADED = 4
    NOT_CONFIRMED = 5
    INTERRUPTED = 130
    BROKEN_PIPE = 141


class CommandError(Exception):
    """An expected failure, with advice for the user."""

    def __init__(self, message: str, hint: str | None = None, code: Exit = Exit.FAILED) -> None:
        super().__init__(message)
        self.hint = hint
        self.code = code


class MemberError(CommandError):
    """The member is damaged or unavailable, so another one may succeed."""
