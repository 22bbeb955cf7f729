"""Converts between Python values and SQL where psycopg's defaults do not suit storectl."""

from dataclasses import dataclass
from datetime import UTC, datetime

from psycopg.adapt import AdaptersMap, Buffer, Dumper, Loader
from psycopg.postgres import adapters
from psycopg.types.string import TextLoader

INFINITIES = {"infinity": datetime.max, "-infinity": datetime.min}


@dataclass(frozen=True)
class Fragment:
    """SQL that becomes part of a statement when it is passed as an argument."""

    text: str

    def __str__(self) -> str:
        return self.text


class FragmentDumper(Dumper):  # type: ignore[misc]
    def dump(self, obj: Fragment) -> bytes:
        return obj.text.encode()

    def quote(self, obj: Fragment) -> bytes:
        return self.dump(obj)


class InstantLoader(Loader):  # type: ignore[misc]
    """Gives each time a fixed offset.

    Python compares and subtracts times of one named zone by their wall clock, which is wrong
    across a change to or from daylight saving time.
    """

    def load(self, data: Buffer) -> datetime:
        text = bytes(data).decode()
        if text in INFINITIES:
            return INFINITIES[text].replace(tzinfo=UTC)
        return datetime.fromisoformat(text)


ADAPTERS = AdaptersMap(adapters)
ADAPTERS.register_dumper(Fragment, FragmentDumper)
ADAPTERS.register_loader("timestamptz", InstantLoader)
# These values are compared with the text of files and arguments, and are printed as JSON.
ADAPTERS.register_loader("uuid", TextLoader)
ADAPTERS.register_loader("inet", TextLoader)
