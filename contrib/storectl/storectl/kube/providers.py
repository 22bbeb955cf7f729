"""The auth-providers of a kubeconfig: tokens that are renewed and then saved in that file.

kubectl 1.26 replaced "gcp" and "azure" by credential plugins, so the libraries that they can need
are optional.  Each provider is a function that returns the settings to change.
"""

import base64
import json
import logging
import subprocess
import time
from dataclasses import replace
from datetime import datetime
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
GOOGLE_SCOPES = [
    "https://www.googleapis.com/auth/cloud-platform",
    "https://www.googleapis.com/auth/userinfo.email",
]


class RenewalError(Exception):
    """Its message quotes no token."""


def is_past(expiry: str) -> bool:
    """The expiry is an ISO time, a Unix time, or empty for none."""
    is_iso = "-" in expiry
    seconds = datetime.fromisoformat(expiry).timestamp() if is_iso else float(expiry or "inf")
    return seconds < time.time() + EXPIRY_MARGIN_SECONDS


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
    """See RFC 6749, section 6."""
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


def gcp(settings: Entry) -> dict[str, str]:
    if settings.text("access-token") and not is_past(settings.text("expiry")):
        return {}
    if program := settings.text("cmd-path").strip():
        arguments = settings.text("cmd-args").split()
        words = [program, *arguments] if arguments else program.split()
        log.debug("running %s", words[0])
        done = subprocess.run(words, capture_output=True, errors="replace", check=False)
        if done.returncode != 0:
            raise RenewalError(f"{words[0]} failed: {done.stderr.strip()}")
        new = json.loads(done.stdout)["credential"]
        return {"access-token": new["access_token"], "expiry": new["token_expiry"]}

    from google.auth import default, exceptions
    from google.auth.transport.requests import Request

    try:
        account, _ = default(scopes=GOOGLE_SCOPES)
        account.refresh(Request())
    except exceptions.GoogleAuthError as error:
        raise RenewalError(type(error).__name__) from None
    return {"access-token": account.token, "expiry": f"{account.expiry:%Y-%m-%dT%H:%M:%SZ}"}


def azure(settings: Entry) -> dict[str, str]:
    if not is_past(settings.text("expires-on")):
        return {}

    import adal

    authority = f"https://login.microsoftonline.com/{settings.text('tenant-id')}"
    server = settings.text("apiserver-id") or "00000002-0000-0000-c000-000000000000"
    try:
        context = adal.AuthenticationContext(authority, api_version="1.0")
        new = context.acquire_token_with_refresh_token(
            settings.text("refresh-token"), settings.text("client-id"), server
        )
    except adal.AdalError as error:
        raise RenewalError(type(error).__name__) from None
    return {"access-token": new["accessToken"], "expires-on": new["expiresOn"]}


# The function, the setting with the token, and the optional Python packages.
PROVIDERS = {
    "oidc": (oidc, "id-token", ""),
    "gcp": (gcp, "access-token", "google-auth and requests"),
    "azure": (azure, "access-token", "adal"),
}


def save(user: Entry, settings: dict[str, Any]) -> None:
    """A refresh token may be valid only once, so kubectl needs the new one."""
    log.debug('saving the renewed token of user "%s" in %s', user.name, user.file)
    document = kubeconfig.read(user.file)
    if saved := kubeconfig.find({user.file: document}, "user", user.name):
        saved.fields["auth-provider"]["config"] = settings
        write_file(user.file, yaml.safe_dump(document).encode())


def token(user: Entry) -> str:
    """Return "" if the user has none of these providers."""
    provider = user.fields.get("auth-provider") or {}
    if provider.get("name") not in PROVIDERS:
        return ""
    renew, key, packages = PROVIDERS[provider["name"]]
    settings = replace(user, fields=provider.get("config") or {})
    message = f'{user.file}: could not renew the token of "{user.name}"'
    try:
        changes = renew(settings)
    except ImportError:
        if not packages:
            raise
        hint = "Install that for the Python that runs storectl, or use a credential plugin."
        raise CommandError(f"{message} without {packages}", hint) from None
    except (RenewalError, AttributeError, KeyError, TypeError, ValueError) as error:
        reason = error if isinstance(error, RenewalError) else "invalid setting or response"
        hint = "Log in to the identity provider again."
        raise CommandError(f"{message}: {reason}", hint, Exit.UNAVAILABLE) from None
    if changes:
        save(user, settings.fields | changes)
    return changes.get(key) or settings.text(key)
