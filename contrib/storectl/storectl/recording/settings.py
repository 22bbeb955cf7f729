"""What a user's recordings are, so that other commands find them without options."""

import fcntl
import json
import os
import re
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Protocol

from storectl.errors import CommandError, Exit
from storectl.files import write_file
from storectl.kube import credentials, kubeconfig
from storectl.output import progress
from storectl.recording import local_store

# With one of these, libpq connects to a store that the user has chosen.
STORE_VARIABLES = ("PGDATABASE", "PGHOST", "PGHOSTADDR", "PGPORT", "PGSERVICE")
LIBPQ_VARIABLES = {
    **{
        name: name[2:].lower() for name in ("PGHOST", "PGHOSTADDR", "PGPORT", "PGSERVICE", "PGUSER")
    },
    **{f"PG{name.upper()}": name for name in ("sslmode", "sslcert", "sslkey", "sslrootcert")},
    "PGDATABASE": "dbname",
}
NO_STORE_HINT = (
    'Found no recording. Start one with "storectl record", or name a store with --dsn or'
    " --certs."
)
RULE = "SELECT duration::text FROM store.retention WHERE kind IS NULL AND origin = %s"


class Choices(Protocol):
    """The options of a command that a recording fills in, where the user has left them open."""

    dsn: str
    certs: Path | None
    origin: str | None
    context: str | None
    kubeconfig: str | None  # missing in commands that do not write to a cluster
    connection_hint: str


def home() -> Path:
    base = os.environ.get("XDG_DATA_HOME", "")
    return Path(base if base.startswith("/") else os.path.expanduser("~/.local/share"), "storectl")


@dataclass
class Recording:
    origin: str
    kubeconfig: str
    context: str
    secrets: str
    dsn: str = ""  # without this and "certs", the store is the local one
    certs: str = ""
    namespaces: list[str] = field(default_factory=list)
    wide_kinds: list[str] = field(default_factory=list)  # recorded in all namespaces anyway

    @property
    def is_local(self) -> bool:
        return not (self.dsn or self.certs)

    def file(self, suffix: str) -> Path:
        return home() / "recordings" / f"{self.origin.strip('/').replace('/', '+')}.{suffix}"

    def save(self) -> None:
        for directory in home(), self.file("json").parent:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_file(self.file("json"), json.dumps(asdict(self), indent=4).encode() + b"\n")

    def process(self) -> int | None:
        """Return the ID of the running process.  It is 0 for a moment after the start."""
        with suppress(FileNotFoundError), self.file("lock").open() as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return int(lock.read() or 0)
        return None

    def default_namespace(self) -> str:
        """Return that of the context.  The history stays readable without the kubeconfig."""
        with suppress(CommandError, OSError):
            context = kubeconfig.select(self.kubeconfig, self.context)[0]
            return context.text("namespace") or "default"
        return "default"

    def use_store(self, options: Choices) -> None:
        """Set the options for a connection, and start the local store if it is stopped."""
        options.certs = Path(self.certs) if self.certs else None
        options.dsn = local_store.start(home()) if self.is_local else self.dsn


def load(path: Path) -> Recording:
    try:
        recording = Recording(**json.loads(path.read_bytes()))
        *texts, namespaces, kinds = vars(recording).values()
        is_typed = all(isinstance(text, str) for text in texts + namespaces + kinds)
        if is_typed and recording.secrets in ("none", "helm", "all"):
            return recording
    except (RecursionError, TypeError, ValueError):
        pass
    hint = 'Remove the file, and run "storectl record" again. The history stays.'
    raise CommandError(f"{path} is not a valid recording", hint)


def recordings() -> list[Recording]:
    try:
        paths = sorted((home() / "recordings").glob("*.json"))
    except OSError:
        return []  # as after "sudo -u", with another user's HOME
    return list(map(load, paths))


def origin_for(context: str) -> str:
    return "/" + (re.sub(r"[^A-Za-z0-9_.@-]+", "-", context).strip(".-")[-100:] or "cluster")


def names_store(options: Choices) -> bool:
    return bool(options.dsn or options.certs or any(map(os.environ.get, STORE_VARIABLES)))


def current_context(files: str | None) -> str | None:
    with suppress(CommandError, OSError):
        return kubeconfig.select(files or credentials.default_kubeconfig(), None)[0].name
    return None


def find(options: Choices) -> Recording | None:
    """Return the recording that the options or kubectl's context name, or else the only one."""
    found = [each for each in recordings() if options.origin in (None, each.origin)]
    files, context = getattr(options, "kubeconfig", None), options.context
    if found and (context or files or len(found) > 1):
        context = context or current_context(files)
        named = [each for each in found if each.context == context]
        if len(named) > 1 or not (named or files):
            choices = ", ".join(f"{each.origin} ({each.context})" for each in found)
            raise CommandError(
                f"choose one of these recordings: {choices}",
                "Use --origin or --context.",
                Exit.USAGE,
            )
        found = named
    return found[0] if found else None


def choose(options: Choices) -> Recording | None:
    """Unless the user has named a store, use a recording's store, origin and cluster."""
    recording = None if names_store(options) else find(options)
    if recording:
        progress(f'Using the recording of context "{recording.context}".')
        recording.use_store(options)
        options.origin = recording.origin
        choose_cluster(options)
    elif not names_store(options):
        options.connection_hint = NO_STORE_HINT
    return recording


def choose_store(options: Choices) -> None:
    """An ID is unique in a store, so the recordings of one store need not be told apart."""
    found = [] if names_store(options) else recordings()
    if len({(each.dsn, each.certs) for each in found}) == 1:
        found[0].use_store(options)
    elif found and (recording := find(options)):
        recording.use_store(options)
    elif not names_store(options):
        options.connection_hint = NO_STORE_HINT


def choose_cluster(options: Choices) -> None:
    """Use the kubeconfig and the context with which an origin is recorded."""
    for recording in recordings() if getattr(options, "kubeconfig", "") is None else ():
        if recording.origin == options.origin:
            options.kubeconfig = recording.kubeconfig
            options.context = options.context or recording.context
