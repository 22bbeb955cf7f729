"""Finds out where a user may list objects."""

from storectl.errors import CommandError
from storectl.kube.client import ApiError, Client
from storectl.kube.discovery import Resource, discover
from storectl.kube.objects import dig, entries
from storectl.mirror.api_kinds import OPTIONAL
from storectl.output import warn
from storectl.undo.cluster import in_parallel

REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
# Each kind takes a connection in each namespace.
MAX_NAMESPACES = 10
MAX_CANDIDATES = 500
PROBES = ("configmaps", "deployments.apps", "pods", "secrets")


def recordable(client: Client) -> list[Resource]:
    served = discover(client).preferred()
    return [r for r in served if r.verbs >= {"list", "watch"} and r.name not in OPTIONAL]


def may_follow(client: Client, resource: Resource, namespace: str = "") -> bool:
    attributes = {"group": resource.group, "resource": resource.plural, "namespace": namespace}
    reviews = (
        {"spec": {"resourceAttributes": attributes | {"verb": v}}} for v in ("list", "watch")
    )
    return all(dig(client.call("POST", REVIEWS, None, r), "status", "allowed") for r in reviews)


def listed_namespaces(client: Client) -> list[str]:
    try:
        found = client.call("GET", "/api/v1/namespaces", {"limit": MAX_CANDIDATES})
    except ApiError as error:
        if error.status != 403:
            raise
        return []
    return [str(dig(each, "metadata", "name")) for each in entries(found, "items")]


def choose_scope(client: Client, own_namespace: str) -> tuple[list[str], list[str]]:
    """Return the kinds that the user may list in all namespaces, and where to list the others."""
    kinds = [resource for resource in recordable(client) if resource.namespaced]
    answers = in_parallel(lambda resource: may_follow(client, resource), kinds)
    wide = [resource.name for resource, is_wide in zip(kinds, answers, strict=True) if is_wide]
    others = [resource for resource in kinds if resource.name not in wide]

    def is_open(namespace: str) -> bool:
        probes = (r for r in others if r.name in PROBES or namespace == own_namespace)
        return any(may_follow(client, resource, namespace) for resource in probes)

    candidates = list(dict.fromkeys([own_namespace, *listed_namespaces(client)])) if others else []
    found = [
        name for name, ok in zip(candidates, in_parallel(is_open, candidates), strict=True) if ok
    ]
    if not (wide or found):
        raise CommandError(
            f'this user may list no objects, in namespace "{own_namespace}" or in all namespaces',
            "Use --namespaces with those that the user can read.",
        )
    if len(found) > MAX_NAMESPACES:
        warn(
            f"using {MAX_NAMESPACES} of {len(found)} readable namespaces; choose with --namespaces"
        )
    return (wide, found[:MAX_NAMESPACES]) if found else ([], [])
