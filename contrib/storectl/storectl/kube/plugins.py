"""Runs the credential plugin of a kubeconfig, with the input that kubectl would give it."""

import base64
import json
import logging
import os
import subprocess
from typing import Any

from storectl.errors import CommandError, Exit
from storectl.kube.kubeconfig import Entry
from storectl.pki.handshake import Identity

log = logging.getLogger(__name__)

EXTENSION = "client.authentication.k8s.io/exec"


def describe(cluster: Entry) -> dict[str, Any]:
    """Return what a plugin with provideClusterInfo is told."""
    names = ("server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url")
    fields = {name: cluster.fields.get(name) for name in (*names, "disable-compression")}
    trust = cluster.content("certificate-authority") or b""
    fields["certificate-authority-data"] = base64.b64encode(trust).decode()
    extensions = {e["name"]: e["extension"] for e in cluster.fields.get("extensions") or ()}
    return {k: v for k, v in fields.items() if v} | {"config": extensions.get(EXTENSION)}


def run(user: Entry, cluster: Entry) -> tuple[str, Identity | None]:
    """Return the token and the client certificate; one may be missing."""
    plugin = user.fields["exec"]
    program, version = plugin["command"], plugin["apiVersion"]

    def failure(reason: str, hint: str | None = None) -> CommandError:
        message = f"{user.file}: could not get credentials from {program}: {reason}"
        return CommandError(message, hint, Exit.UNAVAILABLE)

    is_interactive = plugin.get("interactiveMode") != "Never" and os.isatty(0)
    if plugin.get("interactiveMode") == "Always" and not is_interactive:
        raise failure("it needs a terminal as standard input")
    spec: dict[str, Any] = {"interactive": is_interactive}
    if plugin.get("provideClusterInfo"):
        spec["cluster"] = describe(cluster)
    request = {"apiVersion": version, "kind": "ExecCredential", "spec": spec}
    variables = {each["name"]: each.get("value") or "" for each in plugin.get("env") or ()}
    variables["KUBERNETES_EXEC_INFO"] = json.dumps(request, default=str)
    path = user.file.absolute().parent / program if os.sep in program else program
    log.debug("running the credential plugin %s", program)  # its arguments can hold a secret
    try:
        # Standard error is shared, because a plugin asks there for a login.
        done = subprocess.run(
            [path, *(plugin.get("args") or ())],
            stdin=None if is_interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            env=os.environ | variables,
            check=False,
        )
    except OSError as error:
        raise failure(str(error.strerror), plugin.get("installHint")) from None
    if done.returncode != 0:
        raise failure(f"exit status {done.returncode}")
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
