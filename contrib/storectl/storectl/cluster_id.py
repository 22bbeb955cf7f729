"""The lineage that a cluster ID records.  src/protocol/cluster_id.h has the format."""

from uuid import UUID

FOUNDED, RECOVERED = 0x80, 0x81
# Revisions from here on come from a faster clock; see src/membership/revision_clock.h.
HIGH_REVISION = 10**14
SMALL_MARK = b"\x00\x04\x80"


def founding_time(cluster_id: str) -> int:
    """Return Unix seconds, or 0 for an ID of release 0.2 or earlier."""
    data = UUID(cluster_id).bytes
    return int.from_bytes(data[7:8] + data[9:12], "big") if data[6] in (FOUNDED, RECOVERED) else 0


def is_recovered(cluster_id: str) -> bool:
    return UUID(cluster_id).bytes[6] == RECOVERED


def has_high_revisions(cluster_id: str) -> bool:
    """Tell whether a cluster's revisions began at the Unix time in microseconds."""
    data = UUID(cluster_id).bytes
    return data[6] == RECOVERED and data[4:6] + data[8:9] != SMALL_MARK


def is_related(one: str, other: str) -> bool:
    return UUID(one).bytes[12:] == UUID(other).bytes[12:]


def succeeds(later: str, earlier: str) -> bool:
    """Tell whether a cluster was recovered or restored later in the same family."""
    is_later = (founding_time(later), UUID(later)) > (founding_time(earlier), UUID(earlier))
    return is_later and is_recovered(later) and is_related(later, earlier)
