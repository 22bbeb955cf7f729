"""Record the changes of a Kubernetes cluster, for "storectl history" and "storectl undo".

  storectl record --secrets helm
  storectl record --status
  storectl record --stop

This follows kubectl's current context in the background, and only reads from it.
Without --dsn, --certs or PGHOST, the history is kept in a private store in
~/.local/share/storectl.  Repeat "storectl record" to resume after a stop or a reboot.
"""

import os
import re
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from storectl import arguments
from storectl.database import Session, connect, describe
from storectl.errors import CommandError, Exit
from storectl.kube import credentials, kubeconfig
from storectl.kube.client import Client
from storectl.mirror import api
from storectl.options import CommonOptions
from storectl.output import Table, confirm, report, warn
from storectl.recording import local_store, settings
from storectl.recording.settings import RULE, Recording

DEFAULT_DURATION = "7 days"
REMAINS = "the store has other uses, and keeps the last hour of this history, with any Secrets"
SIZE_LIMIT = """
    SELECT max_bytes::text FROM store.retention
    WHERE kind IS NULL AND origin = %s AND duration IS NOT NULL
"""
MAX_SIZE = "4GB"
SECRETS = {
    "none": "No values of Secrets are stored, so undo cannot restore a Secret or a Helm release.",
    "helm": "Helm's records are stored, unencrypted. The values of other Secrets are not.",
    "all": "The values of all Secrets are stored, unencrypted.",
}
SECRETS_HINT = """Add one of these:
--secrets none: store no values; undo then cannot restore a Secret or an uninstalled release
--secrets helm: store Helm's release records, which contain each chart's values and Secrets
--secrets all: store the values of all Secrets"""


def duration(text: str) -> str:
    if not (match := re.fullmatch(r"([1-9][0-9]{0,3})([dh])", text)):
        raise ArgumentTypeError("expected days or hours, such as 30d or 12h")
    return f"{match[1]} {'days' if match[2] == 'd' else 'hours'}"


def configure(parser: ArgumentParser) -> None:
    credentials.add_arguments(parser, "the cluster to record (default: as in kubectl)")
    add = parser.add_argument
    add("--secrets", choices=SECRETS, help="whose values to store; required the first time")
    add("--keep", type=duration, metavar="DURATION", help="such as 30d or 12h (default: 7d)")
    text = "only these (default: all that the user may read)"
    add("--namespaces", metavar="NAME,...", type=api.namespaces, help=text)
    add("--origin", type=arguments.origin, help="name of the recording (default: /CONTEXT)")
    text = "replace the copy of another cluster, or drop other namespaces from it"
    add("--relist", action="store_true", help=text)
    one_of = parser.add_mutually_exclusive_group().add_argument
    one_of("--foreground", action="store_true", help="keep running, as under a service manager")
    one_of("--status", action="store_true", help="list the recordings")
    one_of("--stop", action="store_true", help="stop all recordings, or the one that is named")
    one_of("--remove", action="store_true", help="delete one recording, with its history")
    arguments.define(parser, run, confirms=True)


def absolute(files: str) -> str:
    if files == credentials.IN_CLUSTER:
        return files
    paths = (Path(os.path.expanduser(part)).absolute() for part in files.split(os.pathsep) if part)
    return os.pathsep.join(map(str, paths))


def given_store(options: Namespace) -> dict[str, str]:
    """Later commands will not have this environment."""
    if not settings.names_store(options):
        return {}
    variables = settings.LIBPQ_VARIABLES.items()
    found = {key: os.environ[name] for name, key in variables if os.environ.get(name)}
    dsn = make_conninfo(**({} if options.certs else found) | conninfo_to_dict(options.dsn))
    return {"dsn": dsn, "certs": str(options.certs.absolute()) if options.certs else ""}


