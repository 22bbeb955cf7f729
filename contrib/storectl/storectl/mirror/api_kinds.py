"""Chooses the kinds to mirror, and runs the threads that read them."""

import threading
import time
from collections.abc import Callable
from dataclasses import replace
from difflib import get_close_matches
from fnmatch import fnmatchcase
from urllib.parse import quote

from storectl.errors import CommandError
from storectl.kube.client import ApiError, Client
from storectl.kube.discovery import Resource, discover
from storectl.manifest.kinds import BUILTIN, builtin_kind
from storectl.mirror.api_objects import Entry, Redactor, Renderer, is_secret
from storectl.mirror.api_reader import Reader, checked_response
from storectl.mirror.api_source import Channel, Source, Stopped
from storectl.mirror.api_target import RESERVED_BYTES, ApiTarget, Gap, Position, Queue, Removal
from storectl.mirror.follower import HEARTBEAT_SECONDS, RETRY_SECONDS
from storectl.mirror.options import ApiOptions
from storectl.output import warn

# Mirrored only if --kinds names them.  The two kinds of Events are the same objects.
OPTIONAL = ("leases.coordination.k8s.io", "events", "events.events.k8s.io")
# A change to one of these objects can add or remove kinds.
DEFINING = ("CustomResourceDefinition", "APIService")
CORE_PLURALS = {"endpoints"} | {builtin_kind("", entry).aliases[0] for entry in BUILTIN[""].split()}
DISCOVERY_SECONDS = 30
PROBE_SECONDS = 1


def matches(resource: Resource, patterns: list[str]) -> bool:
    """As in kubectl, "secrets" means those of the core group, and "deployments" any."""
    names = {resource.name} | ({resource.plural} - CORE_PLURALS)
    singulars = {name.replace(resource.plural, resource.kind.lower(), 1) for name in names}
    return any(p in singulars or fnmatchcase(name, p) for name in names for p in patterns)


def is_wildcard(pattern: str) -> bool:
    return bool(set(pattern) & set("*?["))


def unmatched(patterns: list[str], resources: list[Resource]) -> list[str]:
    return [p for p in patterns if not any(matches(resource, [p]) for resource in resources)]


def check_spelling(skipped: list[str], served: list[Resource], new: list[Resource]) -> None:
    """Refuse to begin copying a kind whose name resembles a skipped one that does not exist."""
    names = {name: r for r in new for name in (r.kind.lower(), r.plural, r.name)}
    for pattern in unmatched([p for p in skipped if not is_wildcard(p)], served):
        if similar := get_close_matches(pattern, names, n=1, cutoff=0.8):
            raise CommandError(
                f'no kind matches "{pattern}", and {names[similar[0]].name} would be copied',
                f'Correct --skip-kinds. For a kind that is installed later, write "{pattern}*".',
            )


def scopes(resource: Resource, options: ApiOptions) -> list[str]:
    """Return the namespaces in which a kind is followed.  An empty name stands for all."""
    is_limited = resource.namespaced and resource.name not in options.wide_kinds
    return (is_limited and options.namespaces) or [""]


def is_wanted(resource: Resource, options: ApiOptions) -> bool:
    return resource.namespace in scopes(resource, options) and is_chosen(resource, options)


def is_chosen(resource: Resource, options: ApiOptions) -> bool:
    if matches(resource, options.skip_kinds):
        return False
    if resource.name in OPTIONAL:
        return matches(resource, [name for name in options.kinds if not is_wildcard(name)])
    # Undo recognizes the cluster by the namespace kube-system.
    return resource.name == "namespaces" or matches(resource, options.kinds or ["*"])


def is_gone(client: Client, resource: Resource) -> bool:
    """Discovery also omits a kind while its API is starting, broken or no longer served."""
    definition = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{quote(resource.name)}"
    service = f"/apis/apiregistration.k8s.io/v1/apiservices/{resource.version}.{resource.group}"
    try:
        return (
            client.get(f"{resource.path()}?limit=1") is None
            and client.get(definition) is None
            and not (client.get(service) or {}).get("spec", {}).get("service")
        )
    except ApiError:
        return False


