"""The columns that "storectl get" shows for a kind."""

import json
import re
from collections.abc import Callable
from datetime import datetime, timezone
from functools import partial
from typing import Any

from storectl.manifest.kinds import Kind

Column = Callable[[Any], str]

# The JSONPath that printer columns use: .field, ['field'], [0], [*] and [?(@.field=="value")].
STEP = re.compile(
    r"""\.(?P<field>(?:\\.|[^.\[\\])+) | \[['"](?P<quoted>[^'"]*)['"]\]
    | \[(?P<index>-?[0-9]{1,9})\] | \[\*\]
    | \[\?\(@(?P<path>[\w.-]+)\s*==\s*['"]?(?P<value>[^'")]*)['"]?\)\]""",
    re.X,
)
SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "y": 365 * 86400}
# kubectl's units for an age below a bound.
AGE_UNITS = (
    (2, "m", "s"),
    (10, "m", "ms"),
    (3, "h", "m"),
    (8, "h", "hm"),
    (2, "d", "h"),
    (8, "d", "dh"),
    (2, "y", "d"),
    (8, "y", "yd"),
)


def follow(step: re.Match[str], value: Any) -> list[Any]:
    if name := step["field"] or step["quoted"]:
        return [value.get(name.replace("\\", ""))] if isinstance(value, dict) else []
    if not isinstance(value, list):
        return []
    if step["index"]:
        index = int(step["index"])
        return [value[index]] if -len(value) <= index < len(value) else []
    return [v for v in value if not step["path"] or text(step["path"], v) == step["value"]]


def select(path: str, root: Any) -> list[Any]:
    """Return the values at a path, or none if its syntax is not supported."""
    values, position = [root], 0
    while step := STEP.match(path, position):
        values = [found for value in values for found in follow(step, value) if found is not None]
        position = step.end()
    return values if position == len(path) else []


def text(path: str, root: Any, default: str = "") -> str:
    parts = (v if isinstance(v, str) else json.dumps(v) for v in select(path, root))
    return ",".join(parts) or default


def age(path: str, root: Any) -> str:
    try:
        then = datetime.fromisoformat(text(path, root).replace("Z", "+00:00"))
        seconds = max(0, int((datetime.now(timezone.utc) - then).total_seconds()))
    except (ValueError, TypeError):
        return "<unknown>"
    result = ""
    for unit in next((units for n, of, units in AGE_UNITS if seconds < n * SECONDS[of]), "y"):
        count, seconds = divmod(seconds, SECONDS[unit])
        result += f"{count}{unit}" if count or not result else ""
    return result


def field(path: str, default: str = "<none>") -> Column:
    return partial(text, path, default=default)


def ratio(done: str, wanted: str) -> Column:
    return lambda item: f"{text(done, item, '0')}/{text(wanted, item, '1')}"


def data_count(item: Any) -> str:
    maps = select(".data", item) + select(".binaryData", item)
    return str(sum(len(data) for data in maps if isinstance(data, dict)))


def ready_containers(pod: Any) -> str:
    ready = select(".status.containerStatuses[*].ready", pod).count(True)
    return f"{ready}/{len(select('.spec.containers[*]', pod))}"


def pod_status(pod: Any) -> str:
    if select(".metadata.deletionTimestamp", pod):
        return "Terminating"
    waiting = select(".status.containerStatuses[*].state.waiting.reason", pod)
    return str(waiting[0]) if waiting else text(".status.phase", pod, "Pending")


def service_ports(service: Any) -> str:
    ports = select(".spec.ports[*]", service)
    return ",".join(f"{text('.port', p)}/{text('.protocol', p, 'TCP')}" for p in ports) or "<none>"


READY_REPLICAS = {"READY": ratio(".status.readyReplicas", ".spec.replicas")}
BUILTIN: dict[str, dict[str, Column]] = {
    "ConfigMap": {"DATA": data_count},
    "CronJob": {"SCHEDULE": field(".spec.schedule"), "SUSPEND": field(".spec.suspend", "false")},
    "Deployment": {
        **READY_REPLICAS,
        "UP-TO-DATE": field(".status.updatedReplicas", "0"),
        "AVAILABLE": field(".status.availableReplicas", "0"),
    },
    "Event": {"TYPE": field(".type"), "REASON": field(".reason"), "MESSAGE": field(".message")},
    "Ingress": {"CLASS": field(".spec.ingressClassName"), "HOSTS": field(".spec.rules[*].host")},
    "Job": {"COMPLETIONS": ratio(".status.succeeded", ".spec.completions")},
    "Lease": {"HOLDER": field(".spec.holderIdentity")},
    "Namespace": {"STATUS": field(".status.phase", "Active")},
    "Node": {"READY": field('.status.conditions[?(@.type=="Ready")].status', "Unknown")},
    "Pod": {"READY": ready_containers, "STATUS": pod_status},
    "ReplicaSet": READY_REPLICAS,
    "Secret": {"TYPE": field(".type", "Opaque"), "DATA": data_count},
    "Service": {
        "TYPE": field(".spec.type", "ClusterIP"),
        "CLUSTER-IP": field(".spec.clusterIP"),
        "PORT(S)": service_ports,
    },
    "StatefulSet": READY_REPLICAS,
}


def columns(kind: Kind, *, wide: bool) -> dict[str, Column]:
    """Return the columns after NAME.  A CRD with printer columns gets AGE only by asking."""
    defined: dict[str, Column] = {
        str(column.get("name")).upper(): partial(
            age if column.get("type") == "date" else text, str(column.get("jsonPath"))
        )
        for column in kind.columns
        if wide or not column.get("priority")
    }
    builtin = BUILTIN.get(kind.name, {}) if kind.builtin else {}
    return defined or {**builtin, "AGE": partial(age, ".metadata.creationTimestamp")}
