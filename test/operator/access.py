"""An episode of changes to access, among failures, backups and large deletions.

After each step, every credential that was ever issued tries everything on every running member.
A right that the model lacks is a violation at once.  One that it has may take a while, because
a member that has just returned does not serve yet.
"""

import base64
import copy
import hashlib
import json
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from random import Random

import psycopg2

from access_model import Caller, Credential, Model, Right
from checks import Violation
from machine import Machine
from observer import Client
from routine import shuffled
from runbook import ATTEMPTS, KILL_PROBABILITY, NEVER, STEPS, Runbook
from waiting import holds_within, wait_until

N_STEPS = 10
# What a repeated revocation says if a wider grant remains.
ALREADY_DONE = "another one gives it this access"
# Together these exceed the size from which a deletion runs beside other writes.
BULK_KEYS, BULK_BYTES = 6, 400_000
# More entries than a leader keeps in memory for a member that it cannot reach.
QUEUED_ENTRIES = 200
FILL_LOG = """
    SELECT count(*) FROM generate_series(1, 50) i, LATERAL store.put(jsonb_build_object(
        'apiVersion', 'v1', 'kind', 'Filler', 'metadata', jsonb_build_object('name', 'filler'),
        'data', (SELECT string_agg(md5(random() || ' ' || i || ' ' || n), '')
            FROM generate_series(1, 100) n)))
"""


def field(number: int, value: bytes) -> bytes:
    """Encode a protobuf field, with a length of three bytes."""
    n = len(value)
    return bytes([8 * number + 2, n & 127 | 128, n >> 7 & 127 | 128, n >> 14]) + value


