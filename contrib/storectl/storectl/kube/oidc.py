"""The auth-provider "oidc": an ID token that is renewed and saved in the kubeconfig."""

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
from storectl.kube import kubeconfig, transport
from storectl.kube.kubeconfig import Entry

log = logging.getLogger(__name__)

EXPIRY_MARGIN_SECONDS = 10
TIMEOUT_SECONDS = 30


def is_expired(token: str) -> bool:
    _, payload, _ = token.split(".")
    claims = json.loads(base64.urlsafe_b64decode(f"{payload}=="))
    return "exp" in claims and claims["exp"] < time.time() + EXPIRY_MARGIN_SECONDS


def renew(settings: Entry) -> dict[str, str]:
    """Return the settings that change; see RFC 6749, section 6."""
    import urllib3

    pool = transport.open_pool(settings.content("idp-certificate-authority"))

    def failure(reason: object) -> CommandError:
        message = f'{settings.file}: could not renew the token of "{settings.name}": {reason}'
        return CommandError(message, "Log in to the identity provider again.", Exit.UNAVAILABLE)

    def request(method: str, url: str, headers: dict[str, str], body: str | None = None) -> Any:
        if not url.startswith("https://"):
            raise failure("the identity provider does not use https://")
        options = {"retries": False, "redirect": False, "timeout": TIMEOUT_SECONDS}
        headers = headers | {"Accept": "application/json"}
        response = pool.urlopen(method, url, headers=headers, body=body, **options)
        if response.status != 200:
            raise failure(f"HTTP status {response.status}")
        return json.loads(response.data)

    log.debug('renewing the ID token of user "%s"', settings.name)
    client, secret, refresh = map(settings.text, ("client-id", "client-secret", "refresh-token"))
    form = {"grant_type": "refresh_token", "refresh_token": refresh, "client_id": client}
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    if secret:
        headers |= urllib3.make_headers(basic_auth=f"{quote_plus(client)}:{quote_plus(secret)}")
    issuer = settings.text("idp-issuer-url").rstrip("/")
    try:
        provider = request("GET", f"{issuer}/.well-known/openid-configuration", {})
        new = request("POST", provider["token_endpoint"], headers, urlencode(form))
        return {"id-token": new["id_token"], "refresh-token": new.get("refresh_token") or refresh}
    except urllib3.exceptions.HTTPError as error:
        raise failure(error) from None
    except (AttributeError, KeyError, TypeError, ValueError):
        raise failure("the identity provider's response is invalid") from None


def token(user: Entry) -> str:
    settings = replace(user, fields=user.fields["auth-provider"]["config"])
    if (current := settings.text("id-token")) and not is_expired(current):
        return current
    renewed = renew(settings)
    # A refresh token may be valid only once, so kubectl needs the new one.
    document = kubeconfig.read(user.file)
    if saved := kubeconfig.find({user.file: document}, "user", user.name):
        saved.fields["auth-provider"]["config"].update(renewed)
        write_file(user.file, yaml.safe_dump(document).encode())
    return renewed["id-token"]
