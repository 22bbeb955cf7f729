"""Connections to members."""

import logging
import os
import re
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict

from storectl.adaptation import ADAPTERS
from storectl.bundle import Bundle
from storectl.errors import CommandError, Exit
from storectl.options import Connecting
from storectl.output import progress, warn

log = logging.getLogger(__name__)
# psycopg warns when it cannot roll back on a lost connection, which the command reports itself.
logging.getLogger("psycopg").addHandler(logging.NullHandler())

Row = dict[str, Any]

ADDRESS_OPTIONS = ("host", "hostaddr", "port", "dbname")
HOST_OPTIONS = {"host": "PGHOST", "hostaddr": "PGHOSTADDR", "port": "PGPORT"}
LOGGED_OPTIONS = (*ADDRESS_OPTIONS, "user", "service")
OLDEST_VERSION = (0, 4)

# A database's owner chooses the defaults of these settings, also for a superuser's session.
SETTINGS = """
    SET search_path = pg_catalog, pg_temp; SET quote_all_identifiers = off;
    SET transform_null_equals = off; SET standard_conforming_strings = on;
    SET DateStyle = ISO; SET IntervalStyle = postgres;
    SELECT set_config('role', 'none', false) FROM pg_db_role_setting, pg_database AS d
    WHERE (setrole, setdatabase, datname) = (0, d.oid, current_database())
        AND 'role=' || current_setting('role') = ANY (setconfig);
    SELECT set_config(name, boot_val, false) FROM pg_settings
    WHERE source = 'database' AND current_setting('is_superuser')::boolean AND name IN (
        'default_transaction_read_only', 'default_transaction_isolation', 'synchronous_commit')
"""


class NoStoreError(psycopg.OperationalError):  # type: ignore[misc]
    """The server responds, but lacks the extension."""

    @classmethod
    def of(cls, session: "Session") -> "NoStoreError":
        database = session.connection.info.dbname
        return cls(f'extension "store" is not installed in database "{database}"')


class UnmigratedError(psycopg.OperationalError):  # type: ignore[misc]
    """The server responds, but its extension is too old.  Other members may still serve."""


@dataclass(frozen=True)
class Login:
    """How to reach a cluster, as --dsn and --certs say."""

    parameters: dict[str, str] = field(repr=False)
    bundle: Bundle | None = None

    @classmethod
    def of(cls, options: Connecting) -> "Login":
        given = conninfo_to_dict(options.dsn)
        if options.certs:
            return cls.certified(Bundle.load(options.certs), **given)
        if not ("service" in given or os.environ.keys() & {"PGDATABASE", "PGSERVICE"}):
            given.setdefault("dbname", "postgres")
        return cls(given)

    @classmethod
    def certified(cls, bundle: Bundle, **given: str) -> "Login":
        return cls({"dbname": bundle.database} | bundle.credentials() | given, bundle)

    @property
    def is_direct(self) -> bool:
        """Tell whether the user has named a server, which is then used whatever its cluster is."""
        return self.bundle is None or bool(self.parameters.keys() & {"host", "hostaddr"})

    @property
    def certs(self) -> Path | None:
        return self.bundle.directory if self.bundle else None


