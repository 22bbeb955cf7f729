"""Limit the etcd keys with a prefix, and show their usage.

  storectl quota set /blue/ --max-keys 100000 --max-size 2GB
  storectl quota list
  storectl quota remove /blue/

"set" replaces both limits; without any, the prefix is only counted.  Changes
need the admin grant, and "list" the monitor grant.
"""

import os
from argparse import ArgumentParser, Namespace

from storectl import arguments
from storectl.database import connect
from storectl.errors import Exit
from storectl.output import Table, printable, report, warn

HEADER = ("PREFIX", "KEYS", "MAX KEYS", "SIZE", "MAX SIZE", "STATUS")
QUOTAS = """
    SELECT *, pg_size_pretty(bytes) AS size, pg_size_pretty(max_bytes) AS max_size,
        CASE WHEN keys >= max_keys OR bytes >= max_bytes THEN 'full'
            WHEN is_nearly_full THEN 'nearly full' ELSE 'OK' END AS status
    FROM store.quotas
"""
ONE_QUOTA = f"{QUOTAS} WHERE decode(prefix, 'escape') = %s"


def configure(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)
    for name, run in (("set", set_quota), ("list", list_quotas), ("remove", remove_quota)):
        action = actions.add_parser(name, help=run.__doc__, description=run.__doc__)
        if run is not list_quotas:
            action.add_argument("prefix", type=os.fsencode)
        if run is set_quota:
            action.add_argument("--max-keys", type=int, metavar="COUNT", help="limit of keys")
            text = "limit of keys and values, uncompressed, such as 2GB"
            action.add_argument("--max-size", metavar="SIZE", help=text)
        arguments.define(action, run)


def set_quota(options: Namespace) -> Exit:
    """Count the keys with a prefix, and replace their limits."""
    arguments.warn_of_wide_prefix(options.prefix)
    limits = {"max_keys": options.max_keys, "max_size": options.max_size}
    query = "SELECT store.set_quota(%s, %s, %s)"
    session = connect(options)
    previous = session.rows(ONE_QUOTA, options.prefix)
    session.rows(query, options.prefix, *limits.values())
    for name, limit in limits.items():
        if limit is None and previous and previous[0][name] is not None:
            warn(f"the limit --{name.replace('_', '-')} '{previous[0][name]}' was removed")
    for row in session.rows(ONE_QUOTA, options.prefix):
        if not row["keys"] and options.prefix[:1] not in b"/":
            warn("no key has this prefix; the keys of API servers begin with a slash")
        if row["status"] == "full":
            warn(f"the prefix has {row['keys']} keys of {row['size']}, so the quota is full")
    keys, size = ("unlimited" if limit is None else limit for limit in limits.values())
    report(options, limits, printable(f"the quota is set: keys {keys}, size {size}"))
    return Exit.OK


def list_quotas(options: Namespace) -> Exit:
    """Show each prefix's keys and bytes against its limits."""
    rows = connect(options).rows(QUOTAS)
    names = [title.lower().replace(" ", "_") for title in HEADER]
    report(options, rows, Table().format([HEADER, *([row[n] for n in names] for row in rows)]))
    return Exit.OK


def remove_quota(options: Namespace) -> Exit:
    """Stop counting and limiting a prefix.  Its keys stay."""
    existed = connect(options).value("SELECT store.remove_quota(%s)", options.prefix)
    if not existed:
        warn('there is no such quota; "storectl quota list" shows the prefixes')
    report(options, {"removed": existed}, "removed" if existed else "nothing to remove")
    return Exit.OK
