"""A small API server on the loopback device, with the faults that a real one makes expensive."""

import copy
import json
import threading
import uuid
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

KINDS = {"configmaps": "ConfigMap", "secrets": "Secret", "events": "Event", "widgets": "Widget"}
GROUP = "example.com/v1"  # of widgets


class Refusal(Exception):
    """Its argument is an HTTP status."""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *arguments):
        pass

    def handle(self):
        with suppress(OSError):
            super().handle()

    def reply(self, status, body):
        data = json.dumps(body).encode()
        self.send_response(status)
        if status == 307:
            self.send_header("Location", "/apis")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self):
        url, server = urlsplit(self.path), self.server
        query = dict(parse_qsl(url.query))
        try:
            with server.changed:
                if server.token and self.headers["Authorization"] != f"Bearer {server.token}":
                    raise Refusal(401)
                body = server.get(url.path, query, "Metadata" in self.headers["Accept"])
        except Refusal as refusal:
            return self.reply(refusal.args[0], {"message": f"refused with {refusal}"})
        if "watch" not in query:
            return self.reply(200, body)
        self.send_response(200)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        for event in body:
            data = json.dumps(event).encode() + b"\n"
            self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))
        self.close_connection = True


class FakeApiServer(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.changed = threading.Condition()
        self.uid, self.token = str(uuid.uuid4()), None
        self.objects = {plural: {} for plural in KINDS}
        self.log, self.revision, self.compacted = [], 1, 0
        self.incarnation = 0  # a watch ends with its own
        self.refusals = {}  # statuses, by the end of a path; "" is every path
        self.extra = {}  # further objects, by the end of their path
        self.has_group = True  # in discovery
        self.pages, self.lists = {}, []  # the rests of lists; (plural, limit, only metadata)
        self.later_pages_fail = False
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def write(self, plural, name, fields=None, *, silently=False, **metadata):
        """Without fields, delete the object."""
        with self.changed:
            self.revision += 1
            old = self.objects[plural].pop(name, None)
            metadata |= {"name": name, "namespace": "shop", "resourceVersion": str(self.revision)}
            metadata["uid"] = old["metadata"]["uid"] if old else str(uuid.uuid4())
            item = (fields or {}) | {"metadata": metadata}
            if fields is not None:
                self.objects[plural][name] = item
            if not silently:
                event = "DELETED" if fields is None else "MODIFIED" if old else "ADDED"
                self.log.append((self.revision, plural, {"type": event, "object": item}))
            self.changed.notify_all()

    def end_watches(self, refusals):
        with self.changed:
            self.refusals = refusals
            self.incarnation += 1
            self.changed.notify_all()

    def snapshot(self):
        return copy.deepcopy((self.objects, self.log, self.revision, self.compacted))

    def restore(self, snapshot):
        self.objects, self.log, self.revision, self.compacted = copy.deepcopy(snapshot)

    def watch(self, plural, after, incarnation):
        if after < self.compacted:
            yield {"type": "ERROR", "object": {"code": 410, "message": "too old"}}
            return
        while True:
            with self.changed:
                if incarnation != self.incarnation:
                    return
                found = [e for revision, p, e in self.log if revision > after and p == plural]
                after = max(after, self.revision)
                if not found:
                    self.changed.wait()
            yield from found

    def list(self, plural, query, only_metadata):
        limit = int(query["limit"])
        self.lists.append((plural, limit, only_metadata))
        if "continue" in query and self.later_pages_fail:
            raise Refusal(500)
        current = self.revision, list(self.objects[plural].values())
        revision, items = self.pages.pop(query.get("continue"), current)
        metadata = {"resourceVersion": str(revision)}
        if items[limit:]:
            metadata["continue"] = str(uuid.uuid4())
            self.pages[metadata["continue"]] = revision, items[limit:]
        if only_metadata:
            items = [{"metadata": item["metadata"]} for item in items]
        return {"items": items[:limit], "metadata": metadata}

    def get(self, path, query, only_metadata):
        for ending, status in self.refusals.items():
            if path.endswith(ending):
                raise Refusal(status)
        name = path.rpartition("/")[2]
        if name == "kube-system":
            return {"metadata": {"uid": self.uid}}
        if path == "/apis":
            return {"groups": [{"versions": [{"groupVersion": GROUP}]}] * self.has_group}
        if name == "v1":
            common = {"namespaced": True, "verbs": ["list", "watch"]}
            plurals = [p for p in KINDS if (p == "widgets") == path.endswith(GROUP)]
            return {"resources": [common | {"name": p, "kind": KINDS[p]} for p in plurals]}
        if name in KINDS and "watch" in query:
            return self.watch(name, int(query["resourceVersion"]), self.incarnation)
        if name in KINDS:
            return self.list(name, query, only_metadata)
        if name in self.extra:
            return self.extra[name]
        raise Refusal(404)