def version_key(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", version))


def address_options(conninfo: str) -> dict[str, str]:
    """A member announces its address.  It has no say in how we authenticate it."""
    address = conninfo_to_dict(conninfo)
    return {key: value for key, value in address.items() if key in ADDRESS_OPTIONS}


def split_hosts(given: dict[str, str]) -> Iterator[dict[str, str]]:
    """Separate the hosts of a connection string, which libpq would try one after another."""
    lists = {k: given.get(k, os.getenv(env, "")).split(",") for k, env in HOST_OPTIONS.items()}
    count = max(len(lists["host"]), len(lists["hostaddr"]))
    if "service" in given or "PGSERVICE" in os.environ or count == 1:
        yield given
        return
    for i in range(count):
        yield given | {key: values[i % len(values)] for key, values in lists.items()}


def open_connection(parameters: dict[str, str]) -> Any:
    """Connect to the first host that responds.  psycopg 3.1 itself gives up at a silent one."""
    if not parameters["connect_timeout"].strip().removeprefix("-").isdecimal():
        raise CommandError("connect_timeout must be a whole number of seconds", code=Exit.USAGE)
    failures = []
    is_ordered = not (
        parameters.get("target_session_attrs") == "prefer-standby"
        or parameters.get("load_balance_hosts") == "random"
    )
    for each in split_hosts(parameters) if is_ordered else [parameters]:
        try:
            return psycopg.connect(
                **each,
                autocommit=True,
                context=ADAPTERS,
                # Arguments are quoted here, so they work in utility statements and in strings of
                # several statements.  Nothing is prepared, which a pooler would not keep.
                cursor_factory=psycopg.ClientCursor,
                prepare_threshold=None,
            )
        except psycopg.errors.ConnectionTimeout:
            address = " ".join(f"{key}={each[key]}" for key in HOST_OPTIONS if each.get(key))
            failures.append(f"connection to {address or 'the server'} failed: timeout expired")
        except psycopg.OperationalError as error:
            # psycopg 3.1 cuts the server's address out of libpq's message.
            original = error.pgconn.error_message if error.pgconn else b""
            failures.append(original.decode(errors="replace") or str(error))
    raise psycopg.OperationalError("\n".join(failures))


def describe(error: Exception) -> str:
    """Return the message of an error, with the server's DETAIL if there is one."""
    if isinstance(error, psycopg.Error):
        parts = (error.diag.message_primary, error.diag.message_detail)
        return ": ".join(filter(None, parts)) or " ".join(str(error).split())
    if isinstance(error, OSError) and error.filename:
        return f"{error.filename}: {error.strerror}"
    return str(error)


def is_unavailable(error: Exception) -> bool:
    """Tell whether the cause is the connection or the cluster, rather than the request."""
    if not isinstance(error, psycopg.Error):
        return False
    if error.sqlstate is None:
        # A connection that is lost during COPY or COMMIT raises the base class.
        lost = (psycopg.OperationalError, psycopg.InterfaceError, psycopg.DatabaseError)
        return type(error) in lost
    return bool(error.sqlstate.startswith(("08", "57P", "RS5")))


def notice_text(notice: psycopg.errors.Diagnostic) -> str:
    """Format a notice of the server as psql does."""
    parts = (
        (notice.severity, notice.message_primary),
        ("DETAIL", notice.message_detail),
        ("HINT", notice.message_hint),
    )
    return "\n".join(f"{label}:  {text}" for label, text in parts if text)


class Session:
    """A connection in autocommit mode.

    Without the extension, anybody could own a schema named store.  The user of a bare session
    must therefore call has_extension() before it names anything in that schema.
    """

    def __init__(self, parameters: Mapping[str, str], *, bare: bool = False) -> None:
        self.parameters = dict(parameters)
        self.preamble = ""  # SET LOCAL commands, which a pooler cannot pass on to other clients
        self.is_confidential = False
        self.notice_handler: Callable[[psycopg.errors.Diagnostic], None] | None = None
        defaults = {
            "fallback_application_name": "storectl",
            "connect_timeout": os.environ.get("PGCONNECT_TIMEOUT", "10"),
            "keepalives_idle": "10",
            "keepalives_interval": "5",
        }
        shown = (f"{key}={parameters[key]}" for key in LOGGED_OPTIONS if key in parameters)
        log.debug("connecting to %s", " ".join(shown))
        self.connection = open_connection({**defaults, **parameters, "client_encoding": "UTF8"})
        self.show_notices_with(progress)
        self.rows(SETTINGS)
        if not (bare or self.has_extension()):
            raise NoStoreError.of(self)

    def show_notices_with(self, show: Callable[[str], None]) -> None:
        # The handler must not refer to the session, whose connection closes with its last use.
        if self.notice_handler:
            self.connection.remove_notice_handler(self.notice_handler)
        self.notice_handler = lambda notice: show(notice_text(notice))
        self.connection.add_notice_handler(self.notice_handler)

    def rows(self, query: object, *arguments: object) -> list[Row]:
        return self.named_rows(query, arguments)

    def named_rows(
        self, query: object, arguments: Mapping[str, object] | tuple[object, ...]
    ) -> list[Row]:
        """Like rows(), but also for parameters of the form %(name)s."""
        if isinstance(query, str) and not self.is_confidential and log.isEnabledFor(logging.DEBUG):
            log.debug("%s", " ".join(query.split()))
        with self.connection.cursor() as cursor:
            cursor.execute(f"{self.preamble}{query}" if self.preamble else query, arguments or None)
            while cursor.nextset():  # the result is that of the last statement
                pass
            names = [column.name for column in cursor.description or ()]
            rows = cursor.fetchall() if names else []
        return [dict(zip(names, row, strict=True)) for row in rows]

    def value(self, query: object, *arguments: object) -> Any:
        """Return the first column of the first row, or None."""
        rows = self.rows(query, *arguments)
        return next(iter(rows[0].values())) if rows else None

    def run_long(self, activity: str, query: str, *arguments: object) -> list[Row]:
        """Like rows(), but show progress, and cancel the statement on Ctrl-C."""
        progress(activity)
        with ThreadPoolExecutor(1) as pool:
            future = pool.submit(self.rows, query, *arguments)
            try:
                seconds = 0
                while not wait([future], timeout=5).done:
                    seconds += 5
                    progress(f"{activity} ({seconds} s)")
            except KeyboardInterrupt:
                with suppress(psycopg.Error):
                    self.connection.cancel()
                raise
            return future.result()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """A transaction without notices, whose statements may hold verifiers and are not logged."""
        with self.connection.transaction():
            self.rows("SET LOCAL client_min_messages = warning")
            # Other roles may not change these settings, and cannot copy roles either.
            if self.is_superuser():
                self.rows(
                    "SET LOCAL log_statement = none; SET LOCAL log_min_duration_statement = -1;"
                    " SET LOCAL log_min_messages = fatal"
                )
            self.is_confidential = True
            try:
                yield
            finally:
                self.is_confidential = False

    def is_superuser(self) -> bool:
        return bool(self.connection.info.parameter_status("is_superuser") == "on")

    def peer_login(self) -> dict[str, str] | None:
        """A login through the Unix socket is valid on no other member, but the peer role's is."""
        is_local = self.connection.info.host.startswith(("/", "@"))
        if is_local and self.is_superuser():
            return dict(conninfo_to_dict(self.value("SHOW store.peer_options")))
        return None

    def version(self) -> str | None:
        """Return the version of the extension's SQL objects, if they are installed.

        Every command gets here before it uses them, so this refuses those that are too old.
        """
        version: str | None = self.value(
            "SELECT extversion FROM pg_extension WHERE extname = 'store'"
        )
        if version and version_key(version) < OLDEST_VERSION:
            info = self.connection.info
            raise UnmigratedError(
                f"the extension at {info.host}:{info.port} has version {version}, and must be"
                " migrated; see doc/upgrades.md#migrating-from-03-or-earlier"
            )
        return version

    def has_extension(self) -> bool:
        return self.version() is not None

    def begin_reading(self) -> int:
        """Return a revision to read at: the cluster's latest, or that of a physical standby."""
        if not self.value("SELECT pg_is_in_recovery()"):
            return int(self.value("SELECT store.barrier()"))
        warn("this server is a standby, so its data may be stale")
        self.preamble += "SET LOCAL store.read_consistency = local;"
        page = """SELECT store.list_page('Namespace', "limit" => 1) -> 'metadata'"""
        return int(self.value(page)["resourceVersion"])

    def cluster_id(self) -> str | None:
        """Return None if the node has no cluster yet, or the role may not read its status."""
        try:
            cluster_id: str | None = self.value(
                "SELECT cluster_id FROM store.status WHERE state <> 'unjoined'"
            )
        except psycopg.errors.InsufficientPrivilege:
            return None
        return cluster_id

    def members(self) -> list[Row]:
        return self.rows(
            "SELECT m.*, m.node_id = s.node_id AS is_self"
            " FROM store.members m, store.status s ORDER BY m.name"
        )

    def to_address(
        self, conninfo: str, credentials: Mapping[str, str] | None = None, *, bare: bool = False
    ) -> "Session":
        own = credentials or self.parameters
        return Session(
            {"port": "5432", "dbname": self.connection.info.dbname}
            | {key: value for key, value in own.items() if key not in ADDRESS_OPTIONS}
            | address_options(conninfo),
            bare=bare,
        )

    def is_serving(self) -> bool:
        """Tell whether the node is a member that can reach a majority."""
        try:
            self.rows("SELECT store.barrier()")
        except psycopg.Error as error:
            # A role without the privilege cannot tell, and must try its request.
            return bool(error.sqlstate == "42501")
        return True


def learn_cluster_id(bundle: Bundle, session: Session, cluster_id: str) -> None:
    """Record the ID at the first contact with a cluster that has all the listed members."""
    names = {member["name"] for member in session.members()}
    if names >= {member.name for member in bundle.members}:
        with suppress(OSError, CommandError):
            for each in bundle.with_siblings():
                if each.cluster_id is None:
                    replace(each, cluster_id=cluster_id).save()


def warn_of_other_cluster(bundle: Bundle, name: str, cluster_id: str) -> None:
    warn(
        f'"{name}" belongs to cluster {cluster_id}, but {bundle.directory} is for cluster'
        f" {bundle.cluster_id}, of which no member responds.\nIf that cluster is gone for good,"
        f' restore a backup, or run "storectl member sync --from {name} --new-cluster".'
    )


def choose_members(
    bundle: Bundle, given: Mapping[str, str], *, expects_new: bool = False
) -> Iterator[Session]:
    """Yield the serving members of the bundle's cluster, or else the best server that responds.

    The bundle's cluster is preferred even to one that is serving.
    """
    candidates = []
    failures = []
    has_served = False
    for member in bundle.members:
        try:
            session = Session(bundle.address(member) | dict(given))
            cluster_id = session.cluster_id()
        except psycopg.OperationalError as error:
            failures.append(f"\n{member.name}: {describe(error)}")
            continue
        is_right = cluster_id is not None and bundle.accepts(cluster_id)
        is_serving = session.is_serving()
        if is_serving and (is_right or cluster_id is None):
            if cluster_id and bundle.cluster_id is None:
                learn_cluster_id(bundle, session, cluster_id)
            has_served = True
            yield session
        candidates.append(((is_right, is_serving), session, member.name, cluster_id))
    if has_served:
        return
    if not candidates:
        message = "could not connect to any member:" + "".join(failures)
        hint = (
            "Start the members. If they have moved, or the CA was rotated, copy the current"
            " certificate directory here."
        )
        raise CommandError(message, hint, Exit.UNAVAILABLE)
    _, session, name, cluster_id = max(candidates, key=lambda candidate: candidate[0])
    if cluster_id and not (expects_new or bundle.accepts(cluster_id)):
        warn_of_other_cluster(bundle, name, cluster_id)
    yield session


def named_servers(given: dict[str, str]) -> Iterator[Session]:
    """Yield the server that libpq chooses, and then the other hosts of the connection string."""
    first = Session(given)
    chosen = (first.connection.info.host, first.connection.info.port)
    yield first
    hosts = list(split_hosts(given))
    for parameters in hosts if len(hosts) > 1 else []:
        with suppress(psycopg.OperationalError):
            session = Session(parameters)
            if (session.connection.info.host, session.connection.info.port) != chosen:
                yield session


def connections(options: Connecting, *, expects_new: bool = False) -> Iterator[Session]:
    """Connect to one member after another, the best first.  Fails if there is none."""
    login = Login.of(options)
    if login.bundle and not login.is_direct:
        return choose_members(login.bundle, login.parameters, expects_new=expects_new)
    return named_servers(login.parameters)


def connect(options: Connecting) -> Session:
    """Connect to one member.  Commands that concern all members take a survey instead."""
    return next(connections(options))
