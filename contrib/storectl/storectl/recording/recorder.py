"""The process of a recording, which is a mirror of the API server.

It holds a lock on a file with its process ID, so that the ID is never that of another process.
"""

import fcntl
import math
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NoReturn

from psycopg.errors import InsufficientPrivilege

from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.kube.client import Client
from storectl.kube.discovery import Resource
from storectl.mirror.api_follower import ApiFollower
from storectl.mirror.api_gaps import ALL_KINDS
from storectl.mirror.api_source import OtherCluster, Source
from storectl.mirror.api_target import ApiTarget
from storectl.mirror.follower import DELAY_SECONDS
from storectl.mirror.options import ApiOptions
from storectl.mirror.target import UNVERIFIED
from storectl.options import CommonOptions
from storectl.output import progress, warn
from storectl.recording.settings import RULE, Recording

COMPARE_SECONDS = 60
STOP_SECONDS = 10
POLL_SECONDS = 0.05
PROGRESS_SECONDS = 10
SETTLE_SECONDS = 2  # after this, a new change no longer counts as one of the pause
VERIFY_SECONDS = 60


@dataclass
class Status:
    state: str  # stopped, copying, stalled or recording
    kinds: list[Resource] = field(default_factory=list)
    stale: list[str] = field(default_factory=list)  # copied kinds that can no longer be read
    synced_at: float = 0  # of the other kinds, on the store's clock
    is_verified: bool = True  # every other kind has been listed since its last interruption


def stop(recording: Recording) -> None:
    deadline, signaled = time.monotonic() + STOP_SECONDS, None
    while (pid := recording.process()) is not None:
        is_late = time.monotonic() > deadline
        if pid and (is_late or pid != signaled):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL if is_late else signal.SIGTERM)
            signaled = pid
        time.sleep(POLL_SECONDS)


def follow(recording: Recording, options: CommonOptions, *, relist: bool) -> NoReturn:
    """Be the process.  The options name the store."""
    with recording.file("lock").open("a") as lock:
        # Recording.process() holds the lock for a moment.
        if recording.process() is None:
            lock.truncate(0)  # while this process has the lock, nobody must read the old ID
        for _ in range(int(1 / POLL_SECONDS)):
            with suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            time.sleep(POLL_SECONDS)
        else:
            raise CommandError(f"{recording.origin} is being recorded by another process")
        lock.truncate(0)
        print(os.getpid(), file=lock, flush=True)
        mirror = ApiOptions(
            **vars(options),
            relist=relist,
            compare_interval=COMPARE_SECONDS,
            kubeconfig=recording.kubeconfig,
            context=recording.context,
            kinds=[],
            skip_kinds=[],
            namespaces=recording.namespaces,
            wide_kinds=recording.wide_kinds,
            helm_values=recording.secrets != "none",
            secret_values=recording.secrets == "all",
        )
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(Exit.OK))
        ApiFollower(mirror, f"{recording.origin}/".encode()).run()


def spawn(recording: Recording, *, relist: bool) -> subprocess.Popen[bytes]:
    """Start the process in a session of its own, with a new log."""
    program = sys.orig_argv[: len(sys.orig_argv) - len(sys.argv) + 1]
    words = ["record", "--foreground", f"--origin={recording.origin}", *["--relist"] * relist]
    with recording.file("log").open("wb") as log:
        return subprocess.Popen(
            [sys.executable, *program[1:], *words],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )


def status_of(recording: Recording, target: ApiTarget) -> Status:
    target.load()
    state, parts = target.state, target.parts
    kinds = [position.resource for position in target.positions().values()]
    stale = sorted({part.kind for part in parts.open.values() if part.reason == "stale"})
    is_followed = any(resource.namespaced and resource.kind not in stale for resource in kinds)
    is_behind = any(part.reason not in ("stale", UNVERIFIED) for part in parts.open.values())
    # During a gap, the parts tell about the kinds that it does not concern.
    synced_at = parts.start.time if state.gap else state.synced_at
    is_first = ALL_KINDS in parts.open or not state.synced_at
    if recording.process() is None:
        name = "stopped"
    elif target.now() - (state.updated_at if is_first else synced_at) > DELAY_SECONDS:
        name = "stalled"
    elif is_behind or not synced_at:
        name = "copying"
    else:
        name = "recording" if is_followed else "stalled"
    is_verified = all(part.reason != UNVERIFIED for part in parts.open.values())
    return Status(name, kinds, stale, synced_at, is_verified)


def target_of(recording: Recording, session: Session) -> ApiTarget:
    return ApiTarget(session, f"{recording.origin}/".encode())


def check_cluster(recording: Recording, target: ApiTarget, client: Client) -> None:
    """The process checks this too, but only after it has replaced one that may be right."""
    try:
        if target.value:
            Source(client, target.state.cluster_id, target.state.source).confirm()
    except OtherCluster:
        raise CommandError(
            f"{recording.origin} is a recording of another cluster than {client.server}",
            "Give this one a name with --origin /NAME, or add --relist to replace the copy.",
        ) from None


def last_words(recording: Recording) -> str:
    lines = recording.file("log").read_text(errors="replace").splitlines()
    return "\n".join(line.removeprefix("storectl: ") for line in lines[-4:])


def restart(recording: Recording, target: ApiTarget, *, relist: bool) -> Status:
    """Return when the new process has caught up with the cluster.

    A kind that has become forbidden is only unverified until several requests have failed.  The
    wait for that has a limit, because a proxy that cuts watches can keep a kind unverified.
    """
    stop(recording)
    target.load()
    owner, began, reported_at = target.state.owner, target.now(), time.monotonic()
    process, deadline = spawn(recording, relist=relist), math.inf
    while process.poll() is None:
        status = status_of(recording, target)
        is_new = target.state.owner != owner
        if is_new and status.state == "recording" and status.synced_at > began + SETTLE_SECONDS:
            deadline = min(deadline, time.monotonic() + VERIFY_SECONDS)
            if status.is_verified or time.monotonic() > deadline:
                return status
        elapsed = target.now() - began
        is_stalled = status.state == "stalled" and elapsed > DELAY_SECONDS
        # While a kind keeps failing, the first copy neither ends nor stalls.
        if is_new and (is_stalled or (not status.kinds and elapsed > VERIFY_SECONDS)):
            stop(recording)
            raise CommandError(f"nothing can be recorded:\n{last_words(recording)}")
        if time.monotonic() - reported_at > PROGRESS_SECONDS:
            reported_at = time.monotonic()
            progress(f"copying the cluster: {len(status.kinds)} kinds so far")
        time.sleep(4 * POLL_SECONDS)
    raise CommandError(f"the recording has stopped:\n{last_words(recording)}")


def remove_copy(recording: Recording, session: Session) -> None:
    """A purge discards the last hour of all origins.  In the local store, their rules keep it."""
    target = target_of(recording, session)
    if target.value:
        target.remove()
    try:
        if session.value(RULE, recording.origin):
            session.rows("SELECT store.retain(NULL, NULL, origin => %s)", recording.origin)
        if recording.is_local:
            session.rows("SET client_min_messages = error")  # there may be no Secret
            session.rows("SELECT store.purge('Secret', %s)", recording.origin)
    except InsufficientPrivilege:
        warn("this role may not remove a retention rule, so the history that one keeps stays")
