"""Set up, operate and query a store cluster."""

import importlib
import io
import json
import logging
import os
import pkgutil
import sys
from argparse import (
    REMAINDER,
    SUPPRESS,
    ArgumentError,
    ArgumentParser,
    Namespace,
    RawDescriptionHelpFormatter,
)
from pathlib import Path

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.errors import DatetimeFieldOverflow, InsufficientPrivilege, InvalidDatetimeFormat

from storectl import VERSION, arguments, commands, verbose
from storectl.database import describe, is_unavailable
from storectl.errors import CommandError, Exit
from storectl.output import printable, progress

log = logging.getLogger(__name__)

EPILOG = """exit status:
  0  success
  1  the request failed or was refused
  2  invalid arguments
  3  could not connect, or the cluster is unavailable
  4  the cluster is available but has problems, or some members were skipped
  5  a destructive step was not confirmed"""
GRANT_HINT = 'Use another role, or have a superuser give this one access with "storectl grant".'


def add_global_options(parser: ArgumentParser) -> None:
    version = f"storectl {VERSION}"
    parser.add_argument("--version", action="version", version=version)
    # Abbreviations that --verbose would make ambiguous.
    parser.add_argument("--v", "--ve", "--ver", action="version", version=version, help=SUPPRESS)
    arguments.add_common(parser)


def find_command(words: list[str]) -> str:
    """Return the word after the global options, or "" if --help or a mistake precedes it."""
    parser = ArgumentParser("storectl", add_help=False, exit_on_error=False)
    add_global_options(parser)
    parser.add_argument("rest", nargs=REMAINDER)
    try:
        options, unknown = parser.parse_known_args(words)
    except ArgumentError:
        return ""
    return "" if unknown else "".join(options.rest[:1])


def build_parser(command: str) -> ArgumentParser:
    parser = ArgumentParser(
        "storectl", description=__doc__, epilog=EPILOG, formatter_class=RawDescriptionHelpFormatter
    )
    add_global_options(parser)
    subparsers = parser.add_subparsers(title="commands", metavar="COMMAND", required=True)
    names = [module.name for module in pkgutil.iter_modules(commands.__path__)]
    # Imports dominate the run time of most commands, so skip those of the others.
    for name in [command] if command in names else names:
        module = importlib.import_module(f"{commands.__name__}.{name}")
        text = module.__doc__ or name
        module.configure(
            subparsers.add_parser(
                name,
                help=text.splitlines()[0],
                description=text,
                formatter_class=RawDescriptionHelpFormatter,
            )
        )
    return parser


def fail(options: Namespace, message: str, hint: str | None, code: Exit) -> Exit:
    log.debug("the command failed", exc_info=True)
    if options.json:
        progress(json.dumps({"error": message, "hint": hint}))
    else:
        progress(f"storectl: error: {message}")
        if hint:
            progress(f"storectl: hint: {hint}")
    # "diff" gives status 1 another meaning.
    return getattr(options, "failure", code) if code is Exit.FAILED else code


def check_dsn(dsn: str) -> None:
    """libpq quotes the part that it cannot parse, which may be the password."""
    try:
        conninfo_to_dict(dsn)
    except psycopg.ProgrammingError:
        if "password" not in dsn and "@" not in dsn:
            raise
        hint = "Quote a password with spaces. In a URI, percent-encode its special characters."
        raise CommandError("--dsn is not a valid connection string", hint) from None


def main() -> int:
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8", errors="backslashreplace", line_buffering=True)
    certs = os.environ.get("STORECTL_CERTS")
    options = Namespace(json=False, verbose=False, dsn="", certs=Path(certs) if certs else None)
    parser = build_parser(find_command(sys.argv[1:]))
    _, rest = parser.parse_known_args(namespace=options)
    # As in kubectl, options may stand between the words of a command: "get pod -n shop web".
    if hasattr(options, "words") and not any(word.startswith("-") for word in rest):
        options.words += rest
    elif rest:
        parser.error(printable(f"unrecognized arguments: {' '.join(rest)}"))
    if options.verbose:
        verbose.enable()
    try:
        check_dsn(options.dsn)
        return int(options.run(options))
    except CommandError as error:
        return fail(options, str(error), error.hint, error.code)
    except psycopg.Error as error:
        code = Exit.UNAVAILABLE if is_unavailable(error) else Exit.FAILED
        if isinstance(error, InvalidDatetimeFormat | DatetimeFieldOverflow):
            code = Exit.USAGE  # the server reads the times of the command line
        fallback = GRANT_HINT if isinstance(error, InsufficientPrivilege) else None
        if code is Exit.UNAVAILABLE and error.sqlstate is None:
            fallback = getattr(options, "connection_hint", None)
        return fail(options, describe(error), error.diag.message_hint or fallback, code)
    except BrokenPipeError:
        # Python flushes standard output once more at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return Exit.BROKEN_PIPE
    except (OSError, UnicodeError) as error:
        return fail(options, describe(error), None, Exit.FAILED)
    except KeyboardInterrupt:
        log.debug("the command was interrupted", exc_info=True)
        return Exit.INTERRUPTED