def choose(options: Namespace) -> tuple[Recording, Recording | None]:
    """Return the recording as the options want it, and as it was saved."""
    known = {each.origin: each for each in settings.recordings()}
    saved = known.get(options.origin)
    if saved and not (options.kubeconfig or options.context):
        files, context = saved.kubeconfig, saved.context
    else:
        files = absolute(options.kubeconfig or credentials.default_kubeconfig())
        is_pod = files == credentials.IN_CLUSTER
        context = files if is_pod else kubeconfig.select(files, options.context)[0].name
        same = (
            each for each in known.values() if (each.kubeconfig, each.context) == (files, context)
        )
        if not options.origin:
            saved = next(same, None) or known.get(settings.origin_for(context))
    origin = saved.origin if saved else options.origin or settings.origin_for(context)
    api.prefix_of(origin.encode())
    secrets = options.secrets or (saved and saved.secrets)
    if secrets not in SECRETS:
        raise CommandError("choose which values of Secrets to store", SECRETS_HINT, Exit.USAGE)
    recording = replace(saved) if saved else Recording(origin, files, context, secrets)
    recording.kubeconfig, recording.context, recording.secrets = files, context, secrets
    if store := given_store(options) if not saved or options.dsn else {}:
        recording.dsn, recording.certs = store["dsn"], store["certs"]
    return recording, saved


def retain(session: Session, origin: str, wanted: str | None) -> str:
    """Return for how long changes are kept.  An existing rule is replaced only on request."""
    try:
        if wanted or not session.value(RULE, origin):
            size = session.value(SIZE_LIMIT, origin) or MAX_SIZE
            query = "SELECT store.retain(NULL, %s, max_size => %s, origin => %s)"
            session.rows(query, wanted or DEFAULT_DURATION, size, origin)
        return str(session.value(RULE, origin))
    except psycopg.errors.InsufficientPrivilege as error:
        warn(f"could not set how long the history is kept: {describe(error)}")
        return "as long as the store's retention rules say, or else 1 hour"


def describe_start(recording: Recording, kept: str, unseen: list[str]) -> str:
    lines = [
        f'Recording context "{recording.context}" as origin {recording.origin}.',
        f"Changes are kept for {kept}.",
        SECRETS[recording.secrets],
    ]
    if recording.namespaces:
        kinds = (
            "Kinds that this user may not list everywhere" if recording.wide_kinds else "Objects"
        )
        lines.append(f"{kinds} are recorded only in: {', '.join(recording.namespaces)}.")
    if unseen:
        lines.append(f"Not recorded, because forbidden or unavailable: {', '.join(unseen)}.")
    lines.append('See the changes with "storectl history", and end with "storectl record --stop".')
    return "\n".join(lines)


def start(
    recording: Recording, saved: Recording | None, options: Namespace, client: Client
) -> list[str]:
    """Return the kinds that are not recorded.  A failure leaves things as they were."""
    from storectl.recording import access, recorder

    target = recorder.target_of(recording, connect(options))
    status = recorder.status_of(recording, target)
    was_running = status.state != "stopped"
    if recording != saved or options.relist or status.state != "recording":
        recording.save()
        try:
            status = recorder.restart(recording, target, relist=options.relist)
        except CommandError:
            (saved.save if saved else recording.file("json").unlink)()
            if saved and was_running:
                recorder.spawn(saved, relist=False)
            raise
    copied = {resource.name for resource in status.kinds if resource.kind not in status.stale}
    return sorted(each.name for each in access.recordable(client) if each.name not in copied)


def record(options: Namespace) -> Exit:
    # Other commands import this module too, and should not wait for the libraries.
    from storectl.recording import access, recorder

    recording, saved = choose(options)
    if options.foreground and recording.process() is not None:
        raise CommandError(f"{recording.origin} is being recorded by another process")
    client = Client(recording.kubeconfig, recording.context)
    if options.namespaces:
        recording.namespaces, recording.wide_kinds = options.namespaces, []
    elif not saved or (options.relist and not options.foreground):
        scope = access.choose_scope(client, client.endpoint.namespace)
        recording.wide_kinds, recording.namespaces = scope
    recording.use_store(options)
    with closing((session := connect(options)).connection):
        if not options.relist:
            recorder.check_cluster(recording, recorder.target_of(recording, session), client)
        kept = retain(session, recording.origin, options.keep)
    if saved and list(SECRETS).index(recording.secrets) < list(SECRETS).index(saved.secrets):
        warn("the values that were recorded before stay in the history until it expires")
    if options.foreground:
        recording.save()
        recorder.follow(recording, arguments.typed(CommonOptions, options), relist=options.relist)
    unseen = start(recording, saved, options, client)
    summary = {
        name: getattr(recording, name) for name in ("origin", "context", "secrets", "namespaces")
    }
    local_dsn = options.dsn if recording.is_local else None
    text = describe_start(recording, kept, unseen)
    report(options, summary | {"keep": kept, "not_recorded": unseen, "local_dsn": local_dsn}, text)
    return Exit.OK


