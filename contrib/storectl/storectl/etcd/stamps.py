"""Gives keys the versions and revisions that they had elsewhere.

See src/state/keys/key_stamps.h.
"""

from collections.abc import Iterable
from itertools import islice
from typing import NamedTuple

from storectl.etcd.calls import EtcdCalls, decode
from storectl.etcd.messages import pb
from storectl.output import progress

METHOD = "Migration/Restamp"
REQUEST_KEYS = 100
BATCH_REQUESTS = 5
PROGRESS_KEYS = 50_000


class Stamps(NamedTuple):
    key: bytes
    create_revision: int
    mod_revision: int
    version: int
    expected: int  # the key's mod_revision in the store; a key with another is left alone


def apply(calls: EtcdCalls, stamps: Iterable[Stamps]) -> None:
    rest, done = (each._asdict() for each in stamps), 0
    while batch := list(islice(rest, REQUEST_KEYS * BATCH_REQUESTS)):
        requests = [
            pb.RestampRequest(stamps=batch[start : start + REQUEST_KEYS]).SerializeToString()
            for start in range(0, len(batch), REQUEST_KEYS)
        ]
        for answer in calls.submit(METHOD, requests):
            decode(METHOD, answer)
        if (done := done + len(batch)) % PROGRESS_KEYS == 0:
            progress(f"restored the versions of {done} keys")
