"""The kinds that an API server serves."""

from dataclasses import dataclass, field
from urllib.parse import quote

from storectl.kube.client import ApiError, Client


@dataclass(frozen=True)
class Resource:
    group: str
    version: str
    kind: str
    plural: str
    namespaced: bool
    verbs: frozenset[str]
    namespace: str = ""  # if set, this stands only for the objects in that namespace

    def __str__(self) -> str:
        return f"{self.name} in namespace {self.namespace}" if self.namespace else self.name

    @property
    def name(self) -> str:
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def path(self, namespace: str | None = None, name: str | None = None) -> str:
        namespace = namespace or self.namespace
        parts = ["apis", self.group] if self.group else ["api"]
        parts += [self.version, *(["namespaces", namespace] if namespace else []), self.plural]
        return "".join(f"/{quote(part, safe='')}" for part in [*parts, name] if part)


@dataclass
class Discovery:
    """Each kind's preferred version comes first."""

    resources: list[Resource] = field(default_factory=list)
    failures: dict[str, str] = field(default_factory=dict)  # reasons, by API version

    def preferred(self) -> list[Resource]:
        return list({(r.group, r.plural): r for r in reversed(self.resources)}.values())[::-1]


def served(client: Client, api_version: str) -> list[Resource]:
    """List the kinds of one API version, without subresources."""
    group, _, version = api_version.rpartition("/")
    root = f"/apis/{quote(group, safe='')}" if group else "/api"
    listing = client.get(f"{root}/{quote(version, safe='')}") or {}
    return [
        Resource(group, version, r["kind"], r["name"], r["namespaced"], frozenset(r["verbs"] or ()))
        for r in listing.get("resources") or ()
        if "/" not in r["name"]
    ]


def discover(client: Client) -> Discovery:
    """An aggregated API can be broken while the rest of the server works."""
    result = Discovery(served(client, "v1"))
    for group in client.call("GET", "/apis").get("groups") or ():
        versions = [group.get("preferredVersion"), *group["versions"]]
        for api_version in dict.fromkeys(v["groupVersion"] for v in versions if v):
            try:
                result.resources += served(client, api_version)
            except ApiError as error:
                result.failures[api_version] = str(error)
    return result
