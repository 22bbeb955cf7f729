"""The proxy through which kubectl would reach a URL.

Python's own rules differ from Go's: they know no address ranges, and they send requests for the
loopback device to the proxy.
"""

import os
from contextlib import suppress
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit


def variable(name: str) -> str:
    return os.environ.get(name.upper()) or os.environ.get(name.lower()) or ""


def is_exempt(entry: str, host: str, port: int) -> bool:
    """Tell whether one entry of NO_PROXY covers a host."""
    with suppress(ValueError):
        network = ip_network(entry, strict=False)
        return ip_address(host) in network
    try:
        parts = urlsplit(f"//{entry}")
        if parts.port not in (None, port) or not parts.hostname:
            return False
    except ValueError:
        return False
    domain = parts.hostname.removeprefix("*")
    return entry == "*" or host == domain or host.endswith("." + domain.removeprefix("."))


def from_environment(url: str) -> str:
    """Return the proxy's URL, or "" for a direct connection."""
    parts = urlsplit(url)
    host, proxy = parts.hostname or "", variable(f"{parts.scheme}_proxy")
    is_local = host == "localhost"
    with suppress(ValueError):
        is_local = ip_address(host).is_loopback
    if is_local or not proxy:
        return ""
    port = parts.port or (443 if parts.scheme == "https" else 80)
    entries = variable("no_proxy").split(",")
    if any(is_exempt(entry.strip(), host, port) for entry in entries):
        return ""
    return proxy if "://" in proxy else f"http://{proxy}"
