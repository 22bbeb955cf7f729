"""Limits on manifests.  They bound the time and memory spent on input that cannot be stored."""

MIB = 2**20

MAX_FILE = 128 * MIB
# The text of one object, with its indentation and comments.  A List can be longer.
MAX_OBJECT_TEXT = 8 * MIB
# One object with its aliases expanded: the length of its strings, plus VALUE_SIZE for each key
# and value.  The store itself accepts at most 2 MiB of jsonb.
MAX_OBJECT = 4 * MIB
VALUE_SIZE = 16
# All aliases of one file, by the same measure.
MAX_ALIASED = 64 * MIB
# The store accepts 128 levels, and an enclosing List adds two.
MAX_DEPTH = 130

TOO_LONG = f"the text of an object exceeds the limit of {MAX_OBJECT_TEXT // MIB} MiB"
TOO_LARGE = f"an object exceeds the limit of {MAX_OBJECT // MIB} MiB when parsed and expanded"
TOO_DEEP = f"nesting exceeds the limit of {MAX_DEPTH} levels"


class ManifestError(Exception):
    """A document cannot be read.  The line counts from 0 at the start of the document."""

    def __init__(self, message: str, line: int = 0) -> None:
        super().__init__(message)
        self.line = line
