"""Ranges, revisions and records of etcd keys, for modules that do not load protobuf."""

# As the range_end of a request, this selects all keys from the first on.
NO_END = b"\0"
# The prefix of the keys in which mirrors keep their state.
MIRROR_RECORDS = b"store/mirror:"
MAX_KEY_BYTES = 2048
# Revisions that are skipped when keys move, because their source may have gone on.
HEADROOM = 10**9

Record = tuple[bytes, bytes, bytes]  # a section of store.cluster_data, a name and a value


def prefix_end(prefix: bytes) -> bytes:
    """Return the range_end that selects all keys with a prefix."""
    end = prefix.rstrip(b"\xff")
    return end[:-1] + bytes([end[-1] + 1]) if end else NO_END
