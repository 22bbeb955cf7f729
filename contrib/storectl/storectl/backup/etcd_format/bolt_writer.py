"""Writes a bbolt database in one pass over sorted entries, from the leaves upwards."""

from collections.abc import Iterable, Mapping
from typing import BinaryIO

from storectl.backup.etcd_format import bolt
from storectl.backup.etcd_format.bolt import BRANCH_ELEMENT, BUCKET, HEADER, LEAF_ELEMENT, Meta

PAGE_SIZE = 4096
# Longer nodes lose less to padding.  bbolt splits one when it first changes it.
LEAF_BYTES = 8 * PAGE_SIZE
FANOUT = 120
FREELIST_PAGE = 2

Pair = tuple[bytes, bytes]
Child = tuple[bytes, int]  # its first key and its page


class Writer:
    def __init__(self, stream: BinaryIO) -> None:
        self.stream = stream
        self.next_page = 0

    def write_node(self, kind: int, count: int, parts: list[bytes]) -> int:
        page, size = self.next_page, HEADER.size + sum(map(len, parts))
        n_pages = -(-size // PAGE_SIZE)
        header = HEADER.pack(page, kind, count, n_pages - 1)
        self.stream.write(b"".join([header, *parts, bytes(n_pages * PAGE_SIZE - size)]))
        self.next_page += n_pages
        return page

    def write_leaf(self, pairs: list[Pair], flags: int) -> Child:
        elements, distance = [], len(pairs) * LEAF_ELEMENT.size
        for key, value in pairs:
            elements.append(LEAF_ELEMENT.pack(flags, distance, len(key), len(value)))
            distance += len(key) + len(value) - LEAF_ELEMENT.size
        data = [part for pair in pairs for part in pair]
        return pairs[0][0] if pairs else b"", self.write_node(
            bolt.LEAF, len(pairs), elements + data
        )

    def write_branch(self, nodes: list[Child]) -> Child:
        elements, distance = [], len(nodes) * BRANCH_ELEMENT.size
        for key, page in nodes:
            elements.append(BRANCH_ELEMENT.pack(distance, len(key), page))
            distance += len(key) - BRANCH_ELEMENT.size
        keys = [key for key, _ in nodes]
        return keys[0], self.write_node(bolt.BRANCH, len(nodes), elements + keys)

    def write_tree(self, pairs: Iterable[Pair], flags: int = 0) -> int:
        level: list[Child] = []
        leaf: list[Pair] = []
        size, last = HEADER.size, b""
        for key, value in pairs:
            assert key > last
            length, last = LEAF_ELEMENT.size + len(key) + len(value), key
            if leaf and size + length > LEAF_BYTES:
                level.append(self.write_leaf(leaf, flags))
                leaf, size = [], HEADER.size
            leaf.append((key, value))
            size += length
        level.append(self.write_leaf(leaf, flags))
        while (count := len(level)) > 1:
            # Branches get equal shares, because bbolt cannot rebalance one with a single child.
            n = -(-count // FANOUT)
            shares = [level[count * i // n : count * (i + 1) // n] for i in range(n)]
            level = [self.write_branch(share) for share in shares]
        return level[0][1]


def write(stream: BinaryIO, buckets: Mapping[bytes, Iterable[Pair]]) -> None:
    """Fill an empty file.  The entries of each bucket must be sorted."""
    writer = Writer(stream)
    for kind in (bolt.META, bolt.META, bolt.FREELIST):
        writer.write_node(kind, 0, [])
    roots = [(name, BUCKET.pack(writer.write_tree(buckets[name]), 0)) for name in sorted(buckets)]
    root = writer.write_tree(roots, bolt.IS_BUCKET)
    for page in (0, 1):
        fields = (PAGE_SIZE, 0, root, 0, FREELIST_PAGE, writer.next_page, page)
        stream.seek(page * PAGE_SIZE + HEADER.size)
        stream.write(Meta(bolt.MAGIC, bolt.VERSION, *fields).encode())
    stream.seek(writer.next_page * PAGE_SIZE)
