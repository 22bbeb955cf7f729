"""The workload and the checks of bench/mirror, which runs this in a scratch directory."""

import hashlib
import os
import random
import shlex
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import grpc
import psycopg
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd.client import Etcd
from storectl.etcd.messages import pb, put

OBJECTS = int(os.environ.get("OBJECTS", "100000"))
SLICE = float(os.environ.get("SLICE", "15"))
WRITERS = 8
POD = (
    '{"apiVersion":"v1","kind":"Pod","metadata":{"namespace":"n","name":"%d"},'
    '"spec":{"padding":"%s"}}'
)
cleanup = ExitStack()


def run(command: str) -> str:
    result = subprocess.run(shlex.split(command), capture_output=True, text=True, timeout=600)
    if result.returncode:
        raise CommandError(f"{command}: {result.stderr}")
    return result.stdout.strip()


def until(condition: Callable[[], Any]) -> Any:
    deadline, problem = time.monotonic() + 180, None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (CommandError, psycopg.Error) as error:
            problem = error
        time.sleep(0.2)
    sys.exit(f"timed out: {problem}\n{Path('storectl.log').read_text()}")


def sql(query: str, *arguments: object) -> Any:
    return Session({}).value(query, *arguments)


class Process:
    def __init__(self, command: str) -> None:
        self.command = command.split()
        self.start()
        cleanup.callback(self.kill)

    def start(self) -> None:
        with open(f"{self.command[0]}.log", "a") as log:
            self.child = subprocess.Popen(self.command, stdout=log, stderr=log)

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()


class Case:
    """A source with Pods of 4.7 kB.  Every tenth has a lease, like an Event."""

    def __init__(self, origin: str, client: Etcd, count: int, rate: int) -> None:
        self.origin, self.client, self.count, self.rate = origin, client, count, rate
        self.is_kine = client.header(b"/").cluster_id == 0
        self.leases = [client.call("Lease/LeaseGrant", ttl=3600).id for _ in range(60)]
        self.sent: list[tuple[int, float]] = []  # revision and time of each acknowledgement

    def write(self, numbers: range) -> int:
        ops = []
        for n in numbers:
            value = POD % (n, random.randbytes(1150).hex() * 2)
            lease = 0 if n % 10 else random.choice(self.leases)
            ops.append(put(b"/registry/pods/n/%d" % n, value=value.encode(), lease=lease))
        if self.is_kine:
            send = self.client.channel.unary_unary("/etcdserverpb.KV/Put")
            for op in ops:
                # Every response starts with the same header.
                response = pb.TxnResponse.FromString(send(op.put.SerializeToString(), timeout=60))
        else:
            response = self.client.call("KV/Txn", success=ops)
        return int(response.header.revision)

    @contextmanager
    def load(self) -> Iterator[None]:
        stop = threading.Event()

        def writer(first: int) -> None:
            due = time.monotonic() + first / self.rate
            while not stop.wait(due - time.monotonic()):
                n = random.randrange(first, self.count, WRITERS)
                with suppress(CommandError, grpc.RpcError):
                    self.sent.append((self.write(range(n, n + 1)), time.time()))
                due += WRITERS / self.rate

        with ThreadPoolExecutor(WRITERS) as pool:
            results = pool.map(writer, range(WRITERS))
            try:
                yield
            finally:
                stop.set()
            list(results)

    def wait_for_mirror(self) -> None:
        revision = until(lambda: self.client.header(b"/").revision)
        query = "SELECT source_revision >= %s FROM store.mirrors WHERE (prefix, state) = (%s, %s)"
        until(lambda: sql(query, revision, f"{self.origin}/", "following"))

    def measure_lag(self) -> None:
        """Sample the age of the oldest acknowledged write that SQL cannot see yet."""
        query = "SELECT source_revision, date_part('epoch', lag) FROM store.mirrors WHERE lag > '0'"
        session, lags, estimates = Session({}), [], []
        until(lambda: len(self.sent) > self.rate)
        start, before = time.time(), len(self.sent)
        while time.time() < start + SLICE:
            applied, estimate = session.rows(query)[0].values()
            now = time.time()
            lags.append(max([0, *(now - at for revision, at in self.sent if revision > applied)]))
            estimates.append(estimate)
            time.sleep(0.05)
        print(
            f"lag at {(len(self.sent) - before) / (time.time() - start):.0f} writes/s:"
            f" median {sorted(lags)[len(lags) // 2]:.2f} s, highest {max(lags):.2f} s,"
            f" highest in store.mirrors {max(estimates):.2f} s"
        )

    def check_equal(self, when: str, relists: int) -> None:
        self.wait_for_mirror()
        expected = hashlib.md5()
        for kv in self.client.scan(b"/registry/"):
            key = kv.key.replace(b"/registry", self.origin.encode())
            expected.update(key + hashlib.sha256(kv.value).digest())
        query = "SELECT md5(string_agg(key || sha256(value), '' ORDER BY key)) FROM store.keys"
        prefix = f"{self.origin}/"
        assert sql(f"{query} WHERE position(%s IN key) = 1", prefix) == expected.hexdigest(), when
        query = "SELECT count(*) FROM store.mirror_gaps WHERE prefix = %s AND reason = 'relist'"
        assert sql(query, prefix) == relists, when
        print(f"equal {when}; relists: {relists}")

    def measure(self, server: Process, etcdctl: str, flags: str) -> None:
        for first in range(0, self.count, 100):
            self.write(range(first, min(first + 100, self.count)))
        run(f"{etcdctl} put /bootstrap/ca x")
        command = f"storectl mirror {self.client.url} --origin {self.origin} {flags}"
        Path("storectl.log").write_text("")
        start, mirror = time.monotonic(), Process(command)
        self.wait_for_mirror()
        seconds = time.monotonic() - start
        print(f"\n{server.command[0]}: {self.count} keys copied in {seconds:.1f} s")
        assert "left out: /bootstrap/\n" in Path("storectl.log").read_text()

        os.sync()  # source and store share a disk, which is still busy with the bulk load
        with self.load():
            self.measure_lag()
            for process in mirror, server:
                process.kill()
                process.start()
                self.wait_for_mirror()
            postmaster = Path(os.environ["PGDATA"], "postmaster.pid").read_text().split()[0]
            os.kill(int(postmaster), signal.SIGKILL)
            until(lambda: run("pg_ctl start -l store.log"))
            self.wait_for_mirror()
            refusal = subprocess.run([*command.split(), "--cutover"], capture_output=True)
            assert b"a client still writes" in refusal.stderr, refusal
        self.check_equal("after killing mirror, source and store, and a refused cutover", 0)

        mirror.kill()
        for n in range(5):
            self.write(range(n, n + 1))
        run(f"{etcdctl} compaction --physical {self.client.header(b'/').revision}")
        mirror.start()
        self.check_equal("after a compaction", 1)

        run(f"{etcdctl} put /bootstrap/ca y")
        start = time.monotonic()
        print(run(f"{command} --cutover"))
        print(f"cutover: {time.monotonic() - start:.1f} s")
        assert mirror.child.wait(60) == 0
        query = "SELECT count(*) FROM store.keys JOIN store.leases ON lease = id AND ttl = 3600"
        assert sql(f"{query} WHERE origin = %s", self.origin) == len(range(0, self.count, 10))


