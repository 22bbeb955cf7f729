"""Finds the status updates that show the start or the end of an outage."""

from collections.abc import Iterator

from storectl.history.writes import Identity, Write
from storectl.kube.objects import Object, dig, entries, text_at

MAX_MESSAGE = 200
STARTING = ("ContainerCreating", "PodInitializing")
# The type and status of the conditions that mean trouble as soon as they appear.
FAILURES = {
    *(("PodScheduled", "False"), ("Progressing", "False"), ("ReplicaFailure", "True")),
    *(("Failed", "True"), ("Degraded", "True"), ("Stalled", "True")),
    *((f"{resource}Pressure", "True") for resource in ("Disk", "Memory", "PID")),
    ("NetworkUnavailable", "True"),
}
# These are false while an object starts, so only their loss is a symptom.
READINESS = {"Ready": "ready", "Available": "available", "ScalingActive": "able to scale"}


def explained(text: str, source: Object) -> str:
    message = " ".join(text_at(source, "message").split())[:MAX_MESSAGE]
    return f"{text}: {message}" if message else text


def conditions(state: Object) -> dict[str, Object]:
    return {text_at(each, "type"): each for each in entries(state, "status", "conditions")}


def container_problems(pod: Object) -> Iterator[tuple[object, str]]:
    for name in "initContainerStatuses", "containerStatuses":
        for status in entries(pod, "status", name):
            subject = f"container {text_at(status, 'name')}"
            end = dig(status, "state", "terminated") or dig(status, "lastState", "terminated")
            reason, code = text_at(end, "reason"), dig(end, "exitCode")
            if isinstance(code, int) and (code or reason == "OOMKilled"):
                text = f"{subject} {reason if reason not in ('', 'Error') else 'failed'}"
                yield (subject, text_at(end, "finishedAt")), f"{text} (exit code {code})"
            reason = text_at(status, "state", "waiting", "reason")
            if reason and reason not in STARTING:
                # The message of a back-off has only the delay, or repeats the earlier error.
                detail = {} if reason.endswith("BackOff") else status["state"]["waiting"]
                yield (subject, reason), explained(f"{subject} {reason}", detail)


def problems(state: Object) -> dict[object, str]:
    """Describe what is wrong with a state.  A key stays the same while its problem lasts."""
    found: dict[object, str] = {}
    phase = text_at(state, "status", "phase")
    if text_at(state, "status", "reason") == "Evicted":
        return {"evicted": explained("evicted", state["status"])}
    if dig(state, "metadata", "deletionTimestamp"):
        return found  # containers are killed as a matter of course
    if phase == "Lost":
        found[phase] = "lost its volume"
    for name, condition in conditions(state).items():
        if (name, text_at(condition, "status")) in FAILURES:
            found[name] = explained(text_at(condition, "reason") or name, condition)
    return found | dict(container_problems(state))


def addresses(state: Object) -> str:
    ingress = entries(state, "status", "loadBalancer", "ingress")
    return ", ".join(sorted(text_at(each, "ip") or text_at(each, "hostname") for each in ingress))


def has_ready_endpoint(state: Object) -> bool:
    return any(dig(e, "conditions", "ready") is not False for e in entries(state, "endpoints"))


class Health:
    """Remembers what has lost its readiness, so that a first start is not called a recovery."""

    def __init__(self) -> None:
        self.lost: set[tuple[str, str]] = set()
        self.addresses: dict[Identity, str] = {}  # of deleted objects

    def readiness(self, uid: str, what: str, was: bool, now: bool) -> str | None:
        if was and not now:
            self.lost.add((uid, what))
            return f"no longer {what}"
        if now and (uid, what) in self.lost:
            self.lost.remove((uid, what))
            return f"{what} again"
        return None

    def transitions(self, write: Write) -> Iterator[str]:
        before, after = write.before, write.after
        if before and write.begins_deletion and addresses(before):
            self.addresses[write.identity] = addresses(before)
        if not (before and after) or write.identity.kind == "Secret":
            return
        known = problems(before)
        yield from (text for key, text in problems(after).items() if key not in known)
        if dig(after, "metadata", "deletionTimestamp"):
            return
        if (old := addresses(before)) != (new := addresses(after)):
            old = self.addresses.pop(write.identity, old)
            yield f"address {new or 'removed'}" + f", was {old}" * (old not in ("", new))
        if write.identity.kind == "EndpointSlice" and not write.is_status:
            was, now = has_ready_endpoint(before), has_ready_endpoint(after)
            yield from filter(None, [self.readiness(write.uid, "serving", was, now)])
        if text_at(after, "status", "phase") == "Succeeded":
            return
        for name, what in READINESS.items():
            first, last = (conditions(state).get(name, {}) for state in (before, after))
            was, now = (each.get("status") == "True" for each in (first, last))
            if text := self.readiness(write.uid, what, was, now):
                # A Pod's message only lists its containers.
                yield text if now or write.identity.kind == "Pod" else explained(text, last)