class Kinds:
    """A reader for each kind, and a thread each for probes, discovery and comparisons."""

    def __init__(self, source: Source, target: ApiTarget, options: ApiOptions, key: bytes) -> None:
        self.source, self.options, self.marker_key = source, options, key
        self.target = target  # other threads only ask it for the moment
        self.queue, self.channel = Queue(), Channel(source)
        self.readers: dict[str, Reader] = {}  # replaced, not changed, because threads iterate it
        self.threads: dict[str, threading.Thread] = {}
        self.redactor = Redactor(key, ())
        self.rediscover = threading.Event()
        self.is_discovered = False  # the last discovery succeeded
        self.discovered_at = 0.0
        self.complete = target.moment()  # when there was no kind without a reader
        self.problems: dict[str, str] = {}  # as last reported, by subject
        self.error: Exception | None = None  # has ended a thread, and must end the mirror

    def spawn(self, function: Callable[[], None]) -> threading.Thread:
        def run() -> None:
            try:
                function()
            except Stopped:
                pass
            except Exception as error:
                self.error = error

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def start(self) -> None:
        positions = self.target.positions().values()
        redacted = (each.resource for each in positions if each.is_redacted)
        stored = (secret for resource in redacted for secret in self.target.objects(resource))
        self.redactor = Redactor(self.marker_key, stored, keeps_records=self.options.helm_values)
        for position in positions:
            self.add(position, self.target.entries(position.resource))
        for function in self.probe_forever, self.discover_forever, self.compare_forever:
            self.spawn(function)

    def stop(self) -> None:
        self.channel.stop()
        self.queue.close()
        for reader in self.readers.values():
            reader.channel.stop()

    def add(self, position: Position, entries: dict[bytes, Entry] | None) -> None:
        resource, target = position.resource, self.target
        redactor = None if self.options.secret_values else self.redactor
        if position.is_redacted != (is_redacted := bool(redactor) and is_secret(resource)):
            position = Position(resource, is_redacted)
        renderer = Renderer(target.prefix, resource, target.max_bytes - RESERVED_BYTES, redactor)
        reader = Reader(self.source, self.queue, renderer, position, entries, self.complete)
        reader.is_late = not self.is_discovered or self.source.failed_at > self.discovered_at
        self.readers = self.readers | {str(resource): reader}
        self.channel.sleep(0)  # stop() may have missed this reader
        self.threads[str(resource)] = self.spawn(reader.run)

    def halt(self, name: str) -> None:
        self.readers[name].channel.stop()
        self.threads.pop(name).join()

    def report(self, subject: str, problem: str) -> None:
        """Warn once of each problem."""
        if problem and self.problems.get(subject) != problem:
            warn(problem)
        self.problems[subject] = problem

    def probe_forever(self) -> None:
        while True:
            try:
                self.source.probe()
                self.report("probe", "")
            except CommandError as error:
                self.report("probe", f"{error}; retrying")
            self.channel.sleep(PROBE_SECONDS)

    def refresh(self) -> None:
        began, found = self.target.moment(), discover(self.source.client)
        self.source.confirm()
        for version, reason in found.failures.items():
            self.report(version, f"skipping {version}: {reason}")
        broken = {version.rpartition("/")[0] for version in found.failures}
        served = [r for r in found.preferred() if r.verbs >= {"list", "watch"}]
        for pattern in unmatched(self.options.kinds + self.options.skip_kinds, served):
            self.report(pattern, f'no kind matches "{pattern}"; see "kubectl api-resources"')
        scoped = (
            replace(resource, verbs=frozenset(), namespace=namespace)
            for resource in served
            for namespace in scopes(resource, self.options)
        )
        wanted = {str(r): r for r in scoped if is_wanted(r, self.options)}
        for name, reader in self.readers.items():
            resource = wanted.get(name)
            if resource == reader.resource or reader.resource.group in broken:
                continue
            if resource:
                self.halt(name)
                self.add(Position(resource, False), reader.entries if reader.is_recorded else None)
            elif not (reader.is_recorded and reader.entries) or self.confirms_removal(reader):
                self.remove(name)
        for name in wanted.keys() - self.readers.keys():
            self.add(Position(wanted[name], False), None)
        self.complete, self.discovered_at = began, time.time()

    def confirms_removal(self, reader: Reader) -> bool:
        result = is_gone(self.source.client, reader.resource)
        self.source.confirm()
        return result

    def remove(self, name: str) -> None:
        self.halt(name)
        reader = self.readers[name]
        self.queue.put(Removal(reader.resource, Gap("removed kind", reader.trusted)))
        self.readers = {key: value for key, value in self.readers.items() if key != name}

    def discover_forever(self) -> None:
        while True:
            self.rediscover.clear()
            try:
                with checked_response():
                    self.refresh()
                self.is_discovered = True
                self.rediscover.wait(DISCOVERY_SECONDS)
            except CommandError as error:
                self.is_discovered = False
                if self.source.confirmed_at > self.source.failed_at + HEARTBEAT_SECONDS:
                    self.report("discovery", f"could not discover kinds: {error}; retrying")
            # Discovery shows a new definition only after a moment.
            self.channel.sleep(RETRY_SECONDS)

    def compare(self, reader: Reader) -> None:
        subject = f"compare {reader.resource}"
        try:
            reader.compare(self.channel, self.target.moment())
            self.report(subject, "")
        except CommandError as error:
            reader.distrust()
            self.report(subject, f"could not compare {reader.resource}: {error}; retrying")
            self.channel.sleep(RETRY_SECONDS)

    def compare_forever(self) -> None:
        while True:
            for reader in self.readers.values():
                if reader.is_comparison_due(self.options.compare_interval):
                    self.compare(reader)
            self.channel.sleep(PROBE_SECONDS / 4)
