"""Create, read and watch ConfigMaps through kube-apiserver, without retries.

client.py PORT CA_FILE TOKEN

Prints "created NAME", "event NAME" or "failed STATUS DETAILS", one a line.
"""

import http.client
import json
import os
import ssl
import sys
import threading
import time

PORT, CA_FILE, TOKEN = sys.argv[1:]
PATH = "/api/v1/namespaces/default/configmaps"
CONTEXT = ssl.create_default_context(cafile=CA_FILE)
MAX_OBJECTS = 15_000


def record(line):
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def request(method, suffix, body=None):
    connection = http.client.HTTPSConnection("127.0.0.1", int(PORT), context=CONTEXT)
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    connection.request(method, PATH + suffix, body and json.dumps(body), headers)
    response = connection.getresponse()
    if response.status < http.HTTPStatus.BAD_REQUEST:
        return response
    record(f"failed {response.status} {method} {response.read()}")
    return None


def watch(version):
    """Never relists, so a gap in the events shows as missing lines."""
    for _ in range(1000):
        for line in request("GET", f"?watch=1&resourceVersion={version}") or ():
            event = json.loads(line)
            if event["type"] == "ERROR":
                record(f"failed {event['object']['code']} WATCH {line}")
                return
            version = event["object"]["metadata"]["resourceVersion"]
            record(f"event {event['object']['metadata']['name']}")
        time.sleep(0.1)


def main():
    version = json.load(request("GET", ""))["metadata"]["resourceVersion"]
    threading.Thread(target=watch, args=[version], daemon=True).start()
    for number in range(MAX_OBJECTS):
        name = f"drill-{number:05}"
        body = {"metadata": {"name": name}, "data": {"value": os.urandom(2400).hex()}}
        if request("POST", "", body):
            record(f"created {name}")
            request("GET", f"/{name}")
        time.sleep(0.1)


main()
