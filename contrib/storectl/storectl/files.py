"""Crash-safe file replacement."""

import errno
import os
import tempfile
from pathlib import Path


def resolve(path: Path) -> Path:
    """For a loop of symbolic links, Path.resolve() raises RuntimeError, or nothing from 3.13 on."""
    real = Path(os.path.realpath(path))
    if any(each.is_symlink() for each in (real, *real.parents)):
        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(path))
    return real


def write_file(path: Path, content: bytes, mode: int = 0o600) -> bool:
    """Replace a file atomically, keeping its mode if it exists.  Tell whether it changed."""
    # Callers saw no file at "missing/../file", so it must not resolve to one.
    path.parent.stat()
    path = resolve(path)
    if path.exists():
        if path.read_bytes() == content:
            return False
        mode = path.stat().st_mode
    descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with os.fdopen(descriptor, "wb") as stream:
            stream.write(content)
            stream.flush()
            os.fchmod(descriptor, mode)
            os.fsync(descriptor)
        Path(temporary).replace(path)
    finally:
        Path(temporary).unlink(missing_ok=True)
    sync_directory(path.parent)
    return True


def sync_directory(path: Path) -> None:
    """Make a rename in a directory durable."""
    directory = os.open(path, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
