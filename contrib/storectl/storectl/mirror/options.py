"""What the two kinds of mirror are to do.  The fields are the options of "storectl mirror"."""

from dataclasses import dataclass

from storectl.options import CommonOptions


@dataclass(kw_only=True)
class MirrorOptions(CommonOptions):
    relist: bool
    compare_interval: float


@dataclass(kw_only=True)
class EtcdOptions(MirrorOptions):
    source: str  # URLs, separated by commas
    prefix: bytes  # in the source
    destination: bytes  # the prefix in the store
    from_ca: str | None
    from_cert: str | None
    from_key: str | None
    advance_revisions: bool
    cutover: bool
    history: str | None
    without_users: bool
    yes: bool


@dataclass(kw_only=True)
class ApiOptions(MirrorOptions):
    kubeconfig: str
    context: str | None
    kinds: list[str]
    skip_kinds: list[str]
    namespaces: list[str]
    wide_kinds: list[str]  # mirrored in all namespaces anyway
    helm_values: bool
    secret_values: bool
