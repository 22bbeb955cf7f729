"""Gives a restored PersistentVolumeClaim the volume that it had."""

from storectl.kube.client import ApiError, Object
from storectl.kube.objects import dig
from storectl.undo.cluster import Cluster, is_terminating
from storectl.undo.ownership import MERGE
from storectl.undo.states import State


class Binding:
    """A released volume still names its claim by the old uid, and so binds to no new one."""

    def __init__(self, cluster: Cluster, claim: State) -> None:
        self.cluster = cluster
        self.claim = claim
        self.name: str = dig(claim.object, "spec", "volumeName")
        self.is_hidden = False
        self.volume: Object | None = None
        self.read()

    def read(self) -> None:
        try:
            self.volume = self.cluster.get("v1", "PersistentVolume", None, self.name)
        except ApiError as error:
            if error.status != 403:
                raise
            self.is_hidden = True

    def obstacle(self) -> str | None:
        """Tell why the volume and its data are lost to the claim."""
        if self.volume is None:
            return "no longer exists"
        claim, holder = self.claim, dig(self.volume, "spec", "claimRef") or {}
        is_named = (holder.get("namespace"), holder.get("name")) == (claim.namespace, claim.name)
        if not is_named or holder.get("uid") not in (None, "", claim.uid):
            # Without a claimRef, a volume was recycled or handed back by an administrator.
            return "belongs to another claim" if holder else "was made available to all claims"
        is_retained = dig(self.volume, "spec", "persistentVolumeReclaimPolicy") == "Retain"
        if is_terminating(self.volume) or (holder.get("uid") and not is_retained):
            return "is being deleted"
        return None

    def reserve(self) -> str | None:
        """Keep the volume for the claim's name, and return an obstacle that has arisen."""
        while True:
            self.read()
            if self.obstacle() or not dig(self.volume, "spec", "claimRef", "uid"):
                return self.obstacle()
            patch = {
                "metadata": {"resourceVersion": dig(self.volume, "metadata", "resourceVersion")},
                "spec": {"claimRef": {"uid": None, "resourceVersion": None}},
            }
            resource = self.cluster.resource("", "v1", "PersistentVolume")
            assert resource is not None
            path = resource.path(None, self.name)
            try:
                query = self.cluster.writer.query
                self.cluster.client.call("PATCH", path, query, patch, content_type=MERGE)
                return None
            except ApiError as error:
                if error.status != 409:
                    raise
