"""Reads the buckets of a bbolt database in order, and checks each page on the way."""

import os
from collections.abc import Iterator
from typing import NamedTuple

from storectl.backup.etcd_format import bolt
from storectl.backup.etcd_format.bolt import BRANCH_ELEMENT, BUCKET, HEADER, LEAF_ELEMENT, Meta

PAGE_SIZES = [2**n for n in range(9, 17)]
MAX_DEPTH = 64
# etcd's nodes have a few values of at most 10 MB each.
MAX_NODE_BYTES = 128 * 1024 * 1024


class Malformed(Exception):
    pass


class Entry(NamedTuple):
    key: bytes
    value: bytes
    offset: int  # of the value in the file
    is_bucket: bool


def require(condition: object, problem: str) -> None:
    if not condition:
        raise Malformed(problem)


def leaf_entries(node: bytes, offset: int) -> Iterator[Entry]:
    _, kind, count, _ = HEADER.unpack_from(node)
    end = HEADER.size + count * LEAF_ELEMENT.size
    require(kind == bolt.LEAF and end <= len(node), "a page is neither a branch nor a leaf")
    for at in range(HEADER.size, end, LEAF_ELEMENT.size):
        flags, distance, key_length, length = LEAF_ELEMENT.unpack_from(node, at)
        start = at + distance + key_length
        require(key_length and end <= at + distance <= start + length <= len(node), "a leaf is bad")
        key, value = node[at + distance : start], node[start : start + length]
        yield Entry(key, value, offset + start, bool(flags & bolt.IS_BUCKET))


def children(node: bytes) -> Iterator[tuple[bytes, int]]:
    """Yield the first key and the page of each."""
    end = HEADER.size + HEADER.unpack_from(node)[2] * BRANCH_ELEMENT.size
    require(HEADER.size < end <= len(node), "a branch is empty or too long")
    for at in range(HEADER.size, end, BRANCH_ELEMENT.size):
        distance, length, page = BRANCH_ELEMENT.unpack_from(node, at)
        yield node[at + distance : at + distance + length], page


class Database:
    def __init__(self, descriptor: int, size: int) -> None:
        self.descriptor = descriptor
        first = self.read_meta(0)
        self.meta = max(first, self.read_meta(first.page_size), key=lambda meta: meta.transaction)
        require(self.meta.n_pages * self.meta.page_size <= size, "pages are missing at its end")
        self.buckets = {entry.key: entry for entry in self.tree(self.meta.root) if entry.is_bucket}

    def read_meta(self, offset: int) -> Meta:
        """bbolt falls back to the other meta page, but that could be an older state."""
        page = os.pread(self.descriptor, bolt.META_BYTES, offset).ljust(bolt.META_BYTES, b"\0")
        meta = Meta(*bolt.META_FIELDS.unpack_from(page, HEADER.size))
        is_known = meta[:2] == (bolt.MAGIC, bolt.VERSION) and meta.page_size in PAGE_SIZES
        require(is_known and meta.encode() == page[HEADER.size :], "a meta page is invalid")
        return meta

    def read_node(self, page: int) -> bytes:
        size = self.meta.page_size
        require(2 <= page < self.meta.n_pages, f"page {page} is out of range")
        node = os.pread(self.descriptor, size, page * size).ljust(size, b"\0")
        number, _, _, overflow = HEADER.unpack_from(node)
        is_within = page + overflow < self.meta.n_pages and overflow * size < MAX_NODE_BYTES
        require(number == page and is_within, f"page {page} has a wrong header")
        return node + os.pread(self.descriptor, overflow * size, (page + 1) * size)

    def tree(self, root: int) -> Iterator[Entry]:
        """The order of the keys also rules out that a page is visited twice."""
        pending, last = [(b"", root, 0)], b""
        while pending:
            first, page, depth = pending.pop()
            node = self.read_node(page)
            if HEADER.unpack_from(node)[1] == bolt.BRANCH:
                require(depth < MAX_DEPTH, "its tree has a cycle")
                pending += reversed([(key, child, depth + 1) for key, child in children(node)])
                continue
            require(depth == 0 or HEADER.unpack_from(node)[2], f"page {page} is empty")
            for entry in leaf_entries(node, page * self.meta.page_size):
                require(first <= entry.key > last, f"the keys of page {page} are out of order")
                last = entry.key
                yield entry

    def entries(self, name: bytes) -> Iterator[Entry]:
        """Yield nothing if there is no such bucket."""
        if (bucket := self.buckets.get(name)) is None:
            return
        require(len(bucket.value) >= BUCKET.size, "a bucket is too short")
        if root := BUCKET.unpack_from(bucket.value)[0]:
            yield from self.tree(root)
        else:
            require(len(bucket.value) >= BUCKET.size + HEADER.size, "a bucket is too short")
            yield from leaf_entries(bucket.value[BUCKET.size :], bucket.offset + BUCKET.size)
