"""Pools of HTTP connections.  urllib3 is slow to import, so only their users import it."""

import base64
import socket
import ssl
import warnings
from importlib import import_module
from typing import Any
from urllib.parse import unquote, urlsplit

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


def header_list(single: dict[str, str], repeatable: list[tuple[str, str]]) -> Any:
    """Return headers for a request.  Python sends their text as Latin-1, and Go expects UTF-8."""
    from urllib3.response import HTTPHeaderDict

    headers = HTTPHeaderDict(single)
    for name, value in repeatable:
        headers.add(name, value.encode().decode("latin-1"))
    return headers


def open_proxy(url: str, options: dict[str, Any]) -> Any:
    """The URL may hold a password, which no message must quote."""
    import urllib3

    parts = urlsplit(url)
    address = parts.netloc.rpartition("@")[2]
    if parts.scheme not in ("http", "https", "socks5", "socks5h") or not parts.hostname:
        raise CommandError("the URL of a proxy must begin with http://, https:// or socks5://")
    port = parts.port  # raises ValueError without the text that urllib3's error would have
    name, password = unquote(parts.username or ""), unquote(parts.password or "")
    if parts.scheme.startswith("socks5"):
        import_module("socks")  # if it is missing, urllib3 prints a warning of its own
        from urllib3.contrib.socks import SOCKSProxyManager

        address += "" if port else ":1080"
        # With "socks5h", the proxy resolves the server's name, as it does for kubectl.
        return SOCKSProxyManager(f"socks5h://{address}", name or None, password or None, **options)
    return urllib3.ProxyManager(
        f"{parts.scheme}://{address}",
        proxy_headers={"Proxy-Authorization": basic_login(name, password)} if name else {},
        proxy_ssl_context=options["ssl_context"],
        **options,
    )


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
        "ca_certs": None,  # Debian's urllib3 would add the CAs of the system, at each connection
        "cert_reqs": ssl.CERT_REQUIRED if is_verified else ssl.CERT_NONE,
        "maxsize": CONNECTIONS,
        "socket_options": SOCKET_OPTIONS,
    }
    if server_name:
        options["server_hostname"] = server_name
    # The client warns once, not for each request.
    warnings.simplefilter("ignore", urllib3.exceptions.InsecureRequestWarning)
    return open_proxy(proxy, options) if proxy else urllib3.PoolManager(**options)
