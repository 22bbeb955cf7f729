"""Writes to every machine, through SQL and the etcd API in turn, and records acknowledgements."""

import base64
import http.client
import itertools
import json
import ssl
import threading
import time
from pathlib import Path

import psycopg2

from checks import Ack
from machine import Machine
from network import ETCD_PORT
from observer import Client

INTERVAL_SECONDS = 0.3


class Writer(threading.Thread):
    """Each write has a name of its own and is never changed, so its absence means loss."""

    def __init__(self, machine: Machine, credentials: Path, acks: list[Ack]) -> None:
        super().__init__(daemon=True)
        self.machine = machine
        self.credentials = credentials
        self.acks = acks
        self.client = Client(machine)
        self.endpoint: http.client.HTTPSConnection | None = None
        self.is_paused = False
        self.writing = threading.Lock()
        self.stopping = threading.Event()

    def put_resource(self, name: str) -> int:
        resource = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
        query = "SELECT resource_version FROM store.put(%s)"
        return int(self.client.query(query, json.dumps(resource))[0][0])

    def put_key(self, name: str) -> int:
        if self.endpoint is None:
            tls = ssl.create_default_context(cafile=self.credentials / "ca.crt")
            tls.load_cert_chain(self.credentials / "client.crt", self.credentials / "client.key")
            tls.check_hostname = False  # a clone has the certificate of its original
            self.endpoint = http.client.HTTPSConnection(
                self.machine.host, ETCD_PORT, timeout=3, context=tls
            )
        key = base64.b64encode(name.encode()).decode()
        try:
            self.endpoint.request("POST", "/v3/kv/put", json.dumps({"key": key, "value": key}))
            response = self.endpoint.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException):
            self.endpoint.close()
            raise
        if response.status != 200:
            raise http.client.HTTPException(body)
        return int(json.loads(body)["header"]["revision"])

    def cluster(self) -> str | None:
        cluster: str | None = self.client.query("SELECT cluster_id::text FROM store.status")[0][0]
        return cluster

    def write(self, number: int) -> None:
        name = f"{'key' if number % 2 else 'resource'}-{self.machine}-{number:05}"
        network = self.machine.network
        period, side = network.period, network.side(self.machine.number)
        cluster = self.cluster()
        sent = time.monotonic()
        revision = self.put_key(name) if number % 2 else self.put_resource(name)
        try:
            is_certain = self.cluster() == cluster
        except psycopg2.Error:
            is_certain = True  # the server stopped, so it did not change clusters meanwhile
        self.acks.append(Ack(name, revision, cluster if is_certain else None, sent, period, side))

    def run(self) -> None:
        for number in itertools.count():
            if self.stopping.wait(INTERVAL_SECONDS):
                return
            with self.writing:
                try:
                    if not self.is_paused and self.machine.data.exists():
                        self.write(number)
                except (psycopg2.Error, OSError, http.client.HTTPException):
                    continue  # not acknowledged, so nothing was promised


class Workload:
    def __init__(self, machines: list[Machine], credentials: Path) -> None:
        self.acks: list[Ack] = []
        self.writers = [Writer(machine, credentials, self.acks) for machine in machines]
        for writer in self.writers:
            writer.start()

    def pause(self) -> None:
        for writer in self.writers:
            writer.is_paused = True
        self.flush()

    def flush(self) -> None:
        """Wait for the outcome of the writes that are under way."""
        for writer in self.writers:
            with writer.writing:
                pass

    def reconnect(self) -> None:
        """Make the etcd clients read their certificates again."""
        for writer in self.writers:
            with writer.writing:
                if writer.endpoint is not None:
                    writer.endpoint.close()
                writer.endpoint = None

    def resume(self) -> None:
        for writer in self.writers:
            writer.is_paused = False

    def stop(self) -> None:
        for writer in self.writers:
            writer.stopping.set()