def etcd() -> None:
    client, peer = (f"127.0.0.1:{port}" for port in os.environ["PORTS"].split())
    run(
        "openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=etcd"
        " -addext subjectAltName=IP:127.0.0.1 -keyout key -out cert"
    )
    server = Process(
        f"etcd --listen-client-urls https://{client} --advertise-client-urls https://{client}"
        f" --listen-peer-urls http://{peer} --cert-file cert --key-file key --trusted-ca-file cert"
        " --quota-backend-bytes 8000000000 --log-level error"
    )
    etcdctl = f"etcdctl --endpoints https://{client} --cacert cert --cert cert --key key"
    etcdctl += " --command-timeout 60s"
    until(lambda: run(f"{etcdctl} user add root:secret"))
    for words in (
        "user add reader:secret",
        "role add reader",
        "role grant-permission reader read '' --prefix",
        "user grant-role reader reader",
        "auth enable",
    ):
        run(f"{etcdctl} {words}")
    Path("password").write_text("secret\n")
    source = Etcd(f"https://{client}", "cert", "cert", "key", ("root", "secret"))
    flags = "--from-ca cert --from-cert cert --from-key key"
    flags += " --from-user reader --from-password-file password"
    Case("/registry", source, OBJECTS, 500).measure(server, f"{etcdctl} --user root:secret", flags)


def kine() -> None:
    url = f"unix://{Path.cwd()}/kine.sock"
    server = Process(
        f"kine --listen-address {url} --endpoint {os.environ['KINE_ENDPOINT']}"
        " --metrics-bind-address 0 --compact-interval 0 --compact-min-retain 0"
    )
    case = until(lambda: Case("/kine", Etcd(url), OBJECTS // 50, 100))
    case.measure(server, f"etcdctl --endpoints {url}", "")


if __name__ == "__main__":
    for name in sys.argv[1:] or ("etcd", "kine"):
        with cleanup:
            {"etcd": etcd, "kine": kine}[name]()
