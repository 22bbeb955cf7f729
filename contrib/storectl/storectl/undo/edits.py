"""Changes or deletes a live object, unless it has changed since the plan was made."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

from storectl.errors import CommandError
from storectl.kube import gitops, managed_fields
from storectl.kube.client import ApiError
from storectl.kube.objects import Object, dig, entries
from storectl.output import printable, warn
from storectl.undo import inversion, manifests
from storectl.undo.cluster import Cluster, check_not_terminating, is_terminating
from storectl.undo.ownership import ATTEMPTS
from storectl.undo.states import listing


class Changed(Exception):
    """The object was written after it was read."""


class Place(Protocol):
    def read(self) -> Object | None: ...

    def write(self, live: Object, *, dry_run: bool) -> Object: ...


class ApiObject:
    """An object that is to lose the change from "before" to "after".

    Without "after", it loses all changes since "before".  Without "before", it is deleted.
    """

    def __init__(
        self,
        cluster: Cluster,
        before: Object | None,
        after: Object | None = None,
        *,
        overwrites: bool = False,
    ) -> None:
        self.cluster, self.before, self.after, self.overwrites = cluster, before, after, overwrites
        state = before or after
        assert state is not None
        group, kind = manifests.type_of(state)
        version = state["apiVersion"].rpartition("/")[2]
        resource = cluster.resource(group, version, kind)
        if resource is None:
            raise CommandError(f"{cluster.client.server} does not serve {kind}")
        if before and resource.version != version:
            warn(f"the state has the dropped version {version}; trying {resource.version}")
            self.before = before | {"apiVersion": resource.api_version}
        self.path = resource.path(dig(state, "metadata", "namespace"), state["metadata"]["name"])

    def read(self) -> Object | None:
        return self.cluster.client.get(self.path)

    def wanted(self, before: Object, live: Object) -> Object:
        is_autoscaled = bool(self.cluster.autoscaler_of(live))
        if self.after:
            choices = {"overwrites": self.overwrites, "is_autoscaled": is_autoscaled}
            return inversion.invert(before, self.after, live, **choices)[0]
        manifest = manifests.reverted(before, live)
        if is_autoscaled:
            inversion.keep_replicas(manifest, live)
        for path in inversion.protecting_fields(manifest, live):
            manifests.assign(manifest, path, dig(live, *path))
        return manifest

    def edit(self, before: Object, live: Object, *, dry_run: bool) -> Object:
        manifest, written = self.wanted(before, live), live
        if not manifests.is_equal(*(inversion.editable(each, live) for each in (manifest, live))):
            manifest["metadata"]["managedFields"] = self.cluster.writer.marked(live)
            written = self.cluster.write("PUT", self.path, manifest, dry_run=dry_run)
        if not dry_run:
            self.cluster.writer.hand_back(self.path, before, self.after or live, written)
        return written

    def delete(self, live: Object, *, dry_run: bool) -> Object:
        writer = self.cluster.writer
        if not dry_run:
            try:
                live = writer.set_metadata(self.path, live, managedFields=writer.marked(live))
            except ApiError as error:
                if error.status != 403:  # the mark only helps the timeline
                    raise
        options = {
            "preconditions": {name: live["metadata"][name] for name in ("uid", "resourceVersion")},
            "propagationPolicy": "Background",
            "dryRun": ["All"] * dry_run,
        }
        self.cluster.client.call("DELETE", self.path, None, options)
        return live

    def write(self, live: Object, *, dry_run: bool) -> Object:
        try:
            if self.before:
                return self.edit(self.before, live, dry_run=dry_run)
            return self.delete(live, dry_run=dry_run)
        except ApiError as error:
            if error.status == 409:
                raise Changed from None
            raise


def has_changed(seen: Object, live: Object) -> bool:
    """Controllers keep writing the status and the replicas, which is no conflict."""
    earlier = manifests.content(seen)
    if managed_fields.scaler_of(live) is not None:
        inversion.keep_replicas(earlier, live)
    is_other = dig(seen, "metadata", "uid") != dig(live, "metadata", "uid")
    return is_other or manifests.differ(earlier, live)


def write(
    place: Place, seen: Object | None, gone: Callable[[], CommandError]
) -> tuple[Object, Object]:
    """Return the object before and after.  Without "seen", this is a dry run."""
    for _ in range(ATTEMPTS):
        live = place.read()
        if live is None:
            raise gone()
        check_not_terminating(live)
        if seen and has_changed(seen, live):
            break
        with suppress(Changed):
            return live, place.write(live, dry_run=seen is None)
    raise CommandError("the object was changed after the plan was made", "Repeat the command.")


def is_kept(before: Any, written: Any, now: Any) -> bool:
    """Tell whether the fields that were changed still have their new values."""
    if isinstance(before, dict) and isinstance(written, dict) and isinstance(now, dict):
        return all(is_kept(before.get(k), written.get(k), now.get(k)) for k in before | written)
    return manifests.is_equal(written, before) or manifests.is_equal(written, now)


def has_stayed(before: Object, written: Object, now: Object | None) -> bool:
    if now is None or is_terminating(now):
        return False
    contents = [manifests.content(each) for each in (before, written, now)]
    if managed_fields.scaler_of(now) is not None:
        inversion.keep_replicas(contents[1], now)
    return is_kept(*contents)


def warn_of_controllers(objects: list[Object], author: str = "") -> None:
    """Name what may repeat a change.  "author" is the field manager that made it, if known."""
    managed: dict[str, list[str]] = {}
    for value in objects:
        name = printable(f"{value.get('kind')}/{dig(value, 'metadata', 'name')}")
        if application := gitops.application_of(value):
            managed.setdefault(printable(application), []).append(name)
    for application, names in managed.items():
        risk = "will" if author in gitops.MANAGERS else "may"
        warn(
            f"{application} manages {listing(names)}, and {risk} redo the change;"
            " revert it in the repository too, or suspend the synchronization first"
        )


def warn_of_autoscaler(cluster: Cluster, name: object, past: Object, live: Object) -> None:
    replicas = dig(live, *inversion.REPLICAS)
    if dig(past, *inversion.REPLICAS) != replicas and (autoscaler := cluster.autoscaler_of(live)):
        warn(f"{name} keeps its {replicas} replicas, which an autoscaler sets ({autoscaler})")


def describe_protection(name: object, paths: list[manifests.Path]) -> str:
    fields = " and ".join(".".join(path) for path in paths)
    return f"{name} keeps its {fields}, because volumes would be deleted otherwise"


def warn_of_owner(name: object, live: Object) -> None:
    for owner in entries(live, "metadata", "ownerReferences"):
        if owner.get("controller"):
            warn(f"its controller {owner.get('kind')}/{owner.get('name')} may change {name} back")
