"""Ranges of etcd keys."""

# As the range_end of a request, this selects all keys from the first on.
NO_END = b"\0"


def prefix_end(prefix: bytes) -> bytes:
    """Return the range_end that selects all keys with a prefix."""
    end = prefix.rstrip(b"\xff")
    return end[:-1] + bytes([end[-1] + 1]) if end else NO_END
