"""The options of "storectl snapshot restore --prefix"."""

from dataclasses import dataclass
from pathlib import Path

from storectl.options import CommonOptions


@dataclass(kw_only=True)
class RestoreOptions(CommonOptions):
    prefix: bytes
    file: Path | None  # without one, "at" is the time to return to
    at: str | None
    after_revision: int | None
    allow_lower_revisions: bool
    dry_run: bool
    yes: bool
