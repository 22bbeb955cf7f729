"""Separates what a user wrote from what the API server and controllers added to an object."""

from copy import deepcopy
from typing import Any

from storectl.kube.client import Object
from storectl.kube.objects import dig, entries
from storectl.kube.redaction import redacted_annotations
from storectl.undo.rules import TOKEN_TYPE
from storectl.undo.states import PREVIOUS_UID

Path = tuple[str, ...]

# Finalizers are the user's too, except those that the control plane adds again.
USERS_METADATA = ("name", "namespace", "labels", "annotations", "finalizers")
SYSTEM_FINALIZERS = ("foregroundDeletion", "orphan")

ANNOTATIONS: Path = ("metadata", "annotations")
JOB_LABELS = ("controller-uid", "batch.kubernetes.io/controller-uid")


def annotations(*names: str) -> list[Path]:
    return [(*ANNOTATIONS, name) for name in names]


# Fields that describe one incarnation of an object, by group and kind.
ASSIGNED: dict[tuple[str, str], list[Path]] = {
    ("", "PersistentVolume"): [
        ("spec", "claimRef", "uid"),
        ("spec", "claimRef", "resourceVersion"),
    ],
    ("", "PersistentVolumeClaim"): annotations(
        "pv.kubernetes.io/bind-completed",
        "pv.kubernetes.io/bound-by-controller",
        "volume.kubernetes.io/selected-node",
        "volume.kubernetes.io/storage-provisioner",
        "volume.beta.kubernetes.io/storage-provisioner",
    ),
    ("", "Pod"): [("spec", name) for name in ("nodeName", "ephemeralContainers", "priority")],
    ("apps", "DaemonSet"): annotations("deprecated.daemonset.template.generation"),
    ("apps", "Deployment"): annotations("deployment.kubernetes.io/revision"),
}
GENERATED_SELECTOR: list[Path] = [
    ("spec", "selector"),
    *(("metadata", "labels", label) for label in JOB_LABELS),
    *(("spec", "template", "metadata", "labels", label) for label in JOB_LABELS),
]
TOKEN: list[Path] = [("data",), *annotations("kubernetes.io/service-account.uid")]

# Fields that a new object may ask for again, but that a live one cannot change.
ADDRESSES: list[Path] = [("spec", "clusterIP"), ("spec", "clusterIPs")]
ALLOCATED: dict[tuple[str, str], list[Path]] = {
    ("", "PersistentVolume"): [("spec", "claimRef")],
    ("", "PersistentVolumeClaim"): [("spec", "volumeName")],
    ("", "Service"): ADDRESSES,
}


def type_of(value: Object) -> tuple[str, str]:
    return str(value.get("apiVersion", "")).rpartition("/")[0], str(value.get("kind"))


def assign(value: Object, path: Path, field: Any) -> None:
    """None removes the field."""
    if field is None:
        if isinstance(parent := dig(value, *path[:-1]), dict):
            parent.pop(path[-1], None)
        return
    for name in path[:-1]:
        if not isinstance(value.get(name), dict):
            value[name] = {}
        value = value[name]
    value[path[-1]] = deepcopy(field)


def assigned(value: Object) -> list[Path]:
    paths = [*ASSIGNED.get(type_of(value), []), (*ANNOTATIONS, PREVIOUS_UID)]
    if type_of(value) == ("batch", "Job") and not dig(value, "spec", "manualSelector"):
        paths += GENERATED_SELECTOR
    if type_of(value) == ("", "Secret") and value.get("type") == TOKEN_TYPE:
        paths += TOKEN + annotations(*redacted_annotations(value))
    return paths


def fresh(stored: Object) -> Object:
    """Return a manifest that creates an object like the stored one, without owners."""
    manifest = {name: deepcopy(field) for name, field in stored.items() if name != "status"}
    for path in assigned(stored):
        assign(manifest, path, None)
    if isinstance(finalizers := dig(manifest, "metadata", "finalizers"), list):
        finalizers[:] = [name for name in finalizers if name not in SYSTEM_FINALIZERS]
    fields = ((name, dig(manifest, "metadata", name)) for name in USERS_METADATA)
    manifest["metadata"] = {name: field for name, field in fields if field}
    return manifest


def release_addresses(service: Object) -> None:
    if dig(service, "spec", "clusterIP") != "None":
        for path in ADDRESSES:
            assign(service, path, None)


def release(service: Object, field: str) -> bool:
    """Let the API server choose another value for a field that it has refused, if it can."""
    before = deepcopy(service)
    if field.startswith("spec.clusterIP"):
        release_addresses(service)
    elif field == "spec.healthCheckNodePort":
        assign(service, ("spec", "healthCheckNodePort"), None)
    for i, port in enumerate(entries(service, "spec", "ports")):
        if field == f"spec.ports[{i}].nodePort":
            port.pop("nodePort", None)
    return service != before


def portable(stored: Object) -> Object:
    """Return a manifest for a repository, which has no use for one cluster's addresses."""
    manifest = fresh(stored)
    if type_of(manifest) == ("", "Service"):
        release_addresses(manifest)
    assign(manifest, (*ANNOTATIONS, "kubectl.kubernetes.io/last-applied-configuration"), None)
    assign(manifest, ("metadata", "finalizers"), None)
    assign(manifest, ANNOTATIONS, dig(manifest, *ANNOTATIONS) or None)
    return manifest


def reverted(past: Object, live: Object) -> Object:
    """Return the live object with the content, labels and annotations of a past state."""
    result = deepcopy(past) | {"metadata": deepcopy(live["metadata"])}
    for name in "labels", "annotations":
        assign(result, ("metadata", name), dig(past, "metadata", name))
    # Whether a Service is headless is the user's choice.
    is_headless = "None" in (dig(state, "spec", "clusterIP") for state in (past, live))
    allocated = [] if is_headless else ALLOCATED.get(type_of(live), [])
    for path in [("status",), *assigned(live), *allocated]:
        assign(result, path, dig(live, *path))
    return result


def content(value: Object) -> Object:
    """Return the part that reverted() sets."""
    result = fresh(value)
    assign(result, ("metadata", "finalizers"), None)
    return result


def owner_names(value: Object) -> list[tuple[object, object]]:
    return [(e.get("kind"), e.get("name")) for e in entries(value, "metadata", "ownerReferences")]


def is_equal(one: Any, other: Any) -> bool:
    """Compare JSON values.  For Python, True equals 1."""
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(is_equal(one[k], other[k]) for k in one)
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(is_equal, one, other))
    return bool(one == other) and isinstance(one, bool) == isinstance(other, bool)


def differ(one: Object, other: Object) -> bool:
    return not is_equal(content(one), content(other))
