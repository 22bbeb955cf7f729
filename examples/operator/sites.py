#!/usr/bin/python3
"""An operator with psycopg2: each Site gets a ConfigMap with its page.

    ./sites.py postgres://{a,b,c}/postgres'?connect_timeout=3&tcp_user_timeout=5000'

Start several copies: one leads, and another one goes on if it dies.  All that a copy
writes is written only as long as it leads.  The store deletes the ConfigMap after its Site.
"""

import itertools
import json
import os
import signal
import socket
import sys
import time

import psycopg2

FINALIZER = "example.com/site"
ME = f"{socket.gethostname()}-{os.getpid()}"


def connect(dsn):
    """Connect to the first host that answers."""
    connection = psycopg2.connect(dsn)
    # a transaction that stays open would hold up VACUUM
    connection.autocommit = True
    return connection.cursor()


def query(cursor, statement, *parameters):
    cursor.execute(statement, parameters)
    return cursor.fetchall()


def changes(site, key):
    """Return what is to be written for a Site: nothing if it is as it should be."""
    metadata = site["metadata"]
    finalizers = metadata.get("finalizers", [])
    others = [finalizer for finalizer in finalizers if finalizer != FINALIZER]
    if "deletionTimestamp" in metadata:
        if others == finalizers:
            return []
        # what there is outside of the store would be removed here
        print("released", key["name"], flush=True)
        return [{"patch": {"key": key, "patch": {"metadata": {"finalizers": others}}}}]
    if site.get("status", {}).get("observedGeneration") == metadata["generation"]:
        return []
    print("ready", key["name"], flush=True)
    owner = {"apiVersion": key["apiVersion"], "kind": key["kind"], "name": key["name"],
             "uid": metadata["uid"], "controller": True, "blockOwnerDeletion": True}
    page = {"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": key["name"], "namespace": key["namespace"],
                         "ownerReferences": [owner]},
            "data": {"index.html": f"<h1>{site['spec']['title']}</h1>"}}
    status = {"observedGeneration": metadata["generation"], "phase": "Ready"}
    return [{"put": page},
            {"patch": {"key": key, "patch": {"metadata": {"finalizers": others + [FINALIZER]}}}},
            {"patch": {"key": key, "subresource": "status", "patch": {"status": status}}}]


def reconcile(cursor, fence, site):
    """Write it, if this copy still leads and the Site is as it was read; false if not."""
    metadata = site["metadata"]
    key = {"apiVersion": site["apiVersion"], "kind": site["kind"],
           "namespace": metadata["namespace"], "name": metadata["name"]}
    todo = changes(site, key)
    compares = fence + [{"key": key, "resourceVersion": metadata["resourceVersion"]}]
    return not todo or query(cursor, "SELECT succeeded FROM store.txn(%s, %s)",
                             json.dumps(compares), json.dumps(todo))[0][0]


def lead(cursor):
    """Go on from one answer to the next: first all Sites, then what changes."""
    since = 0
    while True:
        leads, fence = query(
            cursor, "SELECT leads, fence FROM store.lead('sites', %s, '3 s')", ME)[0]
        if not leads:
            continue
        for type, version, site in query(
                cursor, "SELECT type, resource_version, object FROM store.watch(%s, 'Site',"
                " api_version => 'example.com/v1', timeout => '1 s')", since):
            if type == "BOOKMARK":
                since = version
            elif type != "DELETED" and not reconcile(cursor, fence, site):
                since = 0
                break


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    # The driver alone would return to the first host that answers, even if it has no quorum.
    for dsn in itertools.cycle(sys.argv[1:]):
        try:
            cursor = connect(dsn)
            try:
                lead(cursor)
            except SystemExit:
                query(cursor, "SELECT store.resign('sites', %s)", ME)
                raise
        except psycopg2.Error as error:
            # whatever it is: ask another node, and begin with the list
            print(str(error).strip(), file=sys.stderr)
            time.sleep(0.5)
