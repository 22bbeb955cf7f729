"""The log that --verbose prints on standard error.

Modules write to logging.getLogger(__name__).  Users paste this log into bug reports, so a line
says where a request goes and what it asks for, and never has its headers, body or parameters.
The loggers of libraries make no such promise, and stay off.
"""

import logging
import sys
import traceback

from storectl import VERSION
from storectl.output import printable

log = logging.getLogger("storectl")


def traceback_lines(error: BaseException) -> list[str]:
    """Omit the messages: a parser's or the server's can quote a token or a Secret."""
    chain = [error]
    while (cause := chain[-1].__cause__ or chain[-1].__context__) and cause not in chain:
        chain.append(cause)
    lines = []
    for each in reversed(chain):
        lines.append("Traceback (most recent call last):")
        lines += "".join(traceback.format_tb(each.__traceback__)).splitlines()
        lines.append(f"{type(each).__module__}.{type(each).__qualname__}")
    return lines


class Formatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        time = f"{self.formatTime(record, '%H:%M:%S')}.{int(record.msecs):03}"
        lines = [f"{time} {record.name}: {record.getMessage()}"]
        if record.exc_info and record.exc_info[1]:
            lines += traceback_lines(record.exc_info[1])
        return "\n  ".join(map(printable, lines))


def enable() -> None:
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(Formatter())
    log.addHandler(handler)
    log.setLevel(logging.DEBUG)
    log.propagate = False  # a library may give the root logger a handler with another format
    log.debug("version %s, Python %s on %s", VERSION, sys.version.split()[0], sys.platform)
