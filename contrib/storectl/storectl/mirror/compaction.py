"""Decides whether a cutover compacts the history, so that keys can keep their mod_revision.

The history locates each state of a key by that number, so the source's numbers cannot exist beside
the events of the mirror (src/state/keys/key_stamps.h).  Compaction discards the recent history of
all keys and resources, so it is automatic only where that is just the mirror's last hour.
"""

from storectl.errors import CommandError
from storectl.keys import MIRROR_RECORDS
from storectl.mirror.options import EtcdOptions
from storectl.mirror.target import Target
from storectl.output import confirm, warn

IS_RETAINED = """
    SELECT EXISTS (SELECT FROM store.retention, convert_to(origin || '/', 'UTF8') AS path
        WHERE origin IS NULL OR position(%(prefix)s IN path) = 1 AND origin <> 'sql'
            OR position(convert_to(origin, 'UTF8') IN %(prefix)s) = 1) AS found
"""
HAS_OTHER_HISTORY = """
    SELECT EXISTS (SELECT FROM store.events WHERE resource_version > floor)
        OR EXISTS (SELECT FROM store.key_events WHERE revision > floor
            AND position(%(prefix)s IN key) <> 1 AND position(%(records)s IN key) <> 1) AS found
    FROM store_internal.history_floor() AS floor
"""
IS_LONGER = """
    SELECT setting::int NOT BETWEEN 0 AND boot_val::int FROM pg_settings
    WHERE name = 'store.history_retention'
"""
LOSS = "keys keep their version and create_revision, but get a new mod_revision"


def finds(target: Target, query: str) -> bool:
    arguments = {"prefix": target.prefix, "records": MIRROR_RECORDS}
    return bool(target.session.named_rows(query, arguments)[0]["found"])


def obstacle(target: Target) -> str | None:
    if not target.session.is_superuser():
        return "compacting the history requires a superuser"
    if finds(target, IS_RETAINED):
        return "store.retention has a rule for these keys"
    return None


def decide(target: Target, options: EtcdOptions) -> bool:
    if options.history == "keep":
        return False
    if reason := obstacle(target):
        if options.history == "compact":
            hint = "Nothing was changed. With --history keep, keys get a new mod_revision."
            raise CommandError(reason, hint)
        warn(f"{LOSS}, because {reason}")
        return False
    if not (finds(target, HAS_OTHER_HISTORY) or target.session.value(IS_LONGER)):
        return True
    if options.history == "compact":
        confirm(options, "This discards the recent history of all keys and resources.")
        return True
    warn(f"{LOSS}, to spare the store's history; --history compact would discard that instead")
    return False


def compact(target: Target, options: EtcdOptions) -> None:
    """The copy can take minutes, in which the reasons for the decision may have changed."""
    session = target.session
    session.rows("SET store.request_timeout = '5min'")
    revision = session.value("SELECT store.barrier()")
    is_unasked = options.history != "compact"
    if obstacle(target) or (is_unasked and finds(target, HAS_OTHER_HISTORY)):
        message = "the store has gained history or a retention rule during the cutover"
        raise CommandError(message, "Nothing was compacted. Repeat the command.")
    session.run_long("compacting the history", "SELECT store.compact(%s::bigint)", revision)
