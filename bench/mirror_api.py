"""The workload and the checks of bench/mirror-api, which runs this in a scratch directory.

The Pods are written to etcd directly, as copies of one that the API server has stored.  The API
server lists and watches them like any other, and spends no CPU time on admitting them.
"""

import hashlib
import json
import os
import random
import re
import shutil
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from mirror import Process, cleanup, run, sql, until
from storectl.database import Session
from storectl.etcd.client import Etcd
from storectl.etcd.messages import put
from storectl.kube.client import Client, Object

OBJECTS = int(os.environ.get("OBJECTS", "20000"))
RATE = int(os.environ.get("RATE", "200"))
SLICE = float(os.environ.get("SLICE", "50"))
MAX_LAG_SECONDS, MAX_MEGABYTES = 2, 200
PODS = "/api/v1/namespaces/default/pods"
ETCD, PEER, API = (f"127.0.0.1:{port}" for port in os.environ["PORTS"].split())
CONTAINER = {
    "image": "example.com/shop/web:1.2.3",
    "env": [{"name": f"SETTING_{n}", "value": f"value of setting {n}"} for n in range(12)],
    "ports": [{"name": "http", "containerPort": 8080}],
    "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080}},
    "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
}
POD = {
    "metadata": {"name": "web-0000000", "labels": {"app": "web", "change": "x" * 8}},
    "spec": {"containers": [CONTAINER | {"name": "web"}, CONTAINER | {"name": "proxy"}]},
}


class Cluster:
    def __init__(self) -> None:
        run("openssl genrsa -out key")
        Path("tokens").write_text("secret,admin,1,system:masters\n")
        server = {"server": f"https://{API}", "certificate-authority": "certs/apiserver.crt"}
        kubeconfig = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
            "clusters": [{"name": "c", "cluster": server}],
            "users": [{"name": "c", "user": {"token": "secret"}}],
        }
        Path("kubeconfig").write_text(json.dumps(kubeconfig))
        self.etcd = Process(
            f"etcd --data-dir data --listen-client-urls http://{ETCD} --log-level error"
            f" --advertise-client-urls http://{ETCD} --listen-peer-urls http://{PEER}"
            " --unsafe-no-fsync"
        )
        self.api = Process(
            f"kube-apiserver --etcd-servers=http://{ETCD} --secure-port={API.partition(':')[2]}"
            " --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --cert-dir=certs"
            " --endpoint-reconciler-type=none --token-auth-file=tokens"
            " --service-account-issuer=test --service-account-key-file=key"
            " --service-account-signing-key-file=key --service-cluster-ip-range=10.96.0.0/16"
            " --disable-admission-plugins=ServiceAccount"
        )
        self.client = until(lambda: Client("kubeconfig", None))
        until(lambda: self.client.call("GET", "/api/v1/namespaces/default"))
        self.pod = self.client.call("POST", PODS, body=POD)
        self.keys = Etcd(f"http://{ETCD}")
        (self.template,) = (kv.value for kv in self.keys.scan(b"/registry/pods/"))

    def write(self, numbers: range) -> int:
        """Replace parts of the stored protobuf by others of the same length."""
        ops, uid = [], self.pod["metadata"]["uid"].encode()
        for n in numbers:
            name = b"web-%07d" % n
            value = self.template.replace(b"web-0000000", name)
            value = value.replace(uid, str(uuid.UUID(int=n + 1)).encode())
            value = value.replace(b"x" * 8, random.randbytes(4).hex().encode())
            ops.append(put(b"/registry/pods/default/" + name, value=value))
        return int(self.keys.call("KV/Txn", success=ops).header.revision)

    def restore(self) -> None:
        self.api.kill()
        self.etcd.kill()
        shutil.rmtree("data")
        run("etcdutl snapshot restore snapshot --data-dir data")
        self.etcd.start()
        self.keys = Etcd(f"http://{ETCD}")
        for n in range(100):  # reuse some revisions
            until(partial(self.write, range(n, n + 1)))
        self.api.start()


def digest(pod: Object) -> bytes:
    fields = {name: pod[name] for name in pod.keys() - {"apiVersion", "kind"}}
    return hashlib.md5(json.dumps(fields, sort_keys=True).encode()).digest()


def wait_for_mirror() -> None:
    query = "SELECT synced_at > %s AND gap IS NULL FROM store_internal.mirror_records"
    session = Session({})
    now = session.value("SELECT now()")
    until(lambda: session.value(f"{query} WHERE is_checkpoint", now))


