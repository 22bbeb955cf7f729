"""Names and scopes of kinds, which kubectl gets from an API server's discovery."""

from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from storectl.database import Session
from storectl.errors import CommandError

DEFINITION = ("apiextensions.k8s.io", "CustomResourceDefinition")

# The stored kinds of Kubernetes 1.34 by group.  "*" marks cluster scope; short names follow ":".
BUILTIN = {
    "": """ConfigMap:cm Endpoints:ep Event:ev LimitRange:limits *Namespace:ns *Node:no
        *PersistentVolume:pv PersistentVolumeClaim:pvc Pod:po PodTemplate
        ReplicationController:rc ResourceQuota:quota Secret Service:svc ServiceAccount:sa""",
    "admissionregistration.k8s.io": """*MutatingAdmissionPolicy *MutatingAdmissionPolicyBinding
        *MutatingWebhookConfiguration *ValidatingAdmissionPolicy
        *ValidatingAdmissionPolicyBinding *ValidatingWebhookConfiguration""",
    "apiextensions.k8s.io": "*CustomResourceDefinition:crd:crds",
    "apiregistration.k8s.io": "*APIService",
    "apps": "ControllerRevision DaemonSet:ds Deployment:deploy ReplicaSet:rs StatefulSet:sts",
    "autoscaling": "HorizontalPodAutoscaler:hpa",
    "batch": "CronJob:cj Job",
    "certificates.k8s.io": """*CertificateSigningRequest:csr *ClusterTrustBundle
        PodCertificateRequest""",
    "coordination.k8s.io": "Lease LeaseCandidate",
    "discovery.k8s.io": "EndpointSlice",
    "events.k8s.io": "Event:ev",
    "flowcontrol.apiserver.k8s.io": "*FlowSchema *PriorityLevelConfiguration",
    "internal.apiserver.k8s.io": "*StorageVersion",
    "networking.k8s.io": """Ingress:ing *IngressClass *IPAddress:ip NetworkPolicy:netpol
        *ServiceCIDR""",
    "node.k8s.io": "*RuntimeClass",
    "policy": "PodDisruptionBudget:pdb",
    "rbac.authorization.k8s.io": "*ClusterRole *ClusterRoleBinding Role RoleBinding",
    "resource.k8s.io": """*DeviceClass *DeviceTaintRule ResourceClaim ResourceClaimTemplate
        *ResourceSlice""",
    "scheduling.k8s.io": "*PriorityClass:pc",
    "storage.k8s.io": """*CSIDriver *CSINode CSIStorageCapacity *StorageClass:sc
        *VolumeAttachment *VolumeAttributesClass:vac""",
    "storagemigration.k8s.io": "*StorageVersionMigration",
}


@dataclass
class Kind:
    group: str
    name: str
    namespaced: bool
    aliases: list[str]
    versions: list[str] = field(default_factory=list)
    columns: list[dict[str, Any]] = field(default_factory=list)  # additionalPrinterColumns
    builtin: bool = False
    inferred: bool = False  # from stored objects, for lack of a definition

    @property
    def label(self) -> str:
        """The type as kubectl prints it, such as deployment.apps."""
        return f"{self.name.lower()}.{self.group}".rstrip(".")

    def is_called(self, text: str) -> bool:
        """Match NAME, NAME.GROUP or NAME.VERSION.GROUP; the group may be abbreviated."""
        name, _, rest = text.lower().partition(".")
        groups = [self.group, *(f"{version}.{self.group}" for version in self.versions)]
        return name in (self.name.lower(), *self.aliases) and (
            not rest or any(f"{group}.".startswith(f"{rest}.") for group in groups)
        )


def plural(kind: str) -> str:
    name = kind.lower()
    if name.endswith(("s", "x", "ch", "sh")):
        return name + "es"
    return name[:-1] + "ies" if name[-1] == "y" and name[-2:-1] not in "aeiou" else name + "s"


