#!/usr/bin/python3
"""Keep a copy of the SQL resources of one kind up to date by LISTEN, with psycopg2.

    ./listen.py 'host=a,b,c dbname=postgres' ConfigMap shop v1

Prints a line for each change: its type, resource version, and name.
The role needs store.grant_read() on that kind and namespace.

"since" is the version up to which the copy is complete.  It moves only at the end of a
transaction, or to a bookmark.  store.watch() reads whatever no notification has brought.
"""

import json
import select
import sys
import time
from contextlib import closing
from typing import Any

import psycopg2
from failover import is_transient, members
from psycopg2.extensions import connection, cursor, quote_ident

# A member that is current sends a bookmark every second.
SILENCE_SECONDS = 5


class Copy:
    def __init__(self, kind: str, namespace: str, api_version: str) -> None:
        self.scope = (kind, namespace, api_version)
        self.objects: dict[str, Any] = {}
        self.since = 0
        self.pending: list[Any] = []  # the notifications of a transaction, until its last one

    def change(self, event: str, version: int, name: str, item: object) -> None:
        if event == "DELETED":
            self.objects.pop(name, None)
        else:
            self.objects[name] = item
        print(event, version, name, flush=True)

    def catch_up(self, session: cursor) -> None:
        self.pending = []
        session.execute(
            "SELECT type, resource_version, name, object"
            " FROM store.watch(%s, %s, %s, %s, origin => 'sql')",
            (self.since, *self.scope),
        )
        *changes, bookmark = session.fetchall()
        for row in changes:
            self.change(*row)
        self.since = bookmark[1]

    def hear(self, session: cursor, payload: dict[str, Any]) -> None:
        version = int(payload["resourceVersion"])
        if version <= self.since:
            return
        is_gap = not self.pending and int(payload["previous"]) > self.since
        is_too_large = payload["type"] != "BOOKMARK" and "object" not in payload
        if is_gap or is_too_large:
            self.catch_up(session)
            return
        self.pending.append(payload)
        if payload["last"]:
            for event in self.pending:
                # A channel carries all versions of its API group.
                if "object" in event and event["object"]["apiVersion"] == self.scope[2]:
                    self.change(event["type"], version, event["key"]["name"], event["object"])
            self.pending = []
            self.since = version

    def follow(self, member: connection) -> None:
        """Listen until the member falls silent."""
        kind, namespace, api_version = self.scope
        member.autocommit = True  # a session in a transaction gets no notifications
        session = member.cursor()
        session.execute(
            "SELECT store.channel(%s, %s, %s)", (api_version.rpartition("/")[0], kind, namespace)
        )
        channel = quote_ident(session.fetchall()[0][0], session)
        session.execute(f'LISTEN {channel}; LISTEN "store/bookmarks"')
        self.catch_up(session)  # after LISTEN, so that no change falls between the two
        deadline = time.monotonic() + SILENCE_SECONDS
        while True:
            while member.notifies:
                payload = json.loads(member.notifies.pop(0).payload)
                is_current = int(payload["resourceVersion"]) >= self.since
                self.hear(session, payload)
                if is_current:
                    deadline = time.monotonic() + SILENCE_SECONDS
            if not select.select([member], [], [], max(deadline - time.monotonic(), 0))[0]:
                print("the member is silent", file=sys.stderr)
                return
            member.poll()


def main() -> None:
    try:
        dsn, kind, namespace, api_version = sys.argv[1:]
    except ValueError:
        sys.exit(f"usage: {sys.argv[0]} CONNINFO KIND NAMESPACE API_VERSION")
    copy = Copy(kind, namespace, api_version)
    for address in members(dsn):
        try:
            with closing(psycopg2.connect(address)) as member:
                copy.follow(member)
        except psycopg2.Error as error:
            print(str(error).strip(), file=sys.stderr)
            if error.pgcode == "RS410":
                # The history was compacted: start again from the current state.
                print("RELIST", flush=True)
                copy = Copy(kind, namespace, api_version)
            elif not is_transient(error):
                sys.exit(1)
        time.sleep(0.2)


if __name__ == "__main__":
    main()
