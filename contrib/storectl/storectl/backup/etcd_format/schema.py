"""What etcd 3.4 to 3.7 keep in their database; see server/storage/schema in etcd's source."""

import struct

# Each version of a key, by its revision and its place within that.  A deletion's name ends in "t".
KEYS = b"key"
REVISION = struct.Struct(">qcq")
SEPARATOR, TOMBSTONE = b"_", b"t"

# A compaction is recorded when it begins, and when it ends.
META = b"meta"
COMPACTIONS = (b"finishedCompactRev", b"scheduledCompactRev")

LEASES, USERS, ROLES = b"lease", b"authUsers", b"authRoles"
AUTH = b"auth"
AUTH_ENABLED, AUTH_REVISION = b"authEnabled", b"authRevision"
NUMBER = struct.Struct(">q")

# These describe the members.  "etcdutl snapshot restore" fills them.
OF_CLUSTER = (b"alarm", b"cluster", b"members", b"members_removed")

# A snapshot is the database and its SHA-256 hash, so its size is no multiple of this.
BLOCK_BYTES = 512
