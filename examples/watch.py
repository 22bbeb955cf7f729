#!/usr/bin/python3
"""Keep a copy of all resources of one kind up to date, with psycopg2.

    ./watch.py 'host=a,b,c dbname=postgres connect_timeout=3' ConfigMap shop

The role needs store.grant_read() on that kind and namespace.
A kind that several groups have needs its own: ... Engine shop example.com/v1

The loop is list, then watch: read all of them together with the resource
version that the list is of, then ask for what came after it, again and again.
Whatever happens to the connection, "since" says how far the copy is.  It moves
to the bookmark of each answer, together with the copy.
"""

import sys
import time

import psycopg2
from failover import is_transient, members


class Copy:
    def __init__(self, dsn, kind, namespace, api_version=None):
        self.members = members(dsn)
        self.kind = kind
        self.namespace = namespace
        self.api_version = api_version
        self.objects = {}
        self.since = None
        self.connection = None

    def connect(self):
        """Connect to the next host of the connection string, unless connected."""
        if self.connection is None or self.connection.closed:
            self.connection = psycopg2.connect(next(self.members))
            # a transaction that stays open would hold up VACUUM
            self.connection.autocommit = True
        return self.connection.cursor()

    def list(self, cursor):
        cursor.execute("SELECT store.list_page(%s, %s, %s)",
                       (self.kind, self.namespace, self.api_version))
        page = cursor.fetchone()[0]
        self.objects = {item["metadata"]["name"]: item for item in page["items"]}
        self.since = int(page["metadata"]["resourceVersion"])
        for name in self.objects:
            print("LISTED", self.objects[name]["metadata"]["resourceVersion"], name)

    def watch(self, cursor):
        cursor.execute(
            "SELECT type, resource_version, name, object"
            " FROM store.watch(%s, kind => %s, namespace => %s, api_version => %s,"
            " timeout => '30 s')",
            (self.since, self.kind, self.namespace, self.api_version))
        for type, version, name, object in cursor.fetchall():
            if type == "BOOKMARK":
                self.since = version
                continue
            if type == "DELETED":
                self.objects.pop(name, None)
            else:
                self.objects[name] = object
            print(type, version, name)

    def step(self):
        """Go on by one answer.  Errors that the next step deals with are told."""
        try:
            cursor = self.connect()
            if self.since is None:
                self.list(cursor)
            else:
                self.watch(cursor)
        except psycopg2.Error as error:
            if error.pgcode == "RS410":
                # away for too long: list again
                print("RELIST")
                self.since = None
            elif is_transient(error):
                # the connection is lost, or the member is cut off: ask another one
                print(str(error).strip(), file=sys.stderr)
                if self.connection is not None:
                    self.connection.close()
                time.sleep(0.2)
            else:
                raise


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5):
        sys.exit(f"usage: {sys.argv[0]} CONNINFO KIND NAMESPACE [API_VERSION]")
    copy = Copy(*sys.argv[1:])
    while True:
        copy.step()
        sys.stdout.flush()
