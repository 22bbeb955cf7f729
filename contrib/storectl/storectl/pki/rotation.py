"""Replaces the CA in steps, such that members one step apart always accept each other.

ca.rotation/ in the directory of the CA holds the intent:

step                        the last step that was begun; written before its changes
old.crt, new.crt, new.key   the two CAs
old.key                     the key that new.key replaces
admin.crt, admin.key        a certificate of the old CA, which members must refuse in the end

ca.crt and ca.key match at all times, so other commands need not know of a rotation.
"""

import time
from datetime import UTC, datetime
from pathlib import Path

from storectl.bundle import ADMIN_ROLE, Bundle
from storectl.errors import CommandError
from storectl.files import sync_directory, write_file
from storectl.output import warn
from storectl.pki import handshake, issuing, pem, signing
from storectl.pki.handshake import Identity

STEPS = ("trust", "reissue", "drop", "finish")
RETIRED = "ca.retired"


def command(step: str) -> str:
    return f'"storectl certs --rotate-ca {step}"'


class Rotation:
    def __init__(self, directory: Path, days: int) -> None:
        self.request = issuing.Request(directory, days=days)
        self.bundles = issuing.plan(self.request)
        self.directory = directory
        self.state = directory / issuing.ROTATION

    @property
    def step(self) -> str | None:
        path = self.state / "step"
        step = path.read_text().strip() if path.exists() else None
        if step not in (None, *STEPS[:-1]):
            raise CommandError(f"{path} is malformed")
        return step

    @property
    def admin(self) -> Bundle:
        return next(bundle for bundle in self.bundles if bundle.role == ADMIN_ROLE)

    def read(self, name: str) -> bytes:
        return (self.state / name).read_bytes()

    def new_authority(self) -> signing.Authority:
        paths = (self.state / "new.crt", self.state / "new.key")
        key = pem.read_key(paths[1], is_ca=True)
        return signing.Authority(self.read("new.crt") + self.read("old.crt"), key, 1, *paths)

    def check_links(self) -> None:
        """A link may lead to a CA that other programs use, such as kubeadm's."""
        trusts = [bundle.directory / "ca.crt" for bundle in self.bundles]
        for path in (self.directory / "ca.key", self.directory / "ca.crt", *trusts):
            if path.is_symlink() and not path.resolve().is_relative_to(self.directory.resolve()):
                message = f"the rotation would overwrite {path.resolve()}"
                raise CommandError(message, f"Replace the link {path} with a copy.")

    def begin(self, supplied: tuple[Path, Path] | None) -> None:
        """Check everything that the later steps need.  The old key is not among that."""
        self.check_links()
        current = self.directory / "ca.crt"
        trusted, old = pem.read_certificates(current), pem.public_part(current.read_bytes())
        if supplied:
            key, key_text = pem.read_key(supplied[1], is_ca=True), pem.key_block(supplied[1])
            chain = signing.find_chain(pem.read_certificates(supplied[0]), key, *supplied)
        else:
            key = signing.generate_key()
            key_text, chain = pem.encode_key(key), [signing.generate_ca(key, self.request.days)]
        if signing.public_key(key) in map(signing.public_key, trusted):
            hint = f"To install its renewed certificate, put that into {current}, and use --renew."
            raise CommandError("the new CA is already trusted", hint)
        new, sources = pem.encode(chain), supplied or (current, current)
        authority = signing.Authority(new + old, key, self.request.days, *sources)
        issuing.check(self.request, authority)
        # Without key identifiers, OpenSSL tries only one of two CAs that have the same name.
        admin = Identity.read(self.admin.directory / "client.crt")
        before, after = (handshake.failure(t, admin, is_server=False) for t in (old, new + old))
        if after and not before:
            hint = "Use a CA with another subject."
            raise CommandError(f"the old and the new CA cannot be trusted together: {after}", hint)
        authority.warn_of_limits()
        self.state.mkdir(mode=0o700, exist_ok=True)
        sync_directory(self.directory)
        files = {"old.crt": old, "new.crt": new, "new.key": key_text}
        files |= {"admin.crt": admin.certificate, "admin.key": admin.key}
        for name, content in files.items():
            write_file(self.state / name, content)
        self.enter("trust")

    def has_expired(self) -> bool:
        """Tell whether the old CA has expired, so that members accept no new connection."""
        now = datetime.now(UTC)
        return all(pem.expiry(ca) < now for ca in pem.read_certificates(self.state / "old.crt"))

    def shares_root(self) -> bool:
        """Tell whether the chain of the new CA also vouches for the old one."""
        old = pem.read_certificates(self.state / "admin.crt")
        new = pem.read_certificates(self.state / "new.crt")
        issuers = [
            ca
            for ca in pem.read_certificates(self.state / "old.crt")
            if signing.is_trusted(old, [ca])
        ]
        return signing.is_trusted(old + issuers, new)

    def enter(self, step: str) -> None:
        write_file(self.state / "step", f"{step}\n".encode())
        self.write()

    def publish(self, trust: bytes) -> None:
        for directory in (self.directory, *(bundle.directory for bundle in self.bundles)):
            write_file(directory / "ca.crt", trust, 0o644)

    def write(self) -> None:
        """Bring all files to the current step."""
        key = self.directory / "ca.key"
        if self.step == "reissue" and key.exists() and key.read_bytes() != self.read("new.key"):
            write_file(self.state / "old.key", key.read_bytes())
        self.publish(self.read("new.crt") + (b"" if self.step == "drop" else self.read("old.crt")))
        if self.step != "trust":
            write_file(key, self.read("new.key"))
            issuing.issue(self.request)
        if self.shares_root():
            warn('both CAs have one root, so the old certificates stay valid until "finish"')

    def cancel(self) -> None:
        if self.step != "trust":
            hint = "Finish the rotation. You can then rotate back to the old CA."
            raise CommandError("certificates of the new CA have been issued", hint)
        self.publish(self.read("old.crt"))
        (self.state / "step").unlink()
        sync_directory(self.state)

    def retire(self) -> Path:
        """Keep the old CA: it may be the user's only copy."""
        target = self.directory / f"{RETIRED}.{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}"
        self.state.rename(target)
        sync_directory(self.directory)
        for name in ("step", "new.crt", "new.key", "admin.crt", "admin.key"):
            (target / name).unlink()
        return target
