"""A client of the JSON gateway that etcd and store both serve on their client port."""

import base64
import http.client
import json
import ssl
import urllib.error
import urllib.request
from collections.abc import Iterator, Sequence
from typing import Any

from storectl.errors import CommandError, Exit

PAGE = 500


def encoded(key: bytes) -> str:
    return base64.b64encode(key).decode()


class Etcd:
    """Keys and values stay in base64, as the gateway has them."""

    def __init__(self, url: str, ca: str | None, cert: str | None, key: str | None) -> None:
        self.url = url.rstrip("/")
        self.tls = None
        if self.url.startswith("https:"):
            self.tls = ssl.create_default_context(cafile=ca)
            if cert:
                self.tls.load_cert_chain(cert, key)

    def call(self, path: str, **body: object) -> Any:
        request = urllib.request.Request(f"{self.url}/v3/{path}", json.dumps(body).encode())
        try:
            with urllib.request.urlopen(request, context=self.tls, timeout=60) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            raise CommandError(f"{self.url}: {error.read().decode(errors='replace')}") from None
        except (OSError, http.client.HTTPException) as error:
            raise CommandError(f"{self.url}: {error}", code=Exit.UNAVAILABLE) from None

    def keys(self, prefix: bytes) -> Iterator[tuple[str, str]]:
        """Yield each key with the prefix and no lease, and its value, as of one revision."""
        end = prefix.rstrip(b"\xff")
        end = end[:-1] + bytes([end[-1] + 1]) if end else b"\0"
        start, revision, more = prefix or b"\0", 0, True
        while more:
            bounds = {"key": encoded(start), "range_end": encoded(end)}
            page = self.call("kv/range", **bounds, limit=PAGE, revision=revision)
            revision = revision or page["header"]["revision"]
            found = page.get("kvs", [])
            more = page.get("more", False)
            for row in found:
                if int(row.get("lease", 0)) == 0:
                    yield row["key"], row.get("value", "")
            if found:
                start = base64.b64decode(found[-1]["key"]) + b"\0"

    def put(self, rows: Sequence[tuple[str, str]]) -> None:
        """Create all keys in one transaction, or none if any exists."""
        response = self.call(
            "kv/txn",
            compare=[{"key": key, "target": "VERSION", "version": 0} for key, _ in rows],
            success=[{"request_put": {"key": key, "value": value}} for key, value in rows],
        )
        if not response.get("succeeded"):
            raise CommandError(f"another client writes to {self.url}")
