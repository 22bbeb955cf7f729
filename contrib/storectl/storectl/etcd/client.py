"""A gRPC client for etcd, kine and store."""

import logging
import os
import ssl
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import grpc

from storectl.errors import CommandError, Exit
from storectl.etcd.messages import Message, classes_of, pb, put
from storectl.keys import MIRROR_RECORDS, prefix_end
from storectl.output import printable, warn

log = logging.getLogger(__name__)

PAGE_BYTES = 4_000_000
MAX_RESPONSE_BYTES = 32_000_000
FIRST_PAGE_KEYS = 16  # fit into a response even at etcd's 1.5 MiB for each
MIN_LONGEST_PAGE, MAX_LONGEST_PAGE = 100, 2000  # keys
MAX_OTHER_PREFIXES = 20
# Keys that describe one datastore and are of no use in another.
BOOKKEEPING = (b"compact_rev_key", MIRROR_RECORDS)
# kine has no open-ended ranges, and its keys are text.
ALL_OF_KINE = (b"\1", "\U0010ffff".encode())

# kine reports the failures of its database as UNKNOWN.
TRANSIENT = {"CANCELLED", "DEADLINE_EXCEEDED", "INTERNAL", "UNAVAILABLE", "UNKNOWN"}
CHANNEL_OPTIONS = [
    ("grpc.enable_http_proxy", 0),
    ("grpc.use_local_subchannel_pool", 1),  # a new channel does not inherit a backoff
]


class Compacted(CommandError):
    """The server no longer has the requested revision."""


class TooLarge(CommandError):
    """A response exceeds the limit of either side."""


def status_error(server: str, status: str, text: str) -> CommandError:
    message = f"{server}: {printable(text)}"
    if "revision has been compacted" in text:
        return Compacted(message)
    if "larger than max" in text:
        return TooLarge(message)
    is_transient = status in TRANSIENT or "too many requests" in text or "future revision" in text
    return CommandError(message, code=Exit.UNAVAILABLE if is_transient else Exit.FAILED)


def shown(key: bytes) -> str:
    return printable(key.decode(errors="backslashreplace")) or '""'


def tls_credentials(ca: str | None, cert: str | None, key: str | None) -> Any:
    files = (ca or ssl.get_default_verify_paths().cafile, cert and (key or cert), cert)
    contents = [Path(file).read_bytes() if file else None for file in files]
    # gRPC would report a bad file only as a failure to connect.
    try:
        context = ssl.create_default_context(cafile=ca)
        if cert:
            context.load_cert_chain(cert, key, password="")
    except ssl.SSLError as error:
        names = ", ".join(filter(None, (ca, cert, key)))
        hint = "Use PEM files, and a key without a passphrase."
        raise CommandError(f"could not load {names}: {error}", hint) from None
    return grpc.ssl_channel_credentials(*contents)


def check_transport(urls: Sequence[str], *tls_files: str | None, has_password: bool) -> None:
    """Do not let the user believe in encryption that an endpoint's scheme rules out."""
    schemes = {url.partition("://")[0] for url in urls}
    if "http" in schemes and any(tls_files):
        message = "an http:// endpoint is not encrypted, and cannot use a CA or a certificate"
        raise CommandError(message, "Use https://, or omit the TLS files.", Exit.USAGE)
    if "unix" in schemes and any(tls_files):
        warn("a unix:// endpoint does not use the TLS files; unixs:// does")
    if "http" in schemes and has_password:
        warn("the password is sent to an http:// endpoint without encryption")


