"""Sources for a mirror that can be restored and compacted: a simulation, and a real etcd."""

import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import grpc
from harness import until
from storectl.errors import CommandError
from storectl.etcd.client import Etcd
from storectl.etcd.messages import classes_of, delete, pb, put


class Simulation:
    """The part of etcd's API that a mirror uses.  With is_kine, it has the ways of kine 0.14.9."""

    def __init__(self, directory, is_kine=False):
        self.url = f"unix://{directory}/source.sock"
        self.is_kine = is_kine
        self.events = []  # the one at index i has revision i + 2
        self.unsent = set()  # revisions that watches skip
        self.compacted = 0
        self.page_sizes = []
        self.lock = threading.Lock()
        self.start()

    def start(self):
        def handler(kind, method, function):
            request, response = classes_of(method)
            service, name = method.split("/")
            methods = {name: kind(function, request.FromString, response.SerializeToString)}
            return grpc.method_handlers_generic_handler(f"etcdserverpb.{service}", methods)

        unary, stream = grpc.unary_unary_rpc_method_handler, grpc.stream_stream_rpc_method_handler
        status = pb.StatusResponse(version="3.5.13")
        ttl = pb.LeaseTimeToLiveResponse(granted_ttl=600)
        handlers = [
            handler(unary, "KV/Range", self.range),
            handler(unary, "Maintenance/Status", lambda *_: status),
            handler(unary, "Lease/LeaseTimeToLive", lambda *_: ttl),
            handler(stream, "Watch/Watch", self.watch),
        ]
        self.server = grpc.server(ThreadPoolExecutor(8), handlers)
        self.server.add_insecure_port(self.url)
        self.server.start()

    def stop(self):
        self.server.stop(0).wait()

    def revision(self):
        return len(self.events) + 1

    def header(self, revision):
        return {"cluster_id": 0 if self.is_kine else 7, "revision": revision}

    def state(self, revision):
        last = {event.kv.key: event for event in self.events[: revision - 1]}
        return {key: event.kv for key, event in sorted(last.items()) if not event.deleted}

    def contents(self):
        return {key: kv.value for key, kv in self.state(self.revision()).items()}

    def write(self, key, value, lease=0, is_sent=True):
        """Put a key, or delete it if the value is None."""
        with self.lock:
            revision = self.revision() + 1
            old = next((event for event in reversed(self.events) if event.kv.key == key), None)
            created = old.kv.create_revision if old and not old.deleted else revision
            kv = pb.KeyValue(
                key=key, value=value, lease=lease, create_revision=created, mod_revision=revision
            )
            kv.version = 1 if created == revision else old.kv.version + 1
            if not is_sent:
                self.unsent.add(revision)
            self.events.append(pb.Event(deleted=value is None, kv=kv))

    def compact(self):
        self.compacted = self.revision()

    def snapshot(self):
        return list(self.events)

    def restore(self, snapshot):
        self.stop()
        self.events, self.unsent, self.compacted = list(snapshot), set(), 0
        self.start()

    def range(self, request, context):
        now = self.revision()
        if request.revision > now:
            context.abort(grpc.StatusCode.OUT_OF_RANGE, "required revision is a future revision")
        if 0 < request.revision < self.compacted:
            context.abort(grpc.StatusCode.OUT_OF_RANGE, "required revision has been compacted")
        if not request.range_end:
            return pb.RangeResponse(header=self.header(now))
        start, end = request.key, request.range_end
        if self.is_kine:
            directory = (end[:-1] + bytes([end[-1] - 1])).removesuffix(b"/")
            start, end = max(start, directory + b"/"), directory + b"0"
        state = self.state(request.revision or now)
        kvs = [kv for key, kv in state.items() if start <= key and (key < end or end == b"\0")]
        page = kvs[: request.limit or None]
        self.page_sizes.append(sum(kv.ByteSize() for kv in page))
        return pb.RangeResponse(
            header=self.header(now), kvs=page, more=len(page) < len(kvs), count=len(kvs)
        )

    def watch(self, requests, context):
        create = next(requests).create
        is_one_key = self.is_kine and not create.key.endswith(b"/")
        end = create.key + b"\0" if is_one_key else create.range_end
        yield pb.WatchResponse(created=True)
        if create.start_revision < self.compacted:
            yield pb.WatchResponse(canceled=True, compact_revision=self.compacted)
            return
        sent = max(create.start_revision - 1, 1)
        while context.is_active():
            now = self.revision()
            progress = pb.WatchResponse(header=self.header(now))
            if self.is_kine:
                yield progress
            events = [
                event
                for event in self.events[sent - 1 : now - 1]
                if create.key <= event.kv.key < end and event.kv.mod_revision not in self.unsent
            ]
            if events:
                yield pb.WatchResponse(header=self.header(now), events=events)
            yield progress
            sent = now
            time.sleep(0.1)


class RealEtcd:
    """etcd, etcdctl and etcdutl must be on the PATH."""

    def __init__(self, directory, port, peer_port):
        self.directory = directory
        self.url, self.peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{peer_port}"
        self.member = [
            f"--data-dir={directory}/etcd",
            f"--initial-advertise-peer-urls={self.peer}",
            f"--initial-cluster=default={self.peer}",
        ]
        self.snapshots = 0
        self.start()

    def start(self, password=None):
        flags = f"--listen-client-urls={self.url} --advertise-client-urls={self.url}"
        flags += f" --listen-peer-urls={self.peer} --log-level=fatal --unsafe-no-fsync"
        flags += " --heartbeat-interval=20 --election-timeout=100 --bcrypt-cost=4"
        self.process = subprocess.Popen(["etcd", *self.member, *flags.split()])
        until(lambda: self.connect(password), "etcd starts")

    def connect(self, password):
        with suppress(CommandError):
            self.client = Etcd(self.url, login=password and ("root", password))
            return self.revision()
        return None

    def stop(self, is_clean=False):
        self.client.close()
        self.process.terminate() if is_clean else self.process.kill()
        self.process.wait()

    def run(self, *command):
        subprocess.run(command, check=True, capture_output=True)

    def revision(self):
        return self.client.header(b"/").revision

    def contents(self):
        return dict(self.client.keys(b"/"))

    def write(self, key, value):
        op = delete(key) if value is None else put(key, value=value)
        self.client.call("KV/Txn", success=[op])

    def compact(self):
        self.write(b"compact_rev_key", b"")  # a revision cannot be compacted twice
        self.run("etcdctl", f"--endpoints={self.url}", "compaction", str(self.revision()))

    def snapshot(self, password=None):
        self.snapshots += 1
        path = f"{self.directory}/{self.snapshots}.db"
        login = [f"--user=root:{password}"] if password else []
        self.run("etcdctl", f"--endpoints={self.url}", *login, "snapshot", "save", path)
        return path

    def restore(self, snapshot, password=None):
        self.stop()
        shutil.rmtree(f"{self.directory}/etcd")
        self.run("etcdutl", "snapshot", "restore", snapshot, *self.member)
        self.start(password)
