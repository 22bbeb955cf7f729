"""Derives the member state of releases 0.1 to 0.3, which have no codes, from their sentences.

No other module may interpret a server's message.  These sentences are safe to match, because the
releases are frozen and have no translations.
"""

import re

from storectl.database import Row, Session

QUERY = "SELECT s.*, h.*, pg_is_in_recovery() AS is_standby FROM store.status s, store.health() h"
STALLED_MIRRORS = """
    SELECT ARRAY(SELECT prefix FROM store.mirrors WHERE coalesce(state = 'stalled', true)
        ORDER BY prefix)
"""
CHECK_ACTIVE = """
    SELECT true FROM store.status, store_internal.raft_digest(applied_index, compacted_revision)
    WHERE NOT adds_up OR misfits > 0 OR events_digest IS NULL
"""
# A detached node verifies only itself.  "agrees" is null if it could not read its tables.
CHECK_DETACHED = """
    SELECT true FROM store.verify()
    WHERE agrees IS NULL OR problem ~ 'do not match (its applied|their object)'
"""
SENTENCES = {
    "cluster_replaced": "replaced by the recovered cluster ([0-9a-f-]{36})",
    "data_directory_copied": "its data directory was copied",
    "grants_differ": 'member "([^"]*)", unlike on member "(.*?)"',
    "history_forked": "the history of this member has forked",
    "log_damaged": "is damaged",
    "log_forked": "its Raft log has forked",
    "member_missing": "but is not a member",
    "member_silent": "not responding",
    "member_unjoined": "has not joined the cluster",
    "member_unreachable": "a new connection to member",
    "mirror_stalled": r"\(see store\.mirrors\)",
    "newly_elected": "newly elected",
    "second_cluster": "belongs to another cluster, ",
    "state_diverged": "its state differs",
}


def phase_of(row: Row) -> str:
    problem = row["problem"] or ""
    if row["is_standby"]:
        return "standby"
    # The view also says "detached" while the workers restart, as they do during a join.
    if row["state"] == "detached" and "the raft worker is not running" in problem:
        return "starting"
    if "was removed from its cluster" in problem:
        return "removed"
    if row["state"] == "detached":
        return "detached" if "this node is detached" in problem else "starting"
    return {"unjoined": "unjoined", "learner": "joining"}.get(row["state"], "active")


def read_state(session: Session) -> Row:
    """Return the same columns as member_state.QUERY."""
    (row,) = session.rows(QUERY)
    problems: list[Row] = []
    for code, sentence in SENTENCES.items():
        if match := re.search(sentence, f"{row['problem']}; {row['message']}"):
            names = list(match.groups())
            if code == "mirror_stalled":
                names = session.value(STALLED_MIRRORS)
            members, objects = (names, []) if code == "grants_differ" else ([], names)
            problems.append({"code": code, "members": members, "objects": objects})
    if row["status"] != "OK" and not problems:
        problems.append({"code": "unclassified", "members": [], "objects": []})
    return row | {"phase": phase_of(row), "problems": problems}


def tables_are_intact(session: Session, phase: str) -> bool:
    if phase == "removed":
        return True  # it refuses both checks
    return not session.value(CHECK_DETACHED if phase == "detached" else CHECK_ACTIVE)
