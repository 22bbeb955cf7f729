"""The steps of bench/migration: "fill DIRECTORY COUNT PORT PORT" and "time NAME ARGUMENTS"."""

import os
import random
import shutil
import subprocess
import sys
import time

POD = (
    '{"apiVersion":"v1","kind":"Pod","metadata":{"namespace":"n","name":"%d"},'
    '"spec":{"padding":"%s"}}'
)


def fill(directory: str, count: str, port: str, peer_port: str) -> None:
    """Save a snapshot in which a tenth of the Pods has an earlier version too."""
    from storectl.etcd.client import Etcd
    from storectl.etcd.messages import put

    url, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{peer_port}"
    flags = f"--data-dir={directory}/etcd --listen-client-urls={url} --advertise-client-urls={url}"
    flags += f" --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} --log-level=fatal"
    flags += f" --initial-cluster=default={peer} --unsafe-no-fsync --quota-backend-bytes={8 << 30}"
    etcdctl = ["etcdctl", f"--endpoints={url}", "--dial-timeout=60s", "--command-timeout=600s"]
    with subprocess.Popen(["etcd", *flags.split()]) as etcd:
        try:
            subprocess.run([*etcdctl, "endpoint", "health"], check=True, capture_output=True)
            client, numbers = Etcd(url), [*range(int(count)), *range(0, int(count), 10)]
            for start in range(0, len(numbers), 100):
                pods = {
                    n: POD % (n, random.randbytes(1150).hex() * 2)
                    for n in numbers[start : start + 100]
                }
                ops = [put(b"/registry/pods/n/%d" % n, value=pods[n].encode()) for n in pods]
                client.call("KV/Txn", success=ops)
            save = [*etcdctl, "snapshot", "save", f"{directory}/source.db"]
            subprocess.run(save, check=True, capture_output=True)
        finally:
            etcd.kill()
    shutil.rmtree(f"{directory}/etcd")


def measure(name: str, *arguments: str) -> None:
    """The peak of resident memory includes shared libraries, so it bounds the private memory."""
    os.sync()
    start = time.monotonic()
    process = subprocess.Popen(
        ["storectl", *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    assert process.stdout is not None
    output = process.stdout.read()
    _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        sys.exit(output.decode())
    print(f"  {name:16}{time.monotonic() - start:6.1f} s {usage.ru_maxrss >> 10:5} MB")


if __name__ == "__main__":
    if sys.argv[1] == "fill":
        fill(*sys.argv[2:])
    else:
        measure(*sys.argv[2:])
