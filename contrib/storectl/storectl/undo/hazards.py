"""Finds the objects that would harm a cluster if their bytes were written behind its API server."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache

from storectl.database import Session
from storectl.errors import CommandError
from storectl.kube.client import Object
from storectl.kube.objects import dig, entries
from storectl.manifest.kinds import DEFINITION, plural
from storectl.undo.states import RESTORE, State, can_read, listing

REFUSED = "refuse: "
THROUGH_API = "Add --kubeconfig to restore through the API server."
ADVICE = {
    "its encryption key may be retired": "An API server that lacks the key can no longer list the"
    " kind. If every API server's EncryptionConfiguration has it, add --encryption-key {keys}.",
    "its API version may be dropped": "An API server that lacks the version can no longer list the"
    " kind. Add --kubeconfig, or print the object with -o yaml and convert it.",
    "its definition is deleted": "Undelete the CustomResourceDefinition instead.",
    "its address is taken": THROUGH_API,
    "its node port cannot be reserved": THROUGH_API,
    "its owner is gone": f"The garbage collector would delete it. {THROUGH_API}",
    "a running garbage collector may delete it": "The collector remembers deleted uids. "
    f"{THROUGH_API} To keep the uids, stop kube-controller-manager and add --controllers-stopped.",
}
PLAIN = "identity"  # the provider that does not encrypt

OF_KIND = "FROM store.keys WHERE (origin, api_group, kind) = (%s, %s, %s)"
ENCRYPTIONS = f"""SELECT DISTINCT substring(encode(substring(value FOR 400), 'escape'),
    '^k8s:enc:[^:]*:[^:]*:[^:]*') AS encryption {OF_KIND}"""
DEFINITIONS = """
    SELECT object #> '{spec,names}' AS names, object #> '{status,storedVersions}' AS stored,
        jsonb_path_query_array(object, '$.spec.versions[*].name') AS versions, revision
    FROM (SELECT origin, api_group, kind, name, object, NULL AS revision FROM store.objects
        UNION ALL SELECT origin, api_group, kind, name,
            store.decode(previous_value, 0, api_group, kind_version, kind, NULL, name), revision
        FROM store.key_history WHERE previous_value IS NOT NULL) AS o
    WHERE (origin, api_group, kind) = (%s, %s, %s) AND substring(name, '[.](.*)') = %s
"""
LIVE_OWNERS = """
    SELECT kind, name, uid::text, create_revision FROM store.keys
    WHERE origin = %s AND (namespace = %s OR namespace IS NULL) AND kind <> 'Event'
"""
IS_LEADING = """
    SELECT true FROM store.key_history WHERE NOT deleted AND at > now() - interval '15 s'
        AND (kind, namespace, name) = ('Lease', 'kube-system', 'kube-controller-manager')
        AND origin = %s LIMIT 1
