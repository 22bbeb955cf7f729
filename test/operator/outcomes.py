"""What each command claims by exiting with 0, checked without storectl's help."""

import hashlib
import ssl
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509

import checks
from checks import Scene
from machine import Machine
from network import ETCD_PORT, WORKSTATION
from premises import Premises
from waiting import holds_within

DEGRADED = 4
PENDING = '"storectl init"'  # in the output of a command that leaves a step to the operator


def serial_numbers(certs: Path) -> dict[Path, int]:
    bundles = (description.parent for description in certs.glob("*/cluster.json"))
    paths = (b / name for b in bundles for name in ("client.crt", "server.crt"))
    read = x509.load_pem_x509_certificate
    return {path: read(path.read_bytes()).serial_number for path in paths if path.exists()}


class Outcome:
    """Create it before the first attempt at a command, because some claims are about change."""

    def __init__(self, site: Premises, words: Sequence[str], machine: Machine | None) -> None:
        self.site = site
        self.words = words
        self.machine = machine
        self.origin = machine.number if machine else WORKSTATION
        self.before = site.scene(site.reachable(self.origin))
        self.owed = site.ledger.owed()
        self.serial_numbers = serial_numbers(site.certs) if words[0] == "certs" else {}

    def is_claimed(self, code: int) -> bool:
        """A recovery that leaves absent members to the operator exits with 4."""
        return code == 0 or (code == DEGRADED and self.words[0] == "recover")

    def defects(self, output: str) -> set[str]:
        match self.words:
            case ["certs", *options]:
                return self.renewal() if "--renew" in options else set()
            case ["snapshot", "save", path, *_]:
                return self.snapshot(Path(path))
            case ["init", *_] if f"waits for {PENDING}" in output:
                assert self.machine is not None
                return set() if self.site.scene([self.machine]) else {"the server does not run"}
            case ["init", bundle, *_]:
                return self.membership(output) | self.certificate(self.site.directory / bundle)
            case ["recover", *options] if "--dry-run" in options:
                return set()
        return self.membership(output)

    def membership(self, output: str) -> set[str]:
        scene = self.site.settled_scene(self.origin)
        leader = self.site.leader(scene)
        if leader is None:
            return {"no node is a leader"}
        match self.words:
            case ["init", *_]:
                assert self.machine is not None
                return checks.init_defects(scene, leader, self.machine.host)
            case ["member", "add" | "replace" | "move", member, *_] if PENDING not in output:
                name, _, address = member.partition("=")
                return checks.admission_defects(scene, leader, name, address.partition(":")[0])
            case ["member", "remove", name, *_]:
                return checks.removal_defects(scene, leader, name)
            case ["member", "sync", *_]:
                return checks.list_defects(scene, leader)
            case ["switchover", *arguments]:
                wanted = next((word for word in arguments if word in leader.seats), None)
                return checks.switchover_defects(self.site.leader(self.before), leader, wanted)
            case ["verify", *_]:
                return checks.cluster_defects(scene, leader) | self.data(scene)
            case ["recover", *_] | ["snapshot", "restore", *_]:
                leader = self.site.leader(self.without_predecessors(scene)) or leader
                return checks.founding_defects(scene, leader, self.site.members)
        return set()

    def without_predecessors(self, scene: Scene) -> Scene:
        old = {look.cluster for look in self.before.values()}
        return {host: look for host, look in scene.items() if look.cluster not in old}

    def data(self, scene: Scene) -> set[str]:
        for name, machine in self.site.members.items():
            client = self.site.clients[machine]
            if machine.host in scene and client.serves():
                self.site.ledger.check_contents(f"member {name}", self.owed, client.contents())
        return set()

    def certificate(self, bundle: Path) -> set[str]:
        """The endpoint is documented to notice new files within about a second."""
        assert self.machine is not None
        address = (self.machine.host, ETCD_PORT)
        wanted = ssl.PEM_cert_to_DER_cert((bundle / "server.crt").read_text())

        def is_presented() -> bool:
            try:
                return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(address)) == wanted
            except OSError:
                return False

        return set() if holds_within(10, is_presented) else {"the certificate is not in use"}

    def renewal(self) -> set[str]:
        kept = self.serial_numbers.items() & serial_numbers(self.site.certs).items()
        return {f"{path} was not renewed" for path, _ in kept}

    def snapshot(self, path: Path) -> set[str]:
        content = path.read_bytes() if path.exists() else b""
        if hashlib.sha256(content[:-32]).digest() != content[-32:]:
            return {"the file has no valid checksum"}
        lacking = [ack for ack in self.owed if ack.name.encode() not in content]
        return {f"the file lacks {a.name}" for a in lacking if not self.site.ledger.is_excused(a)}
