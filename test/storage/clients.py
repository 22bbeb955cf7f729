"""The load: writers that record what is acknowledged, and readers that check their answers."""

import base64
import http.client
import itertools
import json
import random
import ssl
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any

import psycopg2
from ledger import NAMES, Ledger, value_of
from members import Member

FAILURES = (OSError, psycopg2.Error, http.client.HTTPException, json.JSONDecodeError)
PREFIX = "/items/"
OWNER = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "name": "owner",
    "uid": "00000000-0000-4000-8000-000000000001",
}

# How many acknowledged writes back a watch or a historical read begins, at most.
LOOK_BACK = 600


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def item_of(kv: dict[str, str]) -> tuple[str, str]:
    key, value = (base64.b64decode(kv.get(part, "")).decode("latin-1") for part in ("key", "value"))
    return key.removeprefix(PREFIX), value


ALL_KEYS = {"key": encode(PREFIX), "range_end": encode("/items0")}


def object_of(name: str, number: int) -> str:
    metadata = {"name": name, "labels": {"all": "yes", "name": name, "odd": str(number % 2)}}
    return json.dumps(
        {
            "apiVersion": "example.com/v1",
            "kind": "Item",
            "metadata": metadata | {"ownerReferences": [OWNER]},
            "value": value_of(name, number),
        }
    )


class Client:
    """Connections to one member, which are opened again after a failure."""

    def __init__(self, member: Member) -> None:
        self.member = member
        certs = member.top / "certs"
        self.tls = ssl.create_default_context(cafile=certs / "ca.crt")
        self.tls.load_cert_chain(certs / "admin/client.crt", certs / "admin/client.key")
        self.http = self.open_http()
        self.session: Any = None

    def open_http(self) -> http.client.HTTPSConnection:
        port = self.member.etcd_port
        return http.client.HTTPSConnection("127.0.0.1", port, context=self.tls, timeout=10)

    def close(self) -> None:
        self.http.close()
        if self.session:
            self.session.close()
        self.session = None

    def etcd(self, method: str, **request: object) -> Any:
        self.http.request("POST", f"/v3/{method}", json.dumps(request))
        response = self.http.getresponse()
        body = response.read()
        if response.status != http.HTTPStatus.OK:
            raise OSError(body)
        return json.loads(body)

    def sql(self, query: str, *arguments: object) -> list[Any]:
        self.session = self.session or self.member.connect()
        with self.session.cursor() as cursor:
            cursor.execute(query, arguments)
            return list(cursor.fetchall())


