"""Keeps the order of lock holders and election candidates across a cutover.

etcd's locks and elections belong to the key with the lowest create revision.  A mirror copies keys
in the order of their names, and many in one revision, which would give a lock several holders.
"""

from itertools import pairwise

from storectl.etcd.messages import Message, delete, put
from storectl.mirror.target import Target

# Events have leases too, but Kubernetes ignores create revisions.
KUBERNETES_VALUES = (b"k8s\0", b"k8s:enc:")


class LockOrder:
    def __init__(self, target: Target) -> None:
        self.target = target
        self.keys: dict[bytes, tuple[int, bytes]] = {}  # the source's create revision and value

    def note(self, key: bytes, kv: Message) -> None:
        """Take a key of the source, under its name in the store."""
        if kv.lease and not kv.value.startswith(KUBERNETES_VALUES):
            self.keys[key] = kv.create_revision, kv.value

    def misplaced(self) -> list[bytes]:
        """Return the keys to create again, in order: all from the first that is out of place."""
        if len(self.keys) < 2:
            return []
        query = "SELECT key, create_revision FROM store.keys WHERE key = ANY (%s)"
        rows = self.target.session.rows(query, list(self.keys))
        ours = {bytes(row["key"]): row["create_revision"] for row in rows}
        order = sorted(ours, key=lambda key: (self.keys[key][0], ours[key]))
        for index, (earlier, later) in enumerate(pairwise(order), 1):
            if ours[earlier] >= ours[later]:
                return order[index:]
        return []

    def restore(self, live: set[bytes]) -> None:
        """Queue the writes that put the live keys in order.  An interruption can lose keys."""
        self.keys = {key: entry for key, entry in self.keys.items() if key in live}
        misplaced = self.misplaced()
        for key in misplaced:
            self.target.add([delete(key)])
        for key in misplaced:
            self.target.end_transaction()
            self.target.add([put(key, value=self.keys[key][1])])
        if misplaced:
            self.target.commit()
