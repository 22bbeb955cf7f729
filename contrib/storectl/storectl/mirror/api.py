"""The options of "storectl mirror --kubeconfig", which follows a cluster through its API server.

api_follower writes to api_target what api_kinds' threads queue: one api_reader for each kind,
which reads api_source and encodes with api_objects.
"""

import re
import signal
import sys
from argparse import ArgumentParser, ArgumentTypeError
from typing import NoReturn

from storectl.errors import CommandError, Exit
from storectl.kube import credentials
from storectl.mirror.options import ApiOptions


def names(text: str) -> list[str]:
    found = [name.strip() for name in text.lower().split(",")]
    if not all(found):
        raise ArgumentTypeError("expected names such as pods,deployments.apps")
    return found


def namespaces(text: str) -> list[str]:
    if not all(re.fullmatch(r"[a-z0-9][-a-z0-9]{0,62}", name) for name in text.split(",")):
        raise ArgumentTypeError("expected names such as shop,pay")
    return text.split(",")


def add_arguments(parser: ArgumentParser) -> None:
    credentials.add_arguments(parser, "mirror a cluster through its API server, into --origin")
    add = parser.add_argument_group("with --kubeconfig").add_argument
    for flag, text in (
        ("--kinds", "only these, such as pods,*.apps (default: all but leases and events)"),
        ("--skip-kinds", "leave these out"),
    ):
        add(flag, metavar="PLURAL[.GROUP],...", type=names, action="extend", default=[], help=text)
    text = "only these, for a user who may not list objects in all namespaces"
    add("--namespaces", metavar="NAME,...", type=namespaces, action="extend", default=[], help=text)
    parser.set_defaults(wide_kinds=[])  # "storectl record" exempts these from --namespaces
    text = "store the values of Helm's release records, unencrypted"
    add("--helm-values", action="store_true", help=text)
    add("--secret-values", action="store_true", help="store those of all Secrets, unencrypted")


def prefix_of(origin: bytes | None) -> bytes:
    # In a key, /services/endpoints would pass for the API server's own path of Endpoints.
    path = (origin or b"").rstrip(b"/")
    if not re.fullmatch(rb"(/[\w.:@-]+)+", path) or len(path) > 200 or path.endswith(b"/services"):
        hint = 'Use up to 200 letters, digits and "/_.:@-", not ending in "/services".'
        raise CommandError("--kubeconfig requires an --origin such as /prod", hint, Exit.USAGE)
    return path + b"/"


def run(options: ApiOptions, prefix: bytes) -> NoReturn:
    # Other commands import this module too, and should not wait for the libraries.
    from storectl.mirror.api_follower import ApiFollower

    # A container's first process ignores signals by default.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(Exit.OK))
    ApiFollower(options, prefix).run()
