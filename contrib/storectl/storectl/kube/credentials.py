"""Turns a kubeconfig, or a Pod's service account, into authenticated access to an API server."""

import os
import re
import ssl
from argparse import ArgumentParser
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from storectl.database import describe
from storectl.errors import CommandError
from storectl.kube import kubeconfig, plugins, providers, proxies, transport
from storectl.kube.kubeconfig import Entry
from storectl.pki.handshake import Identity

Headers = list[tuple[str, str]]  # a name can occur several times

IN_CLUSTER = "in-cluster"
SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")


@dataclass(frozen=True)
class Endpoint:
    context: str
    namespace: str  # of the context
    server: str
    is_verified: bool
    pool: Any
    headers: Headers = field(repr=False)


def add_arguments(parser: ArgumentParser, purpose: str) -> None:
    text = f'{purpose}; "{IN_CLUSTER}" uses the service account of the Pod'
    parser.add_argument("--kubeconfig", metavar="FILE", help=text)
    parser.add_argument("--context", help="context of the kubeconfig (default: the current one)")


def default_kubeconfig() -> str:
    """Return the files that kubectl reads."""
    return os.environ.get("KUBECONFIG") or "~/.kube/config"


def service_account() -> tuple[Entry, Entry, Entry]:
    """Return the context, the cluster and the user that a kubeconfig for this Pod would have."""
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    if not (host and port):
        message = f"{IN_CLUSTER}: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set"
        raise CommandError(message, "Outside a Pod, give --kubeconfig a file.")
    server = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    cluster = {"server": server, "certificate-authority": "ca.crt"}
    path = SERVICE_ACCOUNT / "namespace"
    return (
        Entry(path, IN_CLUSTER, {"namespace": path.read_text().strip() if path.exists() else ""}),
        Entry(SERVICE_ACCOUNT / "ca.crt", IN_CLUSTER, cluster),
        Entry(SERVICE_ACCOUNT / "token", IN_CLUSTER, {"tokenFile": "token"}),
    )


def stored_token(user: Entry) -> str:
    """A file can be rotated, so it comes first.  The token stands in if it cannot be read."""
    token = user.text("token").strip()
    try:
        rotated = (user.content("tokenFile") or b"").decode().strip()
    except CommandError:
        if not token:
            raise
        return token
    if user.text("tokenFile") and not (rotated or token):
        raise CommandError(f'{user.file}: tokenFile of "{user.name}" is empty')
    return rotated or token


def authenticate(user: Entry, cluster: Entry) -> tuple[str, Identity | None]:
    """Return the Authorization header and the client certificate."""
    token, identity = stored_token(user) or providers.token(user), None
    if (certificate := user.content("client-certificate")) is not None:
        identity = Identity(certificate, user.content("client-key") or certificate)
    if not token and user.text("username"):
        return transport.basic_login(user.text("username"), user.text("password")), identity
    if not (token or identity) and user.fields.get("exec"):
        token, identity = plugins.run(user, cluster)
    return token and f"Bearer {token}", identity


def impersonation(user: Entry) -> Headers:
    groups, extra = user.fields.get("as-groups") or [], user.fields.get("as-user-extra") or {}
    if not all(isinstance(values, list) for values in (groups, *extra.values())):
        raise TypeError
    headers = [("User", user.text("as")), ("Uid", user.text("as-uid"))]
    headers += [("Group", group) for group in groups]
    headers += [(f"Extra-{quote(key, safe='')}", item) for key in extra for item in extra[key]]
    if not user.text("as") and any(value for _, value in headers):
        raise CommandError(f'{user.file}: "{user.name}" impersonates without naming a user in "as"')
    return [(f"Impersonate-{name}", value) for name, value in headers if value]


def open_endpoint(context: Entry, cluster: Entry, user: Entry) -> Endpoint:
    # Messages name the server, so it must not keep a "USER:PASSWORD@".
    server = re.sub(r"^(\w+://)?[^/]*@", r"\1", cluster.text("server")).rstrip("/")
    if not server:
        raise CommandError(f'{cluster.file}: cluster "{cluster.name}" has no server')
    trust = cluster.content("certificate-authority")
    is_verified = cluster.fields.get("insecure-skip-tls-verify") is not True
    if "://" not in server:
        has_tls = trust or not is_verified or user.content("client-certificate")
        server = f"{'https' if has_tls else 'http'}://{server}"
    headers, identity = impersonation(user), None
    if urlsplit(server).scheme == "https":  # credentials are never sent in the clear
        authorization, identity = authenticate(user, cluster)
        if authorization:
            headers.append(("Authorization", authorization))
    pool = transport.open_pool(
        trust,
        identity,
        is_verified=is_verified,
        server_name=cluster.text("tls-server-name"),
        proxy=cluster.text("proxy-url") or proxies.from_environment(server),
    )
    namespace = context.text("namespace") or "default"
    return Endpoint(context.name, namespace, server, is_verified, pool, headers)


def load(path: str, context: str | None) -> Endpoint:
    """Read all files again, and run the credential plugin if there is one."""
    try:
        with kubeconfig.checked(path):
            entries = service_account() if path == IN_CLUSTER else kubeconfig.select(path, context)
            return open_endpoint(*entries)
    except ssl.SSLError as error:
        hint = "Use PEM data, and a key without a passphrase."
        raise CommandError(f"{path}: could not load a certificate or key: {error}", hint) from None
    except OSError as error:
        raise CommandError(describe(error)) from None
