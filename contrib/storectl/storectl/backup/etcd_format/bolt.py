"""The pages of a bbolt database, version 2, as a little-endian machine writes them.

Pages 0 and 1 are meta pages, and the one with the higher transaction ID counts.  It names the root
of a B+tree, whose values are buckets: the root of another tree, or a leaf page in the value itself.
A node has a header, an array of elements, and their keys and values; it can overflow into the pages
that follow.  Only the meta pages have a checksum.
"""

import struct
from typing import NamedTuple

MAGIC, VERSION = 0xED0CDAED, 2
BRANCH, LEAF, META, FREELIST = 0x01, 0x02, 0x04, 0x10
IS_BUCKET = 0x01

HEADER = struct.Struct("<QHHI")  # page number, type, number of elements, further pages
BRANCH_ELEMENT = struct.Struct("<IIQ")  # distance to the key, its length, child page
LEAF_ELEMENT = struct.Struct("<IIII")  # flags, distance to the key, its length, that of the value
BUCKET = struct.Struct("<QQ")  # root page or 0, sequence
META_FIELDS = struct.Struct("<IIIIQQQQQ")
CHECKSUM = struct.Struct("<Q")
META_BYTES = HEADER.size + META_FIELDS.size + CHECKSUM.size


class Meta(NamedTuple):
    magic: int
    version: int
    page_size: int
    flags: int
    root: int
    sequence: int
    freelist: int
    n_pages: int
    transaction: int

    def encode(self) -> bytes:
        """Append the FNV-1a hash."""
        data, checksum = META_FIELDS.pack(*self), 0xCBF29CE484222325
        for byte in data:
            checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
        return data + CHECKSUM.pack(checksum)


def is_database(head: bytes) -> bool:
    return head[HEADER.size :].startswith(struct.pack("<I", MAGIC))
