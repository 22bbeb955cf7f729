"""Turns a kubeconfig, or a Pod's service account, into authenticated access to an API server."""

import json
import logging
import os
import re
import ssl
import subprocess
from argparse import ArgumentParser
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from storectl.database import describe
from storectl.errors import CommandError, Exit
from storectl.kube import kubeconfig, providers, transport
from storectl.kube.kubeconfig import Entry
from storectl.pki.handshake import Identity

log = logging.getLogger(__name__)

IN_CLUSTER = "in-cluster"
SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
IMPERSONATION = ("as", "as-uid", "as-groups", "as-user-extra")


@dataclass(frozen=True)
class Endpoint:
    server: str
    is_verified: bool
    pool: Any
    authorization: str = field(repr=False)  # the header's value, or empty


def add_arguments(parser: ArgumentParser, purpose: str) -> None:
    text = f'{purpose}; "{IN_CLUSTER}" uses the service account of the Pod'
    parser.add_argument("--kubeconfig", metavar="FILE", help=text)
    parser.add_argument("--context", help="context of the kubeconfig (default: the current one)")


def service_account() -> tuple[Entry, Entry]:
    """Return the cluster and the user that a kubeconfig for this Pod would have."""
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    if not (host and port):
        message = f"{IN_CLUSTER}: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set"
        raise CommandError(message, "Outside a Pod, give --kubeconfig a file.")
    server = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    cluster = {"server": server, "certificate-authority": "ca.crt"}
    return (
        Entry(SERVICE_ACCOUNT / "ca.crt", IN_CLUSTER, cluster),
        Entry(SERVICE_ACCOUNT / "token", IN_CLUSTER, {"tokenFile": "token"}),
    )


def run_plugin(user: Entry) -> tuple[str, Identity | None]:
    """Return the token and the client certificate of a credential plugin; one may be missing."""
    plugin = user.fields["exec"]
    program, version = plugin["command"], plugin["apiVersion"]

    def failure(reason: str) -> CommandError:
        message = f"{user.file}: could not get credentials from {program}: {reason}"
        return CommandError(message, code=Exit.UNAVAILABLE)

    spec = {"interactive": os.isatty(0)}
    request = json.dumps({"apiVersion": version, "kind": "ExecCredential", "spec": spec})
    variables = {each["name"]: each["value"] for each in plugin.get("env") or ()}
    log.debug("running the credential plugin %s", program)  # its arguments can hold a secret
    try:
        done = subprocess.run(
            [program, *(plugin.get("args") or ())],
            capture_output=True,
            errors="replace",
            cwd=user.file.parent,
            env=os.environ | variables | {"KUBERNETES_EXEC_INFO": request},
            check=False,
        )
    except OSError as error:
        raise failure(str(error.strerror)) from None
    if done.returncode != 0:
        raise failure(f"exit status {done.returncode}\n{done.stderr}".strip())
    try:
        response = json.loads(done.stdout)
        if response["apiVersion"] != version:
            raise failure(f"its output does not have apiVersion {version}")
        status, identity = response["status"], None
        if certificate := status.get("clientCertificateData"):
            identity = Identity(certificate.encode(), status["clientKeyData"].encode())
        token = (status.get("token") or "").strip()
    except (AttributeError, KeyError, TypeError, ValueError):
        raise failure("could not decode its output as an ExecCredential") from None
    if not (token or identity):
        raise failure("its output has neither a token nor a certificate")
    return token, identity


def stored_token(user: Entry) -> str:
    token = (user.text("token") or (user.content("tokenFile") or b"").decode()).strip()
    if user.text("tokenFile") and not token:
        raise CommandError(f'{user.file}: tokenFile of "{user.name}" is empty')
    return token


def authenticate(user: Entry) -> tuple[str, Identity | None]:
    """Return the Authorization header and the client certificate."""
    if any(user.fields.get(field) for field in IMPERSONATION):
        raise CommandError(f"{user.file}: impersonation is not supported", "Use another --context.")
    token, identity = providers.token(user) or stored_token(user), None
    if not token and user.fields.get("exec"):
        token, identity = run_plugin(user)
    if not identity and (certificate := user.content("client-certificate")) is not None:
        identity = Identity(certificate, user.content("client-key") or certificate)
    if not token and user.text("username"):
        return transport.basic_login(user.text("username"), user.text("password")), identity
    return token and f"Bearer {token}", identity


def open_endpoint(cluster: Entry, user: Entry) -> Endpoint:
    # Messages name the server, so it must not keep a "USER:PASSWORD@".
    server = re.sub(r"^(\w+://)?[^/]*@", r"\1", cluster.text("server")).rstrip("/")
    if not server:
        raise CommandError(f'{cluster.file}: cluster "{cluster.name}" has no server')
    authorization, identity = authenticate(user)
    trust = cluster.content("certificate-authority")
    is_verified = cluster.fields.get("insecure-skip-tls-verify") is not True
    if "://" not in server:
        server = f"{'https' if trust or identity or not is_verified else 'http'}://{server}"
    pool = transport.open_pool(
        trust,
        identity,
        is_verified=is_verified,
        server_name=cluster.text("tls-server-name"),
        proxy=cluster.text("proxy-url"),
    )
    return Endpoint(server, is_verified, pool, authorization)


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
