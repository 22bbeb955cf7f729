"""The common options, as the modules outside "commands" see them.

Only commands know the parsed command line.  They pass other modules single values, or a dataclass
from arguments.typed().  Both the command line and those dataclasses satisfy these protocols.
"""

from dataclasses import dataclass
from pathlib import Path
from typing import Protocol


class Connecting(Protocol):
    @property
    def dsn(self) -> str: ...

    @property
    def certs(self) -> Path | None: ...


class Reporting(Protocol):
    @property
    def json(self) -> bool: ...


class Confirming(Protocol):
    @property
    def yes(self) -> bool: ...


@dataclass(kw_only=True)
class CommonOptions:
    dsn: str
    certs: Path | None
    json: bool