def builtin_kind(group: str, entry: str) -> Kind:
    name, *aliases = entry.lstrip("*").split(":")
    versions = ["v2", "v1"] if group == "autoscaling" else ["v1"]
    return Kind(group, name, entry[0] != "*", [plural(name), *aliases], versions, builtin=True)


def defined_kind(spec: Any) -> Kind | None:
    """Read the spec of a CRD, which may be malformed if it was never registered."""
    try:
        names = spec["names"]
        versions = sorted(spec["versions"], key=lambda version: not version.get("storage"))
        return Kind(
            str(spec["group"]),
            str(names["kind"]),
            spec.get("scope") != "Cluster",
            [names.get("plural"), names.get("singular"), *(names.get("shortNames") or [])],
            [str(version["name"]) for version in versions],
            [dict(column) for column in versions[0].get("additionalPrinterColumns") or []],
        )
    except (AttributeError, LookupError, TypeError, ValueError):
        return None


class Catalog:
    """Knows the built-in kinds, then those of readable CRDs, then those of readable objects."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self.builtin = [builtin_kind(g, entry) for g in BUILTIN for entry in BUILTIN[g].split()]
        self.known: dict[tuple[str, str], Kind | None] = {
            (kind.group, kind.name): kind for kind in self.builtin
        }
        self.revision = session.begin_reading()
        both_origins = session.value("SELECT has_table_privilege('store.objects', 'SELECT')")
        self.table = "store.objects" if both_origins else "store.resources"

    @cached_property
    def defined(self) -> list[Kind]:
        # The schemas are large, and not needed.
        rows = self.session.rows(
            "SELECT object -> 'spec' || jsonb_build_object('versions', ARRAY("
            " SELECT v - 'schema' FROM jsonb_path_query(object,"
            """ '$.spec.versions[*] ? (@.type() == "object")') v)) AS spec"""
            f" FROM {self.table} WHERE api_group = %s AND kind = %s",
            *DEFINITION,
        )
        return [kind for row in rows if (kind := defined_kind(row["spec"]))]

    @cached_property
    def stored(self) -> list[Kind]:
        rows = self.session.rows(
            'SELECT api_group AS "group", kind AS name, array_agg(DISTINCT version) AS versions,'
            f" count(namespace) > 0 AS namespaced FROM {self.table} GROUP BY 1, 2"
        )
        return [Kind(**row, aliases=[plural(row["name"])], inferred=True) for row in rows]

    def add(self, kind: Kind) -> None:
        self.known[kind.group, kind.name] = kind

    def find(self, group: str, name: str) -> Kind | None:
        def among(kinds: list[Kind]) -> Kind | None:
            return next((k for k in kinds if (k.group, k.name) == (group, name)), None)

        if (group, name) not in self.known:
            self.known[group, name] = among(self.defined) or among(self.stored)
        return self.known[group, name]

    def resolve(self, text: str) -> Kind:
        """Find the kind that a user names on the command line."""

        def among(kinds: list[Kind]) -> list[Kind]:
            return [kind for kind in kinds if kind.is_called(text)]

        found = among(self.builtin)[:1] or among(self.defined) or among(self.stored)
        labels = sorted({kind.label for kind in found})
        if not found:
            raise CommandError(f'the store has no resource type "{text}" that this role can read')
        if len(labels) > 1:
            hint = f"Use {' or '.join(labels)}."
            raise CommandError(f'resource type "{text}" is ambiguous', hint)
        return found[0]

    def api_versions(self, kind: Kind) -> list[str]:
        """The store does not convert between versions, so each has its own objects."""
        rows = self.session.rows(
            f"SELECT DISTINCT version FROM {self.table} WHERE api_group = %s AND kind = %s",
            kind.group,
            kind.name,
        )
        versions = dict.fromkeys([*kind.versions, *sorted(row["version"] for row in rows)])
        return [f"{kind.group}/{version}".lstrip("/") for version in versions]
