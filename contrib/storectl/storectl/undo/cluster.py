"""The API server through which objects are restored, and its relation to an origin."""

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from storectl.database import Session
from storectl.errors import CommandError
from storectl.kube import managed_fields
from storectl.kube.client import ApiError, Client, Object
from storectl.kube.discovery import Resource, served
from storectl.kube.objects import dig, entries
from storectl.kube.transport import CONNECTIONS
from storectl.output import printable, warn
from storectl.undo import manifests
from storectl.undo.ownership import Writer

T = TypeVar("T")
R = TypeVar("R")

# A role and a kubeconfig may both be limited to one namespace.
LANDMARKS = """
    SELECT api_group, kind_version, kind, namespace, name, uid::text FROM store.keys
    WHERE origin = %s AND uid IS NOT NULL AND (api_group, kind) IN
        (('', 'Namespace'), ('', 'ConfigMap'), ('', 'Service'), ('apps', 'Deployment'))
        AND coalesce(namespace, name) IN ('kube-system', 'default', %s)
    ORDER BY (kind, name) = ('Namespace', 'kube-system') DESC,
        coalesce(namespace, name) = %s DESC, create_revision LIMIT 10
"""


def in_parallel(function: Callable[[T], R], items: Iterable[T]) -> list[R]:
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        return list(pool.map(function, items))


def is_terminating(value: Object | None) -> bool:
    return bool(dig(value, "metadata", "deletionTimestamp"))


def check_not_terminating(value: Object) -> None:
    if is_terminating(value):
        finalizers = dig(value, "metadata", "finalizers") or dig(value, "spec", "finalizers") or []
        reason = f", and waits for {', '.join(map(str, finalizers))}" if finalizers else ""
        message = f"{value['kind']}/{value['metadata']['name']} is terminating{reason}"
        raise CommandError(message, "A deletion cannot be stopped. Undelete it when it is gone.")


class Cluster:
    def __init__(self, kubeconfig: str, context: str | None) -> None:
        self.client = Client(kubeconfig, context)
        self.writer = Writer(self.client)
        self.landmark: tuple[tuple[str, str, str | None, str], str] | None = None  # and its uid
        self.lists: dict[tuple[str, str], list[Object]] = {}  # by kind and namespace
        self.forget()

    def forget(self) -> None:
        """Discover the kinds again, as after a new CRD."""
        self.kinds: dict[str, list[Resource]] = {}
        groups = self.client.call("GET", "/apis").get("groups") or ()
        self.versions = {"": ["v1"]} | {
            group["name"]: [version["version"] for version in group["versions"]] for group in groups
        }

    def resource(self, group: str, version: str, kind: str) -> Resource | None:
        """Prefer the given version, and then the API server's order of priority."""
        for candidate in sorted(self.versions.get(group, []), key=lambda v: v != version):
            api_version = f"{group}/{candidate}".lstrip("/")
            if api_version not in self.kinds:
                self.kinds[api_version] = served(self.client, api_version)
            for resource in self.kinds[api_version]:
                if resource.kind == kind:
                    return resource
        return None

    def get(self, api_version: str, kind: str, namespace: str | None, name: str) -> Object | None:
        group, _, version = api_version.rpartition("/")
        resource = self.resource(group, version, kind)
        if resource is None:
            return None
        return self.client.get(resource.path(namespace if resource.namespaced else None, name))

    def listed(self, group: str, kind: str, namespace: str | None) -> list[Object]:
        """Return a namespace's objects as they were at the first call, or none if forbidden."""
        resource = self.resource(group, "", kind)
        if not (resource and namespace):
            return []
        if (kind, namespace) not in self.lists:
            try:
                found = self.client.get(resource.path(namespace))
            except ApiError as error:
                if error.status != 403:
                    raise
                found = None
            self.lists[kind, namespace] = entries(found, "items")
        return self.lists[kind, namespace]

    def autoscaler_of(self, live: Object) -> str | None:
        """Name what sets an object's replicas.  No autoscaler acts on 0 replicas."""
        if not dig(live, "spec", "replicas"):
            return None
        target = live.get("kind"), dig(live, "metadata", "name")
        namespace = dig(live, "metadata", "namespace")
        for each in self.listed("autoscaling", "HorizontalPodAutoscaler", namespace):
            if tuple(dig(each, "spec", "scaleTargetRef", n) for n in ("kind", "name")) == target:
                return f"HorizontalPodAutoscaler/{dig(each, 'metadata', 'name')}"
        manager = managed_fields.scaler_of(live)
        return manager if manager and not managed_fields.is_interactive(manager) else None

    def write(self, method: str, path: str, manifest: Object, *, dry_run: bool) -> Object:
        """A Service gets its former addresses and node ports unless they are taken."""
        query = self.writer.query | ({"dryRun": "All"} if dry_run else {})
        while True:
            try:
                return self.client.call(method, path, query, manifest)
            except ApiError as error:
                is_service = manifests.type_of(manifest) == ("", "Service")
                causes = entries(error.details, "causes") if is_service else []
                fields = [str(cause.get("field")) for cause in causes]
                if not (fields := [f for f in fields if manifests.release(manifest, f)]):
                    raise
                warn(f"{error}; the API server chooses a new value for {', '.join(fields)}")

    def has_origin(self, session: Session, origin: str, namespace: str) -> bool:
        """Tell whether the API server has a uid that the origin has."""
        for row in session.rows(LANDMARKS, origin, namespace, namespace):
            api_version = f"{row['api_group']}/{row['kind_version']}".lstrip("/")
            name = (api_version, row["kind"], row["namespace"], row["name"])
            try:
                live = self.get(*name)
            except ApiError as error:
                if error.status != 403:
                    raise
                continue
            if dig(live, "metadata", "uid") == row["uid"]:
                self.landmark = name, row["uid"]
                return True
        return False

    def check_unchanged(self) -> None:
        """While the user read the plan, the kubeconfig or a tunnel may have been redirected."""
        if (
            self.landmark
            and dig(self.get(*self.landmark[0]), "metadata", "uid") != self.landmark[1]
        ):
            raise CommandError(
                f"{self.client.server} may no longer be the same cluster; nothing was written",
                "Check --kubeconfig and --context, and repeat the command.",
            )

    def choose_origins(self, session: Session, origins: list[str], namespace: str) -> list[str]:
        """Keep the origins that are this cluster, so that no other one gets their objects."""
        own = [origin for origin in origins if self.has_origin(session, origin, namespace)]
        if origins and not own:
            names = printable(", ".join(origins))
            raise CommandError(
                f"could not confirm that {self.client.server} is the cluster of origin {names}",
                "Check --kubeconfig and --context. Both sides must be able to read one object,"
                " such as the Namespace kube-system. To write there anyway, add --other-cluster.",
            )
        return own