class Load:
    def __init__(self, members: list[Member], seed: int) -> None:
        self.members, self.seed = members, seed
        self.keys, self.objects = Ledger(), Ledger()
        self.numbers = itertools.count(1)
        self.is_running = True
        self.threads: list[threading.Thread] = []
        self.n_answers = 0
        self.wrong: list[tuple[str, str]] = []  # the reader, and what was wrong

    # Writers

    def put_key(self, client: Client, name: str) -> None:
        number = next(self.numbers)
        self.keys.begin(name, number)
        response = client.etcd(
            "kv/put", key=encode(PREFIX + name), value=encode(value_of(name, number))
        )
        self.keys.acknowledge(name, number, int(response["header"]["revision"]))

    def put_object(self, client: Client, name: str) -> None:
        number = next(self.numbers)
        self.objects.begin(name, number)
        rows = client.sql("SELECT resource_version FROM store.put(%s)", object_of(name, number))
        self.objects.acknowledge(name, number, rows[0][0])

    def write_key(self, client: Client, chance: random.Random) -> None:
        self.put_key(client, chance.choice(NAMES[: chance.choice((30, 30, len(NAMES)))]))

    def write_object(self, client: Client, chance: random.Random) -> None:
        self.put_object(client, chance.choice(NAMES[: chance.choice((30, 30, len(NAMES)))]))

    def write_others(self, client: Client, chance: random.Random) -> None:
        """Use the relations that the items leave empty: leases, expiry, retention and objects."""
        name = f"o{chance.randrange(40)}"
        metadata = {"name": name, "namespace": "n", "labels": {"name": name}}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
        text = json.dumps(body | {"data": {"v": value_of(name, next(self.numbers))}})
        lease = client.etcd("lease/grant", TTL=20)["ID"]
        key = encode(f"/registry/configmaps/n/k{name}")
        client.etcd("kv/put", key=key, value=encode(text.replace(name, f"k{name}")), lease=lease)
        client.sql("SELECT op FROM store.put(%s, ttl => '20 s')", text)

    # Readers.  Each returns what is wrong with its answer.

    def etcd_list(self, client: Client, _: random.Random) -> str | None:
        wanted = self.keys.now()
        found = client.etcd("kv/range", **ALL_KEYS).get("kvs", [])
        return self.keys.check_state([item_of(kv) for kv in found], wanted)

    def etcd_get(self, client: Client, chance: random.Random) -> str | None:
        name = chance.choice(NAMES)
        wanted = {name: self.keys.latest[name]}
        found = client.etcd("kv/range", key=encode(PREFIX + name)).get("kvs", [])
        return self.keys.check_state([item_of(kv) for kv in found], wanted)

    def etcd_create(self, client: Client, chance: random.Random) -> str | None:
        """Both branches write, so that the state machine decides."""
        key = encode(PREFIX + chance.choice(NAMES))
        put = [{"request_put": {"key": encode("/created")}}]
        absent = [{"key": key, "target": "CREATE", "create_revision": 0}]
        response = client.etcd("kv/txn", compare=absent, success=put, failure=put)
        return "an existing key counts as absent" if response.get("succeeded") else None

    def etcd_past_list(self, client: Client, chance: random.Random) -> str | None:
        revision = chance.choice(self.keys.acknowledged[len(NAMES) - 1 :][-LOOK_BACK:])[0]
        found = client.etcd("kv/range", revision=revision, **ALL_KEYS).get("kvs", [])
        if any(int(kv["mod_revision"]) > revision for kv in found):
            return f"a list at {revision} has a later value"
        return self.keys.check_state([item_of(kv) for kv in found], self.keys.at(revision))

    def etcd_watch(self, client: Client, chance: random.Random) -> str | None:
        upto = self.keys.acknowledged[-1][0]
        after = chance.choice(self.keys.acknowledged[-LOOK_BACK:])[0] - 1
        events: list[tuple[int, str, str | None]] = []
        connection = client.open_http()
        try:
            request = {"create_request": ALL_KEYS | {"start_revision": after + 1}}
            connection.request("POST", "/v3/watch", json.dumps(request))
            for line in connection.getresponse():
                result = json.loads(line).get("result", {"canceled": True})
                for event in result.get("events", []):
                    events.append((int(event["kv"]["mod_revision"]), *item_of(event["kv"])))
                if result.get("canceled") or (events and events[-1][0] >= upto):
                    break
        except FAILURES:
            pass  # what has arrived must be right all the same
        finally:
            connection.close()
        if not events:
            raise OSError("the watch has failed")
        return self.keys.check_events(events, after, min(upto, events[-1][0]))

    def sql_watch(self, client: Client, chance: random.Random) -> str | None:
        upto = self.objects.acknowledged[-1][0]
        after = chance.choice(self.objects.acknowledged[-LOOK_BACK:])[0] - 1
        *events, bookmark = client.sql(
            "SELECT resource_version, name, object->>'value'"
            " FROM store.watch(%s, 'Item', timeout => '0', origin => 'sql')",
            after,
        )
        return self.objects.check_events(events, after, min(upto, bookmark[0]))

    def read_objects(self, client: Client, source: str, *names: str) -> str | None:
        wanted = {name: number for name, number in self.objects.now().items() if name in names}
        query = f"SELECT o->'metadata'->>'name', o->>'value' FROM {source} AS o WHERE o IS NOT NULL"
        return self.objects.check_state(client.sql(query), wanted)

    def sql_get(self, client: Client, chance: random.Random) -> str | None:
        name = chance.choice(NAMES)
        return self.read_objects(client, f"store.get('Item', '{name}')", name)

    def sql_list(self, client: Client, _: random.Random) -> str | None:
        return self.read_objects(client, "store.list('Item')", *NAMES)

    def sql_list_by_label(self, client: Client, chance: random.Random) -> str | None:
        name = chance.choice(NAMES)
        return self.read_objects(client, f"store.list('Item', NULL, NULL, 'name={name}')", name)

    def sql_select(self, client: Client, _: random.Random) -> str | None:
        wanted = self.objects.now()
        client.sql("SELECT store.barrier()")
        found = client.sql("SELECT name, object->>'value' FROM store.resources WHERE kind = 'Item'")
        return self.objects.check_state(found, wanted)

    def readers(self) -> list[Callable[[Client, random.Random], str | None]]:
        etcd = [self.etcd_list, self.etcd_get, self.etcd_create, self.etcd_past_list]
        sql = [self.sql_get, self.sql_list, self.sql_list_by_label, self.sql_select]
        return [*etcd, self.etcd_watch, self.sql_watch, *sql]

    def read(self, client: Client, chance: random.Random) -> None:
        reader = chance.choice(self.readers())
        problem = reader(client, chance)
        self.n_answers += 1
        if problem:
            self.wrong.append((reader.__name__, f"{client.member.name}: {problem}"))

    # Threads

    def repeat(
        self, action: Callable[[Client, random.Random], None], members: list[Member], pause: float
    ) -> None:
        chance = random.Random(f"{self.seed} {action.__name__} {members[0].name}")
        clients = [Client(member) for member in members]
        while self.is_running:
            client = chance.choice(clients)
            try:
                action(client, chance)
            except FAILURES:
                client.close()
            except Exception:
                self.wrong.append(("client", traceback.format_exc()))
            time.sleep(pause)

    def start(self) -> None:
        client = Client(self.members[0])
        client.sql("SELECT store.retain('ConfigMap', '3 min')")
        for name in NAMES:
            self.put_key(client, name)
            self.put_object(client, name)
        client.close()
        jobs = [(self.write_key, self.members, 0.05), (self.write_object, self.members, 0.05)]
        jobs += [(self.write_others, self.members, 0.5)]
        jobs += [(self.read, [member], 0.08) for member in self.members]
        self.threads = [threading.Thread(target=self.repeat, args=job, daemon=True) for job in jobs]
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.is_running = False
        for thread in self.threads:
            thread.join()
