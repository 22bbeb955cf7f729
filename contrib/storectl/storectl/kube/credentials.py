"""Reads a kubeconfig or a Pod's service account, by means of the Kubernetes client library."""

import logging
import os
from argparse import ArgumentParser
from typing import Any

from storectl.database import describe
from storectl.errors import CommandError, Exit

IN_CLUSTER = "in-cluster"
IMPERSONATION = ("as", "as-uid", "as-groups", "as-user-extra")


class LibraryErrors(logging.Handler):
    """The library only logs that a credential plugin failed, and continues anonymously."""

    def __init__(self) -> None:
        super().__init__(logging.ERROR)
        self.messages: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.messages.append(record.getMessage())


def add_arguments(parser: ArgumentParser, purpose: str) -> None:
    text = f'{purpose}; "{IN_CLUSTER}" uses the service account of the Pod'
    parser.add_argument("--kubeconfig", metavar="FILE", help=text)
    parser.add_argument("--context", help="context of the kubeconfig (default: the current one)")


def read_kubeconfig(path: str, context: str | None, configuration: Any) -> None:
    from kubernetes.config.kube_config import KubeConfigLoader, KubeConfigMerger

    if not any(os.path.exists(os.path.expanduser(part)) for part in path.split(os.pathsep)):
        raise CommandError(f"{path}: No such file or directory")
    files = KubeConfigMerger(path)
    for section in "clusters", "contexts", "users":
        for entry in files.config.value[section]:
            # For its error messages, the library names each entry after its whole content.
            entry.name = f'{section} entry "{entry.value["name"]}"'
    loader = KubeConfigLoader(
        files.config, context, config_base_path=None, config_persister=files.save_changes
    )
    # The library ignores these fields.
    names = loader.current_context["context"]
    cluster = files.config["clusters"].get_with_name(names["cluster"])["cluster"]
    user = files.config["users"].get_with_name(names.get("user"), safe=True)
    if user and any(field in (user.safe_get("user") or ()) for field in IMPERSONATION):
        raise CommandError(f"{path}: impersonation is not supported", "Use another --context.")
    if "server" not in cluster:
        raise CommandError(f'{path}: cluster "{names["cluster"]}" has no server')
    loader.load_and_set(configuration)
    configuration.proxy = cluster.safe_get("proxy-url")
    configuration.tls_server_name = cluster.safe_get("tls-server-name")


def load(path: str, context: str | None) -> Any:
    """Return the library's Configuration, with fresh credentials."""
    try:
        import kubernetes
        import yaml
    except ImportError:
        hint = "Install the package python3-kubernetes."
        raise CommandError("--kubeconfig requires the Kubernetes client library", hint) from None

    configuration, errors = kubernetes.client.Configuration(), LibraryErrors()
    configuration.tls_server_name = None
    logging.getLogger().addHandler(errors)
    try:
        if path == IN_CLUSTER:
            kubernetes.config.load_incluster_config(configuration, try_refresh_token=False)
        else:
            read_kubeconfig(path, context, configuration)
    except kubernetes.config.ConfigException as error:
        raise CommandError(f"{path}: {error}") from None
    except OSError as error:
        raise CommandError(describe(error)) from None
    except (yaml.YAMLError, AttributeError, KeyError, TypeError, ValueError):
        # The parser's message would quote the file, and with it a token.
        hint = 'Check it with "kubectl config view".'
        raise CommandError(f"{path} is not a valid kubeconfig", hint) from None
    finally:
        logging.getLogger().removeHandler(errors)
    if errors.messages:
        message = f"{path}: could not get credentials: {errors.messages[0]}"
        raise CommandError(message, code=Exit.UNAVAILABLE)
    # The hook would run a plugin for every request in the last 5 minutes of a token.
    configuration.refresh_api_key_hook = None
    return configuration