def check_equal(cluster: Cluster, when: str) -> None:
    wait_for_mirror()
    source, token = set(), ""
    while token is not None:
        page = cluster.client.call("GET", PODS, {"limit": 1000, "continue": token})
        source |= set(map(digest, page["items"]))
        token = page["metadata"].get("continue")
    with Session({}).connection.cursor() as cursor:
        cursor.execute("SELECT object FROM store.objects WHERE kind = 'Pod'")
        assert {digest(pod) for (pod,) in cursor} == source and len(source) == OBJECTS, when
    gaps = sql("SELECT string_agg(reason, ', ' ORDER BY revisions) FROM store.mirror_gaps")
    print(f"equal {when}; gaps: {gaps}")


def cpu_seconds(process: Process) -> float:
    fields = Path(f"/proc/{process.child.pid}/stat").read_text().split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


def peak(process: Process) -> float:
    """Return the highest resident memory so far, in MB."""
    status = Path(f"/proc/{process.child.pid}/status").read_text()
    return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) * 1024 / 1e6


def measure_lag(cluster: Cluster, mirror: Process) -> tuple[float, float]:
    """Sample the age of the oldest acknowledged write that SQL cannot see yet.

    Return the highest age, and the rate of changes.
    """
    sent: list[tuple[int, float]] = []
    start, cpu, since = time.time(), cpu_seconds(mirror), sql("SELECT now()")

    def write() -> None:
        for count in range(int(RATE * SLICE)):
            time.sleep(max(0, start + count / RATE - time.time()))
            n = random.randrange(OBJECTS)
            sent.append((cluster.write(range(n, n + 1)), time.time()))

    query = "SELECT convert_from(value, 'UTF8')::jsonb ->> 2 FROM store.keys WHERE key = %s"
    session, lags = Session({}), []
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        while not writer.done():
            applied = int(session.value(query, b"store/mirror:/bench/\0kinds/pods/") or 0)
            now = time.time()
            lags.append(now - next((at for revision, at in sent if revision > applied), now))
            time.sleep(0.1)
        writer.result()
    seconds = time.time() - start
    print(
        f"lag at {len(sent) / seconds:.0f} changes/s for {seconds:.0f} s:"
        f" median {sorted(lags)[len(lags) // 2]:.2f} s, highest {max(lags):.2f} s;"
        f" the mirror used {(cpu_seconds(mirror) - cpu) / seconds:.0%} of a core"
    )
    wait_for_mirror()
    query = "SELECT count(*) FROM store.key_events WHERE kind = 'Pod' AND at > %s"
    assert sql(query, since) == len(sent), "the history lacks versions"
    print(f"all {len(sent)} versions are in the history")
    return max(lags), len(sent) / seconds


def main() -> None:
    cluster = Cluster()
    for first in range(0, OBJECTS, 100):
        cluster.write(range(first, min(first + 100, OBJECTS)))
    until(lambda: cluster.client.call("GET", PODS, {"limit": 1}))  # waits for the watch cache
    # The Pods are compared after 50 s, so that a comparison falls into the measurement.
    command = "storectl mirror --kubeconfig kubeconfig --origin /bench --compare-interval 5"
    start, mirror = time.monotonic(), Process(command)
    session = Session({})
    for count in range(0, OBJECTS, 2000):  # each step has the full timeout
        until(partial(session.value, "SELECT count(*) > %s FROM store.keys", count))
    until(lambda: session.value("SELECT state = 'following' FROM store.mirrors"))
    size = len(json.dumps(cluster.pod, separators=(",", ":")))
    print(f"\n{OBJECTS} Pods of {size} bytes copied in {time.monotonic() - start:.1f} s")
    print(f"so far, the mirror used {cpu_seconds(mirror):.1f} CPU-s and {peak(mirror):.0f} MB")

    run(f"etcdctl --endpoints {ETCD} snapshot save snapshot")
    os.sync()
    lag, rate = measure_lag(cluster, mirror)
    check_equal(cluster, "after the changes")
    assert "warning" not in (log := Path("storectl.log").read_text()), log
    cluster.restore()
    check_equal(cluster, "after etcd was restored from a snapshot")

    megabytes = peak(mirror)
    print(f"peak resident memory of the mirror: {megabytes:.0f} MB")
    if lag >= MAX_LAG_SECONDS or megabytes >= MAX_MEGABYTES or rate < 0.95 * RATE:
        sys.exit(f"goal missed: {MAX_LAG_SECONDS} s and {MAX_MEGABYTES} MB at {RATE} changes/s")


if __name__ == "__main__":
    with cleanup:
        main()
