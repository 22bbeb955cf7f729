"""Options that commands share."""

import os
from argparse import SUPPRESS, ArgumentParser, ArgumentTypeError, Namespace
from collections.abc import Callable
from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from storectl.backup.snapshot_file import MAX_PREFIX_BYTES
from storectl.errors import Exit
from storectl.output import warn

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

Options = TypeVar("Options", bound="DataclassInstance")

DRY_RUN = {"none": "", "client": " (dry run)", "server": " (server dry run)"}


def typed(kind: type[Options], options: Namespace) -> Options:
    """Return a dataclass whose fields have the values of the options of the same names."""
    return kind(**{field.name: getattr(options, field.name) for field in fields(kind)})


def add_common(parser: ArgumentParser, *, connects: bool = True) -> None:
    """Add the options that are accepted both before and after the name of a command."""
    group = parser.add_argument_group("common options", argument_default=SUPPRESS)
    group.add_argument("--json", action="store_true", help="print the result as JSON")
    text = "log connections, requests, programs and tracebacks on standard error"
    group.add_argument("--verbose", action="store_true", help=text)
    if connects:
        group.add_argument(
            "--dsn", help="libpq connection string (default: PGHOST and related variables)"
        )
        group.add_argument(
            "--certs",
            type=Path,
            metavar="DIR",
            help='connect with a directory made by "storectl certs" (default: $STORECTL_CERTS)',
        )


def origin(text: str) -> str:
    """Accept an origin's key prefix too.  API servers and mirrors drop its final slashes."""
    if text not in ("", "sql") and not text.startswith("/"):
        warn(f'origin "{text}" does not match "/{text}"')
    return text.rstrip("/")


def tenant_prefix(text: str) -> bytes:
    """Without the slash, /blue would include the tenant /blue2."""
    prefix = os.fsencode(text)
    if not prefix.endswith(b"/") or len(prefix) > MAX_PREFIX_BYTES:
        raise ArgumentTypeError(f"it must end with a slash, within {MAX_PREFIX_BYTES} bytes")
    return prefix


def count(text: str) -> int:
    if not 0 <= int(text) < 2**63:
        raise ArgumentTypeError(f"must be between 0 and {2**63 - 1}")
    return int(text)


def warn_of_wide_prefix(prefix: bytes) -> None:
    if not prefix:
        warn("an empty prefix covers all keys")
    elif not prefix.endswith(b"/"):
        warn("a prefix without a final slash also covers tenants with longer names")


def add_write_options(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("--dry-run", nargs="?", choices=DRY_RUN, const="client", default="none", help="no writes")
    add("--reason", default="operator", help="reason to record in the history")


def define(
    parser: ArgumentParser,
    run: Callable[[Namespace], Exit],
    *,
    connects: bool = True,
    confirms: bool = False,
    waits: bool = False,
) -> None:
    """Make a parser a runnable command."""
    parser.set_defaults(run=run)
    add_common(parser, connects=connects)
    if confirms:
        parser.add_argument("-y", "--yes", action="store_true", help="do not ask for confirmation")
    if waits:
        text = "how long to wait for the member to be ready (default: %(default)s)"
        parser.add_argument("--timeout", type=float, default=600, metavar="SECONDS", help=text)
