"""The key of the hashes that replace the values of Secrets.

With the key, guesses of a value can be tested.  It therefore stays on the mirror's machine, and
nothing in the store derives from it except the markers.
"""

import os
import secrets
from pathlib import Path

from storectl.errors import CommandError
from storectl.files import write_file
from storectl.output import warn

MIN_BYTES = 32


def location() -> Path:
    base = os.environ.get("XDG_STATE_HOME", "")
    state = base if base.startswith("/") else os.path.expanduser("~/.local/state")
    return Path(state, "storectl", "marker-key")


def load() -> bytes:
    """Create the file if it is missing.  Without a file, the key lasts as long as the process."""
    path, key = location(), secrets.token_hex(MIN_BYTES).encode()
    try:
        if not path.exists():
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_file(path, key)
        key = path.read_bytes()
    except OSError as error:
        effect = "after a restart, unchanged values of a Secret can appear as changed"
        warn(f"could not use {path}: {error.strerror}; {effect}")
    if len(key.strip()) < MIN_BYTES:
        message = f"{path} must have at least {MIN_BYTES} random bytes"
        raise CommandError(message, "Remove the file, and the mirror creates a new one.")
    return key