class Episode:
    def __init__(self, runbook: Runbook, choices: Random) -> None:
        self.runbook, self.site, self.choices = runbook, runbook.site, choices
        number = next(self.site.numbers)
        self.tenant, self.app, self.user, self.job = (
            f"{name}{number}" for name in ("tenant", "app", "user", "job")
        )
        self.namespaces = [f"shop{number}", f"pay{number}"]
        self.prefixes = [f"/{self.tenant}/", f"/{self.app}/"]
        self.model = Model()
        self.issued: list[Credential] = []
        self.callers: dict[tuple[Credential, Machine], Caller] = {}
        self.down: Machine | None = None

    def running(self) -> list[Machine]:
        return [machine for machine in self.site.members.values() if machine is not self.down]

    def entry(self) -> Client:
        client = self.site.clients[self.choices.choice(self.running())]
        wait_until(f"{client.machine} serves", client.serves)
        return client

    def sql(self, query: str, *arguments: object) -> None:
        """All statements here can be repeated, as after an election."""
        client = self.entry()
        self.site.say(f"{client.machine}=# {query} {str(arguments)[:200]}")

        def succeeds() -> bool:
            try:
                client.query(query, *arguments)
            except psycopg2.Error as error:
                self.site.say(str(error))
                return False
            return True

        wait_until(f"{query} succeeds", succeeds)

    def storectl(self, *words: str) -> None:
        """Kill a command at random points, and then repeat it until it succeeds."""
        self.entry()
        for attempt in range(2 * ATTEMPTS):
            is_killed = attempt < ATTEMPTS and self.choices.random() < KILL_PROBABILITY
            kill_at = self.choices.randint(1, STEPS[words[0]]) if is_killed else NEVER
            result = self.runbook.run(*words, kill_at=kill_at)
            if result.code == 0 or (attempt and ALREADY_DONE in result.output):
                return
        raise Violation("progress", f"storectl {' '.join(words)} keeps failing: {result.output}")

    def issue(self, role: str, password: str | None = None) -> None:
        """Note that a role has a new password, or that its directory has a new certificate."""
        secret = password or self.site.new_path(f"credentials-{role}")
        if not password:
            shutil.copytree(self.site.certs / role, secret)
        self.model.current[role] = Credential(role, secret)
        self.model.grants.setdefault(role, set())
        self.issued.append(self.model.current[role])

    def forget(self, role: str) -> None:
        del self.model.current[role], self.model.grants[role]

    def restart_clients(self) -> None:
        self.site.workload.reconnect()
        for caller in self.callers.values():
            caller.hang_up()

    def compare(self, caller: Caller) -> bool:
        found = caller.object_rights(self.namespaces) | caller.key_rights(self.prefixes)
        wanted = self.model.rights(caller.credential)
        if excess := found - wanted:
            raise Violation("access", f"{caller.host} gives {caller.credential} {sorted(excess)}")
        return found == wanted

    def check(self, reconnecting: float = 0.2) -> None:
        """Most connections stay open from step to step."""
        pairs = [(each, machine) for each in self.issued for machine in self.running()]
        callers = [self.callers.setdefault(pair, Caller(*pair)) for pair in pairs]
        for caller in callers:
            if self.choices.random() < reconnecting:
                caller.hang_up()
        for caller in [each for each in callers if not self.compare(each)]:
            rights = sorted(self.model.rights(caller.credential))
            expectation = f"{caller.host} gives {caller.credential} {rights}"
            wait_until(expectation, partial(self.compare, caller))

    def begin(self) -> None:
        for namespace in self.namespaces:
            metadata = {"name": "present", "namespace": namespace}
            probe = {"apiVersion": "v1", "kind": "Probe", "metadata": metadata}
            self.sql("SELECT store.put(%s)", json.dumps(probe))
        self.storectl("certs", "--client", self.app, "--client", self.job)
        self.storectl("grant", self.job, "backup", "--create")
        self.storectl("grant", self.app, "write-keys", "--prefix", self.prefixes[1], "--create")
        self.issue(self.app)
        self.model.grants[self.app].add(("write-keys", self.prefixes[1]))
        self.change_password()
        self.churn_tenant()

    # Changes of access

    def toggle(self) -> tuple[str, Right, bool]:
        """Choose a role and a grant.  Give or take it in the model, and return which."""
        role = self.choices.choice(sorted(self.model.grants.keys() - {self.tenant}))
        rights = [(level, scope) for level in ("read", "write") for scope in self.namespaces]
        if role == self.app:
            rights += [(f"{level}-keys", p) for level in ("read", "write") for p in self.prefixes]
        held = self.model.grants[role]
        right = self.choices.choice(
            sorted(held) if held and self.choices.random() < 0.4 else rights
        )
        held ^= {right}
        return role, right, right in held

    def change_grant(self) -> None:
        role, (access, scope), is_given = self.toggle()
        option = "--prefix" if access.endswith("-keys") else "--namespace"
        self.storectl("grant", role, access, option, scope, *([] if is_given else ["--revoke"]))

    def change_grant_in_sql(self) -> None:
        self.set_grant(*self.toggle())

    def set_grant(self, role: str, right: Right, is_given: bool) -> None:
        access, scope = right
        function = "grant_access" if is_given else "revoke_access"
        argument = "key" if access.endswith("-keys") else "namespace"
        self.sql(f"SELECT store.{function}(%s, %s, {argument} => %s)", role, access, scope)

    def change_password(self) -> None:
        password = base64.b64encode(self.choices.randbytes(9)).decode()
        self.sql("SELECT store.put_role(%s, %s)", self.user, password)
        self.issue(self.user, password)
        if not self.model.grants[self.user]:
            query = "SELECT store.grant_access(%s, 'write', namespace => %s)"
            self.sql(query, self.user, self.namespaces[0])
            self.model.grants[self.user].add(("write", self.namespaces[0]))

    def drop_role(self) -> None:
        if self.user in self.model.current:
            self.storectl("grant", self.user, "--drop")
            self.forget(self.user)

    def revoke_certificate(self) -> None:
        self.storectl("certs", "--revoke", self.app)
        self.issue(self.app)

    def churn_tenant(self) -> None:
        if self.tenant not in self.model.current:
            self.storectl("tenant", "add", self.tenant, "--max-keys", "100")
            self.issue(self.tenant)
            self.model.grants[self.tenant].add(("write-keys", self.prefixes[0]))
        elif self.choices.random() < 0.3:
            self.storectl("tenant", "add", self.tenant, "--new-key")
            self.issue(self.tenant)
        else:
            self.fill(self.prefixes[0])
            self.storectl("tenant", "delete", self.tenant)
            self.forget(self.tenant)
            self.model.grants[self.app] -= {
                (access, self.prefixes[0]) for access in ("read-keys", "write-keys")
            }

    def rotate(self) -> None:
        """Afterwards a member may be wiped, and get the directory that trusts both CAs."""
        self.boot()
        for step in ("trust", "reissue", "drop"):
            self.storectl("certs", "--rotate-ca", step)
            if step == "reissue":
                self.site.delivered.clear()
            for name in shuffled(self.site, self.choices):
                self.runbook.init(name)
            if step != "drop":
                self.restart_clients()
        self.storectl("certs", "--rotate-ca", "finish")
        for role in sorted(self.model.current.keys() - {self.user}):
            self.issue(role)
        if self.choices.random() < 0.5:
            self.check()
            self.wipe()

    # Circumstances

    def fill(self, prefix: str) -> None:
        for number in range(BULK_KEYS):
            key, value = f"{prefix}{number}".encode(), self.choices.randbytes(BULK_BYTES)
            request = field(1, key) + field(2, value)
            self.sql("SELECT store_internal.etcd_call('KV/Put', %s)", request)

    def during_deletion(self) -> None:
        self.fill("/bulk/")
        request = field(1, b"/bulk/") + field(2, b"/bulk0")
        with ThreadPoolExecutor(1) as pool:
            client = Client(self.entry().machine)
            client.query("SET store.request_timeout = '20s'")
            query = "SELECT get_byte(store_internal.etcd_call('KV/DeleteRange', %s), 0)"
            deletion = pool.submit(client.query, query, request)
            self.choices.choice([self.change_grant_in_sql, self.change_password])()
            self.site.say(f"the deletion ends with {deletion.result()}")
        if client.query("SELECT key FROM store.keys WHERE key LIKE '/bulk/%'"):
            raise Violation("access", "a change of access has interrupted a large deletion")
        client.connection.close()

    def during_backup(self) -> None:
        client = self.entry()
        client.query("SELECT store.await_access()")
        caller = Caller(Credential(self.job, self.site.certs / self.job), client.machine)
        with closing(caller.connect()) as session, session.cursor("backup") as cursor:
            cursor.execute("SELECT store.snapshot_with_history()")
            content = bytes(cursor.fetchone()[0])
            self.choices.choice([self.change_grant, self.change_password, self.churn_tenant])()
            content += b"".join(row[0] for row in cursor)
        if hashlib.sha256(content[:-32]).digest() != content[-32:]:
            raise Violation("access", "a change of access has spoiled a backup")

    def boot(self) -> None:
        if self.down is not None:
            self.site.boot(self.down)
            self.down = None
            self.check()

    def miss_changes(self) -> None:
        """Stop a member, or start the one that is down."""
        if self.down is not None:
            self.boot()
            return
        self.down = self.choices.choice(self.running())
        self.site.crash(self.down)
        self.choices.choice(self.changes())()

    def set_app_grants(self, rights: set[Right]) -> None:
        held = self.model.grants[self.app]
        for right in [*sorted(rights - held), *sorted(held - rights)]:
            self.set_grant(self.app, right, right in rights)
        self.model.grants[self.app] = rights

    def configure_segments(self, size: str) -> None:
        for machine in self.running():
            self.site.clients[machine].query(f"ALTER SYSTEM SET store.log_segment_size = {size}")
            self.site.clients[machine].query("SELECT pg_reload_conf()")

    def compact_log(self) -> None:
        """Write until the reachable members have dropped all current entries from their logs."""
        clients = [self.site.clients[machine] for machine in self.running()]
        last = max(each.query("SELECT last_index FROM store.status")[0][0] for each in clients)

        def is_compacted() -> bool:
            self.sql(FILL_LOG)
            query = "SELECT first_index > %s FROM store.status"
            return all(each.query(query, last + QUEUED_ENTRIES)[0][0] for each in clients)

        wait_until("the Raft log is compacted", is_compacted)

    def miss_revocation(self) -> None:
        """A member learns of a revocation from a Raft snapshot, while its clients stay connected.

        The role keeps a grant of each kind.  Otherwise its privileges in the catalog would
        change, and that alone makes sessions discard their cached grants.
        """
        site = self.site
        self.boot()
        kinds = [
            [(access, scope) for scope in scopes]
            for access, scopes in (("write", self.namespaces), ("write-keys", self.prefixes))
        ]
        self.set_app_grants({right for rights in kinds for right in rights})
        self.check()
        late = self.down = self.choices.choice(self.running())
        caller = self.callers[self.model.current[self.app], late]
        session, log = caller.session, late.data / "server.log"
        offset = log.stat().st_size

        site.cut_off(late.number)
        self.configure_segments("'64kB'")
        self.compact_log()
        self.set_app_grants({self.choices.choice(rights) for rights in kinds})
        self.compact_log()
        self.configure_segments("DEFAULT")
        site.cut_off()
        self.down = None

        wait_until(
            f"{late} installs a Raft snapshot",
            lambda: b"installed a Raft snapshot" in log.read_bytes()[offset:],
        )
        wait_until(f"{late} serves", site.clients[late].serves)
        self.check(reconnecting=0)
        if caller.session is not session:
            raise Violation("access", f"a Raft snapshot has ended an idle session on {late}")

    def wipe(self) -> None:
        site = self.site
        machine = self.down or self.choices.choice(self.running())
        name = next(name for name, each in site.members.items() if each is machine)
        site.wipe(machine)
        self.down = None
        self.runbook.init(name, self.choices.choice([None, *site.delivered[name, machine]]))

    def restore(self) -> None:
        """A later grant is lost with the cluster, but a later revocation of a key is not."""
        site = self.site
        self.boot()
        path, surviving = site.new_path("snapshot"), {ack.name for ack in site.ledger.owed()}
        self.storectl("snapshot", "save", str(path), "--history", "--certs", f"certs/{self.job}")
        grants = copy.deepcopy(self.model.grants)
        self.change_grant_in_sql()
        self.revoke_certificate()
        self.model.grants = grants
        site.workload.pause()
        site.wipe(*site.members.values())
        site.excuse_destroyed(surviving)
        for name in shuffled(site, self.choices):
            self.runbook.init(name)
        self.runbook.complete("snapshot", "restore", str(path))
        holds_within(10, lambda: not site.defects())
        site.delivered.clear()
        for name in site.members:
            site.deliver(name)
        site.workload.resume()

    def changes(self) -> list[Callable[[], None]]:
        return [
            *(self.change_grant, self.change_grant_in_sql, self.churn_tenant) * 2,
            *(self.change_password, self.drop_role, self.revoke_certificate),
        ]


def access(runbook: Runbook, choices: Random) -> None:
    episode = Episode(runbook, choices)
    weights: dict[Callable[[], None], float] = {
        episode.miss_changes: 5,
        episode.during_backup: 1.5,
        episode.during_deletion: 1.5,
        episode.wipe: 1,
        episode.restore: 0.5,
        episode.rotate: 0.5,
    }
    changes = episode.changes()
    plan = choices.choices(
        [*changes, *weights], [*(1.0 for _ in changes), *weights.values()], k=N_STEPS
    )
    plan.insert(choices.randrange(N_STEPS), episode.miss_revocation)
    for step in (episode.begin, *plan, episode.boot):
        episode.site.say(f"--- {step.__name__}")
        step()
        episode.check()
    episode.restart_clients()


WEIGHTS = {access: 3}