"""


def key_name(state: State) -> str:
    return state.encryption.rpartition(":")[2] if state.encryption else PLAIN


def alias(kind: object, name: object) -> str:
    """Stands for the uid of an encrypted object, whose stored kind may be a plural."""
    text = str(kind or "-")
    return f"{text if text.islower() else plural(text)}/{name}"


def addresses(service: Object) -> set[str]:
    listed = dig(service, "spec", "clusterIPs")
    found = [dig(service, "spec", "clusterIP"), *(listed if isinstance(listed, list) else [])]
    return {address for address in found if isinstance(address, str)} - {"", "None"}


def check_not_mirrored(session: Session, origin: str) -> None:
    """If this role cannot see the mirror, the server still refuses the writes."""
    query = "SELECT true FROM store.mirrors WHERE state <> 'finished' AND starts_with(%s, prefix)"
    if can_read(session, "store.mirrors") and session.value(query, f"{origin}/"):
        message = f'origin "{origin}" is a mirror, so this would change only the copy'
        raise CommandError(message, THROUGH_API)


@dataclass(kw_only=True)
class Assurances:
    """The options with which the user rules out a hazard."""

    controllers_stopped: bool
    encryption_key: list[str]


class Hazards:
    def __init__(
        self, session: Session, origin: str, plan: list[State], options: Assurances
    ) -> None:
        self.origin = origin
        self.options = options
        self.restored = [state for state in plan if state.action == RESTORE]
        self.names = {state.uid or alias(state.kind, state.name) for state in self.restored}
        self.definition = next((s for s in self.restored if s.type == DEFINITION), None)
        self.rows: Callable[..., list[Object]] = cache(session.rows)
        self.live_owners = cache(self.read_owners)

    def read_owners(self, namespace: str | None) -> dict[str, int]:
        rows = self.rows(LIVE_OWNERS, self.origin, namespace)
        return {r["uid"] or alias(r["kind"], r["name"]): r["create_revision"] for r in rows}

    def of_kind(self, query: str, state: State) -> set[object]:
        rows = self.rows(query, self.origin, *state.type)
        return {value for row in rows for value in row.values()}

    def encryption(self, state: State) -> Iterator[str]:
        """Only a live value of the kind shows that the API servers still have a key."""
        live = self.of_kind(ENCRYPTIONS, state)
        if state.encryption not in live and (live or state.encryption):
            if key_name(state) not in self.options.encryption_key:
                yield "its encryption key may be retired"

    def version(self, state: State) -> Iterator[str]:
        if state.type == DEFINITION:
            return
        rows = self.rows(DEFINITIONS, self.origin, *DEFINITION, state.group)
        rows = [r for r in rows if state.kind in (dig(r["names"], n) for n in ("kind", "plural"))]
        # A definition that is restored too counts as live.
        wanted = (None, self.definition.replaced) if self.definition else (None,)
        live = next((row for row in rows if row["revision"] in wanted), None)
        if live:
            accepted = set(live["stored"] or live["versions"])
            # An encrypted value can have any version that its definition has had since.
            since = [row for row in rows if (row["revision"] or 0) > (state.revision or 0)]
            earlier = {version for row in since for version in row["stored"] or row["versions"]}
            if not accepted >= (earlier if state.is_unreadable else {state.version}):
                yield "its API version may be dropped"
        elif rows:
            yield "its definition is deleted"
        elif not state.is_unreadable:
            used = self.of_kind(f"SELECT DISTINCT kind_version {OF_KIND}", state)
            if used and state.version not in used:
                yield "its API version may be dropped"

    def allocations(self, state: State) -> Iterator[str]:
        if state.type != ("", "Service"):
            return
        query = f"SELECT store.decode(value) AS object {OF_KIND}"
        live = self.rows(query, self.origin, *state.type)
        if any(addresses(state.object) & addresses(row["object"]) for row in live):
            yield "its address is taken"
        if any(port.get("nodePort") for port in entries(state.object, "spec", "ports")):
            yield "its node port cannot be reserved"

    def ownership(self, state: State) -> Iterator[str]:
        """An owner that is younger than this state has been deleted and restored before."""
        if not state.owners:
            return
        live = self.live_owners(state.namespace)
        wanted = {owner["uid"] for owner in state.owners}
        wanted |= {alias(owner.get("kind"), owner.get("name")) for owner in state.owners}
        created = [live[name] for name in wanted if name in live]
        if any(revision < state.began for revision in created):
            return
        if not created and wanted.isdisjoint(self.names):
            yield "its owner is gone"
        elif not self.options.controllers_stopped:
            yield "a running garbage collector may delete it"

    def mark(self) -> None:
        for state in self.restored:
            checks = self.encryption, self.version, self.allocations, self.ownership
            if reason := next((reason for check in checks for reason in check(state)), None):
                state.action = REFUSED + reason


def mark(session: Session, origin: str, plan: list[State], options: Assurances) -> None:
    if options.controllers_stopped and session.value(IS_LEADING, origin):
        message = "kube-controller-manager has renewed its Lease in the last 15 s"
        raise CommandError(message, "Stop all of its replicas, and repeat the command.")
    Hazards(session, origin, plan, options).mark()


def refuse(plan: list[State]) -> None:
    refused = [state for state in plan if state.action.startswith(REFUSED)]
    if not refused:
        return
    hints = []
    for reason, advice in ADVICE.items():
        if states := [state for state in refused if state.action == REFUSED + reason]:
            keys = " --encryption-key ".join(sorted(set(map(key_name, states))))
            hints.append(f"{listing(states)}: {reason}. {advice.format(keys=keys)}")
    if any(state.action == RESTORE for state in plan):
        hints.append("To restore only the others, use --kind or --exclude.")
    raise CommandError(
        f"cannot safely write {listing(refused)}; nothing was restored", "\n".join(hints)
    )
