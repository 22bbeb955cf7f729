"""Bank transfers through store.writable_resources, on every member.  Run by 093_torture.pl.

    bank.py SEED SECONDS CONNINFO...

Every snapshot must show the same total.  Each transfer also counts itself in its client's ledger.
When the standard input ends, the ledgers must agree with what the clients were told.
"""

import random
import sys
import threading
import time
from collections import Counter
from contextlib import closing

import psycopg2

ACCOUNTS, BALANCE = 6, 100
OPEN = """
    INSERT INTO store.writable_resources (object)
    SELECT jsonb_build_object('apiVersion', 'v1', 'kind', kind, 'n', n,
        'metadata', jsonb_build_object('name', 'n' || i))
    FROM (VALUES ('Account', %s, %s), ('Ledger', %s, 0)) AS kinds (kind, count, n),
        generate_series(0, count - 1) AS i
"""
ADD = """
    UPDATE store.writable_resources
    SET object = jsonb_set(object, '{n}', to_jsonb((object -> 'n')::integer + %s))
    WHERE kind = %s AND name = 'n' || %s
"""
READ = "SELECT (object -> 'n')::integer FROM store.writable_resources WHERE kind = %s ORDER BY name"
# These errors at COMMIT say that nothing was written.
DEFINITE = ("40001", "RS503")

violations = []


def read(cursor, kind):
    cursor.execute(READ, (kind,))
    return [n for (n,) in cursor]


def check_total(cursor):
    balances = read(cursor, "Account")
    # A member that is being rebuilt has no rows.
    if balances and (len(balances), sum(balances)) != (ACCOUNTS, ACCOUNTS * BALANCE):
        violations.append(f"the balances are {balances}")


class Client(threading.Thread):
    def __init__(self, number, conninfo, seed, stopping):
        super().__init__()
        self.number, self.conninfo, self.stopping = number, conninfo, stopping
        self.choices = random.Random(f"{seed} {number}")
        self.outcomes = Counter()

    def transfer(self, connection):
        """Return the outcome of one transaction."""
        source, target = self.choices.sample(range(ACCOUNTS), 2)
        amount = self.choices.randint(1, 9)
        changes = (-amount, "Account", source), (amount, "Account", target)
        connection.isolation_level = self.choices.choice(["READ COMMITTED", "REPEATABLE READ"])
        cursor = connection.cursor()
        check_total(cursor)
        cursor.execute(f"SAVEPOINT s; {ADD}; ROLLBACK TO s", changes[0])
        n_rows = 0
        for change in (*changes, (1, "Ledger", self.number)):
            cursor.execute(ADD, change)
            n_rows += cursor.rowcount
        if n_rows != 3 or self.choices.random() < 0.1:
            connection.rollback()
            return "rolled back"
        try:
            connection.commit()
        except psycopg2.Error as error:
            return error.pgcode if error.pgcode in DEFINITE else "unknown"
        return "committed"

    def run(self):
        while not self.stopping.wait(0.1):
            try:
                with closing(psycopg2.connect(self.conninfo, connect_timeout=2)) as connection:
                    while not self.stopping.wait(self.choices.uniform(0, 0.2)):
                        self.outcomes[self.transfer(connection)] += 1
            except psycopg2.Error:
                self.outcomes["failed before COMMIT"] += 1


def audit(conninfo, clients):
    with closing(psycopg2.connect(conninfo)) as connection:
        cursor = connection.cursor()
        cursor.execute("SELECT store.barrier()")
        check_total(cursor)
        for client, count in zip(clients, read(cursor, "Ledger"), strict=True):
            if not 0 <= count - client.outcomes["committed"] <= client.outcomes["unknown"]:
                violations.append(f"client {client.number} has {count} transfers in its ledger")


def main(seed, seconds, *conninfos):
    stopping = threading.Event()
    clients = [Client(i, conninfo, seed, stopping) for i, conninfo in enumerate(conninfos)]
    with closing(psycopg2.connect(conninfos[0])) as connection, connection:
        connection.cursor().execute(OPEN, (ACCOUNTS, BALANCE, len(clients)))
    for client in clients:
        client.start()
    print("started", flush=True)
    stopping.wait(float(seconds))
    stopping.set()
    sys.stdin.read()
    for client in clients:
        client.join()
        print(f"bank client {client.number}: {dict(sorted(client.outcomes.items()))}")

    deadline = time.monotonic() + 120
    for conninfo in conninfos:
        while True:
            try:
                audit(conninfo, clients)
                break
            except psycopg2.Error:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)
    print(*violations[:10], f"bank violations: {len(violations)}", sep="\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
