"""Pools of HTTP connections.  urllib3 is slow to import, so only their users import it."""

import base64
import socket
import ssl
import warnings
from typing import Any

from storectl.errors import CommandError
from storectl.pki.handshake import Identity, client_context

CONNECTIONS = 8  # kept open between requests; more are opened as needed
# An idle watch must notice within 15 s that its peer is gone.
TCP_OPTIONS = {
    "TCP_NODELAY": 1,
    "TCP_KEEPIDLE": 5,
    "TCP_KEEPALIVE": 5,  # the name of TCP_KEEPIDLE on macOS
    "TCP_KEEPINTVL": 3,
    "TCP_KEEPCNT": 3,
}
SOCKET_OPTIONS = [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)] + [
    (socket.IPPROTO_TCP, getattr(socket, name), value)
    for name, value in TCP_OPTIONS.items()
    if hasattr(socket, name)
]


def basic_login(name: str, password: str) -> str:
    """Return the value of an Authorization header."""
    return "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()


def open_pool(
    trust: bytes | None,
    identity: Identity | None = None,
    *,
    is_verified: bool = True,
    server_name: str = "",
    proxy: str = "",
) -> Any:
    """Return a PoolManager that trusts the given CAs or, with None, those of the system."""
    import urllib3

    tls = client_context(trust, identity)
    tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # kubectl needs no root above a trusted CA
    # urllib3 then checks the name itself.  Version 1 does not pass IP addresses on to OpenSSL.
    tls.check_hostname = False
    options: dict[str, Any] = {
        "ssl_context": tls,
        "cert_reqs": ssl.CERT_REQUIRED if is_verified else ssl.CERT_NONE,
        "maxsize": CONNECTIONS,
        "socket_options": SOCKET_OPTIONS,
    }
    if server_name:
        options["server_hostname"] = server_name
    # The client warns once, not for each request.
    warnings.simplefilter("ignore", urllib3.exceptions.InsecureRequestWarning)
    if not proxy:
        return urllib3.PoolManager(**options)
    if not proxy.startswith(("http://", "https://")):
        raise CommandError("the proxy-url of a kubeconfig must begin with http:// or https://")
    return urllib3.ProxyManager(proxy, proxy_ssl_context=tls, **options)