def named(options: Namespace) -> list[Recording]:
    found = [
        recording
        for recording in settings.recordings()
        if options.origin in (None, recording.origin)
        and options.context in (None, recording.context)
    ]
    if not (found or options.remove):
        raise CommandError("there is no such recording", 'Start one with "storectl record".')
    return found


def status(options: Namespace) -> Exit:
    from storectl.recording import recorder

    rows = []
    for recording in named(options):
        found = recorder.Status("stopped")
        if recording.process() is not None:
            recording.use_store(options)
            found = recorder.status_of(recording, recorder.target_of(recording, connect(options)))
        if found.state != "recording" or found.stale:
            advice = '; resume it with "storectl record"' * (found.state == "stopped")
            warn(f"{recording.origin}: see {recording.file('log')}{advice}")
        row = {"origin": recording.origin, "context": recording.context, "state": found.state}
        counts = {
            "kinds": len({r.name for r in found.kinds}),
            "stale": ",".join(found.stale) or None,
        }
        rows.append(row | {"secrets": recording.secrets} | counts)
    report(
        options,
        rows,
        Table().format([[n.upper() for n in rows[0]], *([*r.values()] for r in rows)]),
    )
    is_healthy = all(row["state"] == "recording" and not row["stale"] for row in rows)
    return Exit.OK if is_healthy else Exit.DEGRADED


def stop_idle_store() -> None:
    if not any(each.is_local and each.process() is not None for each in settings.recordings()):
        local_store.stop(settings.home())


def stop(options: Namespace) -> Exit:
    from storectl.recording import recorder

    stopped = named(options)
    for recording in stopped:
        recorder.stop(recording)
    stop_idle_store()
    origins = [recording.origin for recording in stopped]
    text = f'Stopped {", ".join(origins)}. The history stays; resume with "storectl record".'
    report(options, {"stopped": origins}, text)
    return Exit.OK


def remove(options: Namespace) -> Exit:
    from storectl.recording import recorder

    if not (found := named(options)):
        kept = ", ".join(each.origin for each in settings.recordings())
        warn("there is no such recording" + (f"; these remain: {kept}" if kept else ""))
        report(options, {"removed": None}, "Nothing to remove.")
        return Exit.OK
    recording, *others = found
    if others:
        raise CommandError("there are several recordings", "Use --origin.", Exit.USAGE)
    text = f"This deletes the recording {recording.origin} with its history."
    confirm(options, text if recording.is_local else f"{text} However, {REMAINS}.")
    recorder.stop(recording)
    if not recording.is_local or sum(each.is_local for each in settings.recordings()) > 1:
        recording.use_store(options)
        recorder.remove_copy(recording, connect(options))
        if not recording.is_local:
            warn(REMAINS)
        stop_idle_store()
    else:
        local_store.erase(settings.home())
    # Last, so that an interrupted removal can be repeated.
    for suffix in "log", "lock", "json":
        recording.file(suffix).unlink(missing_ok=True)
    report(options, {"removed": recording.origin}, f"Removed {recording.origin}.")
    return Exit.OK


def run(options: Namespace) -> Exit:
    if options.kubeconfig == "":
        raise CommandError("--kubeconfig must not be empty", code=Exit.USAGE)
    actions = {"status": status, "stop": stop, "remove": remove}
    return next((run for name, run in actions.items() if getattr(options, name)), record)(options)
