"""The auth-provider "oidc" of a kubeconfig: a token that is renewed and saved in that file."""

import base64
import json
import logging
import time
from dataclasses import replace
from typing import Any
from urllib.parse import quote_plus, urlencode

import yaml

from storectl.errors import CommandError, Exit
from storectl.files import write_file
from storectl.kube import kubeconfig, proxies, transport
from storectl.kube.kubeconfig import Entry

log = logging.getLogger(__name__)

EXPIRY_MARGIN_SECONDS = 10
TIMEOUT_SECONDS = 30
# The credential plugins that replace the providers that kubectl has dropped.
PLUGINS = {"gcp": "gke-gcloud-auth-plugin", "azure": "kubelogin"}


class RenewalError(Exception):
    """Its message quotes no token."""


def is_past(expiry: str) -> bool:
    """The expiry is a Unix time, or empty for none."""
    return float(expiry or "inf") < time.time() + EXPIRY_MARGIN_SECONDS


def request(pool: Any, url: str, headers: dict[str, str], form: str | None = None) -> Any:
    from urllib3.exceptions import HTTPError

    if not url.startswith("https://"):
        raise RenewalError("the identity provider does not use https://")
    method, headers = "POST" if form else "GET", headers | {"Accept": "application/json"}
    options = {"retries": False, "redirect": False, "timeout": TIMEOUT_SECONDS}
    try:
        response = pool.urlopen(method, url, headers=headers, body=form, **options)
    except HTTPError as error:
        raise RenewalError(error) from None
    if response.status != 200:
        raise RenewalError(f"HTTP status {response.status}")
    return json.loads(response.data)


def oidc(settings: Entry) -> dict[str, str]:
    """Return the settings to change.  See RFC 6749, section 6."""
    if current := settings.text("id-token"):
        _, claims, _ = current.split(".")
        if not is_past(str(json.loads(base64.urlsafe_b64decode(f"{claims}==")).get("exp", ""))):
            return {}
    client, secret, refresh = map(settings.text, ("client-id", "client-secret", "refresh-token"))
    form = {"grant_type": "refresh_token", "refresh_token": refresh, "client_id": client}
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    if secret:
        headers["Authorization"] = transport.basic_login(quote_plus(client), quote_plus(secret))
    issuer = settings.text("idp-issuer-url").rstrip("/")
    trust = settings.content("idp-certificate-authority")
    pool = transport.open_pool(trust, proxy=proxies.from_environment(issuer))
    metadata = request(pool, f"{issuer}/.well-known/openid-configuration", {})
    new = request(pool, metadata["token_endpoint"], headers, urlencode(form))
    return {"id-token": new["id_token"], "refresh-token": new.get("refresh_token") or refresh}


def save(user: Entry, settings: dict[str, Any]) -> None:
    """A refresh token may be valid only once, so kubectl needs the new one."""
    log.debug('saving the renewed token of user "%s" in %s', user.name, user.file)
    document = kubeconfig.read(user.file)
    if saved := kubeconfig.find({user.file: document}, "user", user.name):
        saved.fields["auth-provider"]["config"] = settings
        write_file(user.file, yaml.safe_dump(document).encode())


def token(user: Entry) -> str:
    """Return "" if the user has no such provider."""
    provider = user.fields.get("auth-provider") or {}
    name = provider.get("name")
    if name in PLUGINS:
        raise CommandError(
            f'{user.file}: the auth-provider "{name}" of "{user.name}" is not supported',
            f"Use the credential plugin {PLUGINS[name]}, as kubectl does.",
        )
    if name != "oidc":
        return ""
    settings = replace(user, fields=provider.get("config") or {})
    message = f'{user.file}: could not renew the token of "{user.name}"'
    try:
        changes = oidc(settings)
    except (RenewalError, AttributeError, KeyError, TypeError, ValueError) as error:
        reason = error if isinstance(error, RenewalError) else "invalid setting or response"
        hint = "Log in to the identity provider again."
        raise CommandError(f"{message}: {reason}", hint, Exit.UNAVAILABLE) from None
    if changes:
        save(user, settings.fields | changes)
    return changes.get("id-token") or settings.text("id-token")