def open_channel(url: str, credentials: Sequence[str | None], max_bytes: int) -> Any:
    os.environ.setdefault("GRPC_DNS_RESOLVER", "native")
    scheme, _, address = url.rstrip("/").partition("://")
    options: list[tuple[str, object]] = [("grpc.max_receive_message_length", max_bytes)]
    options += CHANNEL_OPTIONS
    if scheme in ("unix", "unixs") and address:
        address = f"unix:{address}"
        options.append(("grpc.default_authority", "localhost"))
    elif scheme in ("http", "https") and address and not set(address) & set("@/?# "):
        has_port = ":" in address.rpartition("]")[2]
        address = f"dns:///{address}" + ("" if has_port else f":{scheme}")
    else:
        # The URL is not repeated, because it may contain a password.
        message = "an endpoint must be http://HOST:PORT, https://HOST:PORT or unix://PATH"
        raise CommandError(message, code=Exit.USAGE)
    if scheme.endswith("s"):
        return grpc.secure_channel(address, tls_credentials(*credentials), options)
    return grpc.insecure_channel(address, options)


class Etcd:
    """A connection to one endpoint."""

    def __init__(
        self,
        url: str,
        ca: str | None = None,
        cert: str | None = None,
        key: str | None = None,
        login: tuple[str, str] | None = None,
    ) -> None:
        self.url = url
        self.channel = open_channel(url, (ca, cert, key), -1)
        # Unlike a watch response, a page can be requested again in smaller parts.
        self.page_channel = open_channel(url, (ca, cert, key), MAX_RESPONSE_BYTES)
        self.login = login
        # A member without a leader ends our watch instead of leaving it silent.
        self.metadata = {"hasleader": "true"}
        self.authenticate()

    def close(self) -> None:
        self.channel.close()
        self.page_channel.close()

    def authenticate(self) -> None:
        if self.login:
            self.metadata.pop("token", None)
            name, password = self.login
            response = self.call("Auth/Authenticate", 10, name=name, password=password)
            self.metadata["token"] = response.token

    def invoke(self, kind: Any, method: str, request: object, timeout: float | None) -> Any:
        log.debug("%s at %s", method, self.url)
        sent, received = classes_of(method)
        stub = kind(f"/etcdserverpb.{method}", sent.SerializeToString, received.FromString)
        return stub(request, timeout=timeout, metadata=tuple(self.metadata.items()))

    def call(self, method: str, timeout: float = 60, /, **fields: object) -> Message:
        request = classes_of(method)[0](**fields)
        can_renew = "token" in self.metadata
        channel = self.page_channel if "limit" in fields else self.channel
        while True:
            try:
                return self.invoke(channel.unary_unary, method, request, timeout)
            except grpc.RpcError as error:
                status, text = error.code().name, error.details()
            if not (can_renew and (status == "UNAUTHENTICATED" or "auth store is old" in text)):
                raise status_error(self.url, status, text)
            self.authenticate()
            can_renew = False

    def watch(self, requests: Iterator[Message]) -> Iterator[Message]:
        try:
            yield from self.invoke(self.channel.stream_stream, "Watch/Watch", requests, None)
        except grpc.RpcError as error:
            raise status_error(self.url, error.code().name, error.details()) from None

    def snapshot(self) -> Iterator[bytes]:
        kind, request = self.channel.unary_stream, pb.SnapshotRequest()
        try:
            for response in self.invoke(kind, "Maintenance/Snapshot", request, None):
                yield response.blob
        except grpc.RpcError as error:
            raise status_error(self.url, error.code().name, error.details()) from None

    def header(self, prefix: bytes) -> Message:
        """Return the cluster ID, which is 0 for kine, and the current revision."""
        return self.call("KV/Range", 10, key=prefix or b"\0").header

    def first_key(self, start: bytes, end: bytes) -> bytes | None:
        found = self.call("KV/Range", key=start or b"\0", range_end=end, limit=1).kvs
        return found[0].key if found else None

    def range_of(self, prefix: bytes) -> tuple[bytes, bytes]:
        """Return the key and range_end with which lists and watches select the same keys.

        kine up to 0.15 knows only directories.  Without the final slash, it would list the
        directory but watch a single key.
        """
        is_bare = prefix and not prefix.endswith(b"/")
        if is_bare and self.header(prefix).cluster_id == 0 and not self.first_key(*ALL_OF_KINE):
            prefix += b"/"
        return prefix or b"\0", prefix_end(prefix)

    def scan(self, prefix: bytes, revision: int = 0) -> Iterator[Message]:
        """Yield the KeyValue of each key with a prefix, as of one revision."""
        pages, missing = Pages(self, prefix), None
        while pages.has_more:
            page = pages.read(revision)
            revision = revision or page.header.revision
            missing = (page.count if missing is None else missing) - len(page.kvs)
            yield from page.kvs
        if missing and missing > 0:
            raise CommandError(f"{self.url} listed {missing} keys fewer than it counted")

    def keys(self, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield each key with the prefix and no lease, and its value."""
        return ((kv.key, kv.value) for kv in self.scan(prefix) if not kv.lease)

    def put(self, rows: Sequence[tuple[bytes, bytes]], lease: int | None = None) -> None:
        """Create all keys in one transaction, or none if any exists."""
        response = self.call(
            "KV/Txn",
            compare=[{"key": key, "version": 0} for key, _ in rows],
            success=[put(key, value=value, lease=lease) for key, value in rows],
        )
        if not response.succeeded:
            raise CommandError(f"another client writes to {self.url}")

    def other_prefixes(self, prefix: bytes) -> Iterator[bytes]:
        """Yield the directories and keys outside a prefix, with one request for each."""
        is_kine = self.header(prefix).cluster_id == 0
        start, end = ALL_OF_KINE if is_kine else (b"", b"\0")
        if self.first_key(start, end) is None:
            raise CommandError(f"{self.url} lists no keys at all")
        while start != b"\0" and (key := self.first_key(start, end)):
            known = [skipped for skipped in (prefix, *BOOKKEEPING) if key.startswith(skipped)]
            slash = key.find(b"/", max(1, len(os.path.commonprefix([key, prefix]))))
            if known:
                start = prefix_end(known[0])
            elif slash < 0:
                yield key
                start = key + b"\0"
            else:
                yield key[: slash + 1]
                start = prefix_end(key[: slash + 1])

    def warn_of_other_prefixes(self, prefix: bytes) -> None:
        names: list[str] = []
        try:
            for other in self.other_prefixes(prefix):
                if len(names) == MAX_OTHER_PREFIXES:
                    names.append("and more")
                    break
                names.append(shown(other))
        except CommandError as error:
            warn(f"could not look for keys outside {shown(prefix)}: {error}")
        if names:
            warn(f"keys outside {shown(prefix)} are left out: {', '.join(names)}")


class Pages:
    """Reads a prefix in pages of about PAGE_BYTES.

    etcd limits a page only by its number of keys, and values can grow a thousandfold from one key
    to the next.  So the limit rises slowly, and a page beyond MAX_RESPONSE_BYTES is refused and
    requested again in parts.
    """

    def __init__(self, client: Etcd, prefix: bytes) -> None:
        self.client = client
        self.start, self.end = client.range_of(prefix)
        self.limit = FIRST_PAGE_KEYS
        self.total = 0
        self.has_more = True

    def request(self, revision: int) -> Message:
        while True:
            fields = {"key": self.start, "range_end": self.end, "limit": self.limit}
            try:
                return self.client.call("KV/Range", revision=revision, **fields)
            except TooLarge:
                if self.limit == 1:
                    raise
                self.limit = min(FIRST_PAGE_KEYS, self.limit // 2)

    def read(self, revision: int) -> Message:
        """Return the next RangeResponse.  After an error, the call can be repeated."""
        page = self.request(revision)
        if page.more and not page.kvs:
            raise CommandError(f"{self.client.url} sent an empty page before the last one")
        self.has_more, self.total = page.more, max(self.total, page.count)
        if page.more:
            self.start = page.kvs[-1].key + b"\0"
            # The server counts the remaining keys for each page, so many keys need longer pages.
            longest = min(max(self.total // 200, MIN_LONGEST_PAGE), MAX_LONGEST_PAGE)
            fitting = 1 + PAGE_BYTES // max(kv.ByteSize() for kv in page.kvs)
            self.limit = min(2 * self.limit, longest, fitting)
        return page
