"""Looks at servers through their Unix sockets, independently of storectl and of partitions."""

import select
from typing import Any

import psycopg2
from psycopg2.extensions import parse_dsn

from checks import History, Look, Seat
from machine import Machine
from network import SQL_PORT

LOOK = """
    SELECT s.name, s.cluster_id::text, s.node_id, s.state, s.term, h.status, h.message,
        current_setting('store.initial_cluster'),
        (SELECT json_agg(json_build_array(name, conninfo, node_id, role)) FROM store.members)
    FROM store.status s, store.health() h
"""
CONTENTS = """
    SELECT name, resource_version FROM store.resources WHERE kind = 'ConfigMap'
    UNION ALL SELECT convert_from(key, 'UTF8'), mod_revision FROM store.keys
"""
HISTORY = """
    SELECT name, (at, resource_version, type, path, old_value, new_value)::text
    FROM store.changes(store.history_start(), kind => 'ConfigMap')
    UNION ALL SELECT convert_from(key, 'UTF8'), (at, revision, deleted)::text FROM store.key_events
"""


class Client:
    """A superuser's session with one machine, which reconnects as needed."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.connection: Any = None

    def connect(self) -> None:
        self.connection = psycopg2.connect(
            host=str(self.machine.directory),
            port=SQL_PORT,
            dbname="postgres",
            connect_timeout=20,
            options="-c statement_timeout=20s -c store.request_timeout=2s -c timezone=UTC",
        )
        self.connection.autocommit = True

    def is_connected(self) -> bool:
        """An idle session has input only if the server has ended it."""
        if self.connection is None or self.connection.closed:
            return False
        return not select.select([self.connection], [], [], 0)[0]

    def query(self, text: str, *arguments: object) -> list[tuple[Any, ...]]:
        if not self.is_connected():
            self.connect()
        with self.connection.cursor() as cursor:
            cursor.execute(text, arguments or None)
            return list(cursor) if cursor.description else []

    def look(self) -> Look | None:
        """Return None unless a server with the extension responds."""
        try:
            ((name, cluster, node_id, state, term, health, message, listed, members),) = (
                self.query(LOOK)
            )
        except psycopg2.Error:
            return None
        entries = (entry.strip().partition("=") for entry in listed.split(",") if entry)
        declared = {member: address.partition(":")[0] for member, _, address in entries}
        seats = {
            member: Seat(parse_dsn(conninfo).get("host", ""), member_id, role == "voter")
            for member, conninfo, member_id, role in members or ()
        }
        return Look(name, cluster, node_id, state, term, health, message, seats, declared)

    def serves(self) -> bool:
        """Tell whether the node reaches a quorum; if so, it has applied all earlier writes."""
        try:
            self.query("SELECT store.barrier()")
        except psycopg2.Error:
            return False
        return True

    def speaks_english(self) -> bool:
        try:
            self.query("SELECT 1 / 0")
        except psycopg2.errors.DivisionByZero as error:
            return bool(error.diag.message_primary == "division by zero")
        raise AssertionError("the query must fail")

    def is_detached(self) -> bool:
        try:
            return self.query("SELECT state FROM store.member_state()") == [("detached",)]
        except psycopg2.Error:
            return False

    def contents(self) -> dict[str, int]:
        """Return the revision of each write in the node's tables, also of a detached node."""
        try:
            return dict(self.query(CONTENTS))
        except (psycopg2.errors.UndefinedTable, psycopg2.OperationalError):
            return {}

    def history(self) -> History:
        return dict(self.query(HISTORY))
