"""Lists and watches of one cluster, and of no other."""

import hashlib
import json
import select
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from storectl.errors import CommandError
from storectl.kube import streams
from storectl.kube.client import JSON, READ_SECONDS, ApiError, Client, Object, Query
from storectl.kube.discovery import Resource

CHUNK_BYTES = 1 << 16
PAGE_BYTES = 4_000_000
FIRST_PAGE_OBJECTS = 50
MAX_PAGE_OBJECTS = 500
CONCURRENT_LISTS = 4


class Stopped(Exception):
    """Ends a thread whose work is no longer wanted."""


class OtherCluster(Exception):
    """The kubeconfig, or the address in it, now leads to another cluster."""


def identify(client: Client) -> int:
    """Return a hash of the uid of kube-system, or 0 if that is forbidden."""
    try:
        namespace = client.call("GET", "/api/v1/namespaces/kube-system")
    except ApiError as error:
        if error.status != 403:
            raise
        return 0
    if not (uid := (namespace.get("metadata") or {}).get("uid")):
        raise streams.malformed("is not a Namespace")
    return int.from_bytes(hashlib.sha256(str(uid).encode()).digest()[:7], "big")


def is_before(version: str, other: str) -> bool:
    """Aggregated APIs need not use numbers as resource versions."""
    return version.isdecimal() and other.isdecimal() and int(version) < int(other)


class Source:
    """Shared by all threads of a mirror."""

    def __init__(self, client: Client, cluster_id: int, server: str) -> None:
        self.client, self.cluster_id, self.server = client, cluster_id, server
        self.lists = threading.Semaphore(CONCURRENT_LISTS)
        self.confirmed_at = 0.0  # when the last successful probe began
        self.failed_at = 0.0  # when the last unsuccessful one ended

    def check(self, cluster_id: int) -> None:
        """Compare identities.  If the copy has none, only the address can tell."""
        if self.cluster_id and not cluster_id:
            raise CommandError("cannot recognize the cluster: namespace kube-system is forbidden")
        if cluster_id != self.cluster_id if self.cluster_id else self.client.server != self.server:
            raise OtherCluster

    def confirm(self) -> None:
        self.check(identify(self.client))

    def probe(self) -> None:
        began = time.time()
        try:
            self.confirm()
        except CommandError:
            self.failed_at = time.time()
            raise
        self.confirmed_at = began


class Channel:
    """The requests of one thread.  Another thread can stop them."""

    def __init__(self, source: Source) -> None:
        self.source = source
        self.stopped = threading.Event()
        self.lock = threading.Lock()  # protects the response
        self.response: Any = None
        self.version = ""  # of the last complete list

    def cut(self) -> None:
        """End the current response, if any.  Unlike close(), this wakes the reading thread."""
        with self.lock, suppress(AttributeError, OSError, TypeError):
            socket.socket.shutdown(self.response.connection.sock, socket.SHUT_RDWR)

    def stop(self) -> None:
        self.stopped.set()
        self.cut()

    def sleep(self, seconds: float) -> None:
        if self.stopped.wait(seconds):
            raise Stopped

    @contextmanager
    def open(self, path: str, query: Query, accept: str, seconds: float) -> Iterator[Any]:
        from urllib3.exceptions import HTTPError

        self.sleep(0)
        client = self.source.client
        response = client.open("GET", path, query, accept=accept, read_seconds=seconds)
        try:
            with self.lock:
                self.response = response
            self.sleep(0)
            # Any request can be the first to reach another cluster.
            self.source.confirm()
            yield response
        except (HTTPError, OSError) as error:
            raise client.unavailable(error) from None
        finally:
            with self.lock:
                self.response = None
            response.close()  # after a complete response, the pool has the connection already
            response.release_conn()

    def list(self, resource: Resource, accept: str = JSON) -> Iterator[Object]:
        """Yield the current objects, and then set "version"."""
        query: dict[str, str | int] = {"limit": FIRST_PAGE_OBJECTS}
        while True:
            with self.source.lists, self.open(resource.path(), query, accept, READ_SECONDS) as body:
                page, count = streams.ListReader(body.stream(CHUNK_BYTES)), 0
                for item in page:
                    count += 1
                    yield item
            metadata = page.fields["metadata"]
            if not metadata.get("continue"):
                break
            limit = max(1, min(MAX_PAGE_OBJECTS, PAGE_BYTES * count // page.size))
            query = {"limit": limit, "continue": metadata["continue"]}
        if not metadata.get("resourceVersion"):
            raise streams.malformed("has no resourceVersion")
        self.version = str(metadata["resourceVersion"])

    def watch(
        self, resource: Resource, version: str, seconds: int, on_idle: Callable[[bool], None]
    ) -> Iterator[tuple[str, Object]]:
        """Yield events.  Call on_idle(True) before waiting for the server, and (False) after."""

        def chunks(response: Any) -> Iterator[bytes]:
            poller, stream = select.poll(), response.stream(CHUNK_BYTES)
            with suppress(OSError, AttributeError):  # an empty response is closed already
                poller.register(response.fileno(), select.POLLIN)
            while True:
                if not poller.poll(0):
                    on_idle(True)
                chunk = next(stream, None)
                on_idle(False)
                if chunk is None:
                    return
                yield chunk

        query: Query = {
            "watch": "true",
            "allowWatchBookmarks": "true",
            "resourceVersion": version,
            "timeoutSeconds": seconds,
        }
        with self.open(resource.path(), query, JSON, seconds + 10) as response:
            for event in streams.events(chunks(response)):
                if event["type"] == "ERROR":
                    status = event["object"]
                    raise ApiError(int(status.get("code", 500)), json.dumps(status).encode())
                yield event["type"], event["object"]
