"""The options that undo, undelete and revert share, and the origin and cluster that they select."""

import re
from argparse import ArgumentParser, ArgumentTypeError
from contextlib import suppress
from dataclasses import dataclass

from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.history.subject import Target
from storectl.kube import credentials
from storectl.kube.client import ApiError, Object
from storectl.kube.objects import dig
from storectl.manifest.printer import print_yaml, sort_keys
from storectl.output import printable, warn
from storectl.undo.cluster import Cluster
from storectl.undo.selection import IS_TARGET, identity, mirrored_kinds
from storectl.undo.states import can_read

NEWEST_KUBERNETES = 38  # the last minor version whose fields store.decode() knows


def seconds(text: str) -> float:
    if not 0 <= float(text) <= 3600:
        raise ArgumentTypeError("must be from 0 to 3600")
    return float(text)


def add_arguments(parser: ArgumentParser) -> None:
    credentials.add_arguments(parser, "write through this API server")
    add = parser.add_argument
    text = "write there even if it is not the cluster that the history is from"
    add("--other-cluster", action="store_true", help=text)
    add("--dry-run", action="store_true", help="only show the plan, as validated by the server")
    text = "how long what was written must stay (default: %(default)s)"
    add("--wait", type=seconds, default=10, metavar="SECONDS", help=text)


def add_output(parser: ArgumentParser) -> None:
    parser.add_argument("-o", "--output", choices=("yaml",), help="only print manifests")


def conclude(problems: list[str], hints: list[str], code: Exit = Exit.DEGRADED) -> Exit:
    if problems:
        more = [f"and {len(problems) - 20} more"] if len(problems) > 20 else []
        raise CommandError("\n".join(problems[:20] + more), "\n".join(hints) or None, code)
    return Exit.OK


@dataclass(kw_only=True)
class ClusterOptions:
    kubeconfig: str | None
    context: str | None
    other_cluster: bool
    origin: str | None


def open_cluster(options: ClusterOptions) -> Cluster | None:
    if options.kubeconfig == "":
        raise CommandError("--kubeconfig must not be empty", code=Exit.USAGE)
    if options.kubeconfig is None and (options.context or options.other_cluster):
        raise CommandError("--context and --other-cluster require --kubeconfig", code=Exit.USAGE)
    if options.kubeconfig and options.origin == "sql":
        raise CommandError('origin "sql" has no API server', "Omit --kubeconfig.", Exit.USAGE)
    return Cluster(options.kubeconfig, options.context) if options.kubeconfig else None


def choose_namespace(given: str | None, cluster: Cluster | None) -> str:
    if given is not None:
        return given
    return cluster.client.endpoint.namespace if cluster else "default"


def live_origins(session: Session, target: Target, wanted: str | None) -> list[str]:
    table = "store.objects"
    if not can_read(session, table):
        table = "(SELECT *, 'sql' AS origin FROM store.resources)"
    query = f"SELECT DISTINCT origin FROM {table} AS o WHERE {IS_TARGET} ORDER BY 1"
    origins = [row["origin"] for row in session.named_rows(query, identity(target))]
    return [origin for origin in origins if wanted in (None, origin)]


def choose_origin(
    session: Session,
    cluster: Cluster | None,
    target: Target,
    origins: list[str],
    other_cluster: bool,
) -> str | None:
    if cluster and origins == ["sql"]:
        raise CommandError(f"{target} was written through SQL", "Omit --kubeconfig.")
    if cluster:
        origins = [origin for origin in origins if origin != "sql"]
        if not other_cluster:
            origins = cluster.choose_origins(session, origins, target.namespace or target.name)
    if len(origins) > 1:
        names = printable(", ".join(origins))
        raise CommandError(f"found {target} in several origins: {names}", "Use --origin.")
    if cluster and origins:
        warn_of_newer_fields(session, cluster, origins[0])
    return next(iter(origins), None)


def warn_of_newer_fields(session: Session, cluster: Cluster, origin: str) -> None:
    """An API server stores protobuf, whose unknown fields have no name.  A mirror stores JSON."""
    minor = None
    with suppress(ApiError):  # a proxy may forbid this
        minor = re.match(r"\d+", str(dig(cluster.client.get("/version"), "minor")))
    if minor and int(minor[0]) > NEWEST_KUBERNETES and not mirrored_kinds(session).get(origin):
        warn(
            f"the store knows the fields of Kubernetes 1.{NEWEST_KUBERNETES}, but the cluster runs"
            f" 1.{minor[0]}; newer fields of built-in kinds are not restored"
        )


def print_manifests(objects: list[Object]) -> None:
    if any(value.get("kind") == "Secret" for value in objects):
        warn("the output has the values of Secrets; do not commit it as it is")
    print_yaml(map(sort_keys, objects), explicit_start=True)
