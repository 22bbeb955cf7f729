"""Requests to an API server, as plain JSON, so that unknown fields are kept."""

import json
import logging
import re
import threading
import time
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlencode

from storectl import VERSION
from storectl.errors import CommandError, Exit
from storectl.kube import credentials, transport
from storectl.output import warn

log = logging.getLogger(__name__)

Object = dict[str, Any]
Query = Mapping[str, str | int]

JSON = "application/json"
METADATA = f"{JSON};as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,{JSON}"
CONNECT_SECONDS = 10
READ_SECONDS = 70  # the API server ends requests after 60 s
# Credentials are read again this often, and after a 401: their files and plugins rotate them.
RELOAD_SECONDS = 300
THROTTLED_ATTEMPTS = 8


class ApiError(CommandError):
    """A response other than success.  "details" is that field of a Kubernetes Status."""

    def __init__(self, status: int, body: bytes) -> None:
        try:
            fields = json.loads(body)
            message, reason = str(fields["message"]), str(fields.get("reason", ""))
            self.details: Object = dict(fields.get("details") or {})
        except (ValueError, KeyError, TypeError, AttributeError):
            message = f"HTTP status {status}: {body[:200].decode(errors='replace').strip()}"
            reason, self.details = "", {}
        is_transient = status in (401, 429) or status >= 500
        super().__init__(message, code=Exit.UNAVAILABLE if is_transient else Exit.FAILED)
        self.status, self.reason = status, reason


class Client:
    """Threads may share a client.  A lost connection raises CommandError with UNAVAILABLE."""

    def __init__(self, kubeconfig: str, context: str | None) -> None:
        self.kubeconfig, self.context = kubeconfig, context
        self.lock = threading.Lock()
        self.load()
        if not self.endpoint.is_verified:
            warn(f"{kubeconfig}: the API server's certificate is not verified")

    def load(self) -> None:
        self.endpoint = credentials.load(self.kubeconfig, self.context)
        # A later "kubectl config use-context" must not lead this client to another cluster.
        self.context, self.server = self.endpoint.context, self.endpoint.server
        self.loaded_at = time.monotonic()

    def reload(self, older_than: float) -> None:
        with self.lock:
            if self.loaded_at <= older_than:
                self.load()

    def unavailable(self, error: Exception) -> CommandError:
        reason = re.sub(r"(<urllib3\.[^>]*>|HTTPS?Connection\([^)]*\))[:,] ", "", str(error))
        return CommandError(f"{self.server}: {reason}", code=Exit.UNAVAILABLE)

    def send(self, method: str, target: str, headers: dict[str, str], **options: object) -> Any:
        from urllib3.exceptions import HTTPError

        with self.lock:
            endpoint = self.endpoint
        log.debug("%s %s%s", method, endpoint.server, target)
        try:
            return endpoint.pool.urlopen(
                method,
                endpoint.server + target,
                headers=transport.header_list(headers, endpoint.headers),
                retries=False,
                redirect=False,
                preload_content=False,
                **options,
            )
        except (HTTPError, OSError) as error:
            raise self.unavailable(error) from None
        except ValueError:
            # The message would quote the header.
            raise CommandError(f"{self.kubeconfig}: a credential has invalid characters") from None

    def read(self, response: Any) -> bytes:
        from urllib3.exceptions import HTTPError

        try:
            return bytes(response.read())
        except (HTTPError, OSError) as error:
            raise self.unavailable(error) from None
        finally:
            response.release_conn()

    def open(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        body: object = None,
        *,
        accept: str = "application/json",
        content_type: str = "application/json",
        read_seconds: float = READ_SECONDS,
    ) -> Any:
        """Return urllib3's unread response, or raise ApiError."""
        from urllib3 import Timeout

        target = f"{path}?{urlencode(query)}" if query else path
        headers = {"Accept": accept, "User-Agent": f"storectl/{VERSION}"}
        timeout = Timeout(connect=CONNECT_SECONDS, read=read_seconds)
        options: dict[str, object] = {"timeout": timeout}
        if body is not None:
            headers["Content-Type"] = content_type
            options["body"] = json.dumps(body).encode()
        began = time.monotonic()
        self.reload(began - RELOAD_SECONDS)
        for attempt in range(THROTTLED_ATTEMPTS):
            response = self.send(method, target, headers, **options)
            log.debug("%s %s: status %s", method, path, response.status)
            if 200 <= response.status < 300:
                return response
            error = ApiError(response.status, self.read(response))
            if error.status == 401 and attempt == 0:
                self.reload(began)
            elif error.status == 429:
                time.sleep(1 + attempt)
            else:
                break
        if error.status == 401:
            error.args = (f"the API server {self.server} refused the credentials: {error}",)
            error.hint = f"Those of {self.kubeconfig} may have expired or been revoked."
        raise error

    def call(
        self, method: str, path: str, query: Query | None = None, body: object = None, **types: str
    ) -> Object:
        """Return the response's object.  "types" are "accept" and "content_type" of open()."""
        options: dict[str, Any] = types
        data = self.read(self.open(method, path, query, body, **options))
        try:
            result = json.loads(data)
        except ValueError:
            result = None
        if not isinstance(result, dict):
            message = f"{self.server}{path} did not return a JSON object"
            raise CommandError(message, code=Exit.UNAVAILABLE)
        return result

    def get(self, path: str) -> Object | None:
        try:
            return self.call("GET", path)
        except ApiError as error:
            if error.status != 404:
                raise
            return None
