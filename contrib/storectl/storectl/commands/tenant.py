"""Add, list or delete tenants: clients that each own one prefix of the etcd keys.

  storectl tenant add blue --max-keys 100000 --max-size 2GB
  storectl tenant list
  storectl tenant delete blue

"add" issues a certificate into the directory of the CA, and creates a role that
accepts only that certificate's key, a write-keys grant and a quota.  The tenant
cannot read the history from before it was added.  "delete" revokes the
certificate, and removes the keys, leases, retention rules, quotas and role, and
the grants of other roles that lie within the prefix.

Both need --certs to name the "admin" directory within that of the CA, and are
safe to repeat.  With a tenant's own certificate, "list" shows only its usage.
"""

from argparse import ArgumentParser, Namespace
from contextlib import suppress
from pathlib import Path

import psycopg

from storectl import arguments
from storectl.access import local, replicated, revocation
from storectl.access.scope import Grant, shown
from storectl.bundle import DESCRIPTION, check_name
from storectl.cluster.survey import Survey
from storectl.database import Login, Row, Session, connect
from storectl.errors import SUPERUSER_HINT, CommandError, Exit
from storectl.etcd import calls
from storectl.etcd.messages import pb
from storectl.keys import prefix_end
from storectl.output import Table, confirm, progress, report, warn
from storectl.pki import issuing

TENANTS = "SELECT name, tenant_prefix FROM store.roles WHERE tenant_prefix IS NOT NULL"
COUNT = "SELECT count(*) FROM store.keys WHERE key >= %s AND key < %s"
# Revoking a lease deletes its keys, and another client may have attached its own.
UNUSED_LEASES = """
    SELECT id FROM store.leases AS l
    WHERE role = %s AND NOT EXISTS (SELECT FROM store.keys WHERE lease = l.id AND lease <> 0)
"""
# A deletion was interrupted, or an earlier backup has been restored since.
WAS_DELETED = """
    SELECT reason ~ ' was deleted$' FROM store.revoked_certificates WHERE public_key = %s
"""
END_RETENTION = """
    SELECT store.retain(kind, NULL, origin => origin) FROM store.retention
    WHERE position(%s IN convert_to(origin || '/', 'UTF8')) = 1
"""
END_QUOTAS = """
    SELECT store.remove_quota(key) FROM store.quotas, decode(prefix, 'escape') AS key
    WHERE position(%s IN key) = 1
"""
COLUMNS = ("name", "prefix", "keys", "max_keys", "size", "max_size")


def configure(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)
    for name, run in (("add", add), ("list", list_tenants), ("delete", delete)):
        action = actions.add_parser(name, help=run.__doc__, description=run.__doc__)
        if run is not list_tenants:
            action.add_argument("name", help="name of the tenant's role and directory")
            text = (
                "its key prefix (default: /NAME/)" if run is add else "for a role that is no tenant"
            )
            action.add_argument("--prefix", type=arguments.tenant_prefix, help=text)
        if run is add:
            action.add_argument(
                "--max-keys", type=arguments.count, metavar="COUNT", help="limit of keys"
            )
            text = "limit of keys and values, uncompressed, such as 2GB"
            action.add_argument("--max-size", metavar="SIZE", help=text)
            text = "give the tenant the keys that the prefix already has"
            action.add_argument("--keep-keys", action="store_true", help=text)
            text = "replace the tenant's certificate and key, and revoke the old one"
            action.add_argument("--new-key", action="store_true", help=text)
        arguments.define(action, run, confirms=run is delete)


class Tenant:
    def __init__(self, options: Namespace) -> None:
        check_name(options.name)
        self.name: str = options.name
        survey = Survey.take(Login.of(options))
        node = survey.entry()
        survey.check_unfinished()
        self.session = node.session
        if not self.session.is_superuser():
            raise CommandError("changing tenants requires a superuser", SUPERUSER_HINT)
        self.members = survey.members_of(node)[0]
        if not (survey.bundle and survey.bundle.authority):
            hint = 'Use --certs with the "admin" directory, where "storectl certs" has made it.'
            raise CommandError("the directory of the CA is required", hint, Exit.USAGE)
        self.authority: Path = survey.bundle.authority
        self.directory = self.authority / self.name
        is_taken = (self.directory / "server.crt").exists() or self.name in issuing.RESERVED
        if is_taken or replicated.is_reserved(self.name):
            raise CommandError(f'name "{self.name}" is reserved, or is that of a member')
        self.session.rows("SELECT store.barrier()")
        self.record = replicated.find_role(self.session, self.name)
        self.own_prefix = bytes(self.record["tenant_prefix"] or b"") if self.record else b""
        self.prefix: bytes = options.prefix or self.own_prefix or f"/{self.name}/".encode()
        if self.own_prefix not in (b"", self.prefix):
            raise CommandError(f'tenant "{self.name}" has the prefix {shown(self.own_prefix)}')
        self.grant = Grant(self.name, "write-keys", key=self.prefix)

    def count_keys(self) -> int:
        calls.await_deletion(self.session, self.prefix)
        return int(self.session.value(COUNT, self.prefix, prefix_end(self.prefix)))

    def check_prefix(self) -> None:
        for row in self.session.rows(TENANTS):
            other = bytes(row["tenant_prefix"])
            overlaps = other.startswith(self.prefix) or self.prefix.startswith(other)
            if overlaps and row["name"] != self.name:
                raise CommandError(f'the prefix overlaps {shown(other)} of tenant "{row["name"]}"')

    def guests(self) -> list[Grant]:
        """Return the grants of other roles that concern nothing outside the prefix."""
        grants = replicated.grants(self.session)
        return sorted((g for g in grants if g.role != self.name and g.is_in(self.prefix)), key=str)

    def check_new(self, *, keeps_keys: bool) -> None:
        if self.record or any(local.has_role(each, self.name) for each in self.members.values()):
            disabled = "SELECT mark ^@ '-' FROM store_internal.marked_roles WHERE name = %s"
            if self.record or not self.session.value(disabled, self.name):
                delete = f"storectl tenant delete {self.name} --prefix {shown(self.prefix)}"
                hint = "Choose another name."
                if self.record:
                    hint += f' To delete the role with its keys, run "{delete}".'
                raise CommandError(f'role "{self.name}" exists, and is not a tenant', hint)
        if not keeps_keys and (count := self.count_keys()):
            hint = "Use another prefix, or give them to the tenant with --keep-keys."
            raise CommandError(f"{shown(self.prefix)} already has {count} keys", hint)
        if guests := self.guests():
            warn(f"other roles have grants within the prefix: {', '.join(map(str, guests))}")

    def issue(self) -> str:
        """Give the tenant a new key.  One that the directory has can be a predecessor's."""
        issuing.check(issuing.Request(self.authority, clients=[self.name]))
        self.revoke_keys("replaced")
        revocation.delete_credentials(self.directory)
        issuing.issue(issuing.Request(self.authority, clients=[self.name]))
        return revocation.keys_in(self.directory)[0]

    def revoke_keys(self, reason: str) -> None:
        bound: str | None = self.record["public_key"] if self.record else None
        keys = {*revocation.keys_in(self.directory), bound}
        reason = f'tenant "{self.name}" was {reason}'
        revocation.revoke(self.session, self.authority, sorted(filter(None, keys)), reason)

    def set_quota(self, options: Namespace) -> None:
        """A limit that is not given stays as it is."""
        query = "SELECT * FROM store.quotas WHERE decode(prefix, 'escape') = %s"
        old = next(
            iter(self.session.rows(query, self.prefix)), {"max_keys": None, "max_bytes": None}
        )
        keys = old["max_keys"] if options.max_keys is None else options.max_keys
        size = old["max_bytes"] if options.max_size is None else options.max_size
        self.session.rows("SELECT store.set_quota(%s, %s, %s::text)", self.prefix, keys, size)

    def delete_data(self) -> None:
        request = pb.DeleteRangeRequest(key=self.prefix, range_end=prefix_end(self.prefix))
        query = "SELECT store_internal.etcd_call(%s, %s) AS answer"
        (row,) = self.session.run_long(
            "deleting the keys", query, "KV/DeleteRange", request.SerializeToString()
        )
        calls.decode("KV/DeleteRange", bytes(row["answer"]))
        for lease in self.session.rows(UNUSED_LEASES, self.name):
            # It may expire meanwhile.
            with suppress(calls.NotFound):
                calls.call(self.session, "Lease/LeaseRevoke", id=lease["id"])
        if count := self.count_keys():
            hint = 'Stop it, or see "storectl grant --list". Then repeat the command.'
            raise CommandError(f"another client has written {count} keys meanwhile", hint)
        self.session.rows(END_RETENTION, self.prefix)
        self.session.rows(END_QUOTAS, self.prefix)

    def delete_directory(self) -> None:
        (self.directory / DESCRIPTION).unlink(missing_ok=True)
        revocation.delete_credentials(self.directory)
        (self.directory / "ca.crt").unlink(missing_ok=True)
        with suppress(OSError):
            self.directory.rmdir()


def add(options: Namespace) -> Exit:
    """Add a tenant, finish adding it, or change its limits."""
    tenant = Tenant(options)
    session, record = tenant.session, tenant.record
    tenant.check_prefix()
    key = record["public_key"] if record and tenant.own_prefix else None
    if not tenant.own_prefix:
        tenant.check_new(keeps_keys=options.keep_keys)
    elif session.value(WAS_DELETED, key) and not (options.new_key and options.keep_keys):
        hint = (
            'Run "storectl tenant delete" first. To give it back its keys and history instead,'
            " use --new-key with --keep-keys."
        )
        raise CommandError(f'tenant "{tenant.name}" was deleted, but its data is here', hint)
    elif not options.new_key and key in revocation.revoked_keys(session):
        hint = "Issue another certificate with --new-key."
        raise CommandError(f'the certificate of tenant "{tenant.name}" is revoked', hint)
    elif not options.new_key and key not in revocation.keys_in(tenant.directory):
        hint = "Use the directory that has it. With --new-key, the tenant's current one is revoked."
        raise CommandError(f"{tenant.directory} lacks the tenant's certificate", hint)
    tenant.set_quota(options)
    if key is None or options.new_key:
        key = tenant.issue()
    query = "SELECT store.put_role(%s, public_key => %s, tenant_prefix => %s)"
    session.rows(query, tenant.name, key, tenant.prefix)
    replicated.grant(session, tenant.grant, history=False)
    replicated.settle(tenant.members.values(), tenant.name)
    result = {"name": tenant.name, "prefix": shown(tenant.prefix), "directory": tenant.directory}
    text = 'tenant "{name}" owns {prefix}; its certificate is in {directory}'
    report(options, result, text.format_map(result))
    return Exit.OK


def delete(options: Namespace) -> Exit:
    """Delete a tenant with all of its keys.  A later one of that name inherits nothing."""
    tenant = Tenant(options)
    session, name = tenant.session, tenant.name
    is_of_host = any(local.has_role(each, name) for each in tenant.members.values())
    if not (tenant.record or is_of_host or tenant.directory.exists()):
        if options.prefix and (count := tenant.count_keys()):
            hint = f"The {count} keys of {shown(tenant.prefix)} were kept."
            raise CommandError(f'there is no role "{name}"', hint)
        report(options, {"deleted": None}, f'there is no tenant "{name}"')
        return Exit.OK
    if not (tenant.own_prefix or options.prefix):
        hint = "To delete the role and some keys all the same, name them with --prefix."
        raise CommandError(f'"{name}" is not a tenant', hint)
    if any(local.has_grants(each, name) for each in tenant.members.values()):
        hint = 'Run "storectl grant --replicate" first, or revoke them.'
        raise CommandError(f'role "{name}" has local grants', hint)
    tenant.check_prefix()
    guests = tenant.guests()
    owners = sorted({grant.role for grant in guests if grant.access == "write-keys"})
    if owners and not tenant.own_prefix:
        hint = "Check the prefix. To delete its keys all the same, revoke those grants first."
        raise CommandError(
            f"other roles write to {shown(tenant.prefix)}: {', '.join(owners)}", hint
        )
    text = f'Tenant "{name}" and the {tenant.count_keys()} keys of {shown(tenant.prefix)}'
    for grant in guests:
        progress(f"also revoke: {grant}")
    confirm(options, f"{text} will be deleted.")
    tenant.revoke_keys("deleted")
    for grant in sorted(replicated.grants(session, name), key=str) + guests:
        replicated.revoke(session, grant)
    tenant.delete_data()
    tenant.delete_directory()
    # This comes last, because the role records the prefix for a repetition.
    session.rows("SELECT store.drop_role(%s)", name)
    replicated.settle(tenant.members.values(), name)
    if tenant.record and tenant.record["login"] == "host":
        warn(f'role "{name}" belongs to each server; drop it there')
    report(options, {"deleted": name}, f'tenant "{name}" was deleted')
    return Exit.OK


def usage(session: Session) -> dict[bytes, Row]:
    """Return the quotas that the role may know, by prefix."""
    rows = {}
    for quota in calls.call(session, "Quota/QuotaList", key=b"\0").quotas:
        limits = [None if limit < 0 else limit for limit in (quota.max_keys, quota.max_bytes)]
        rows[quota.prefix] = {"keys": quota.keys, "max_keys": limits[0]}
        rows[quota.prefix] |= {"bytes": quota.bytes, "max_bytes": limits[1]}
    return rows


def list_tenants(options: Namespace) -> Exit:
    """Show each tenant's prefix, and its usage against its limits."""
    session = connect(options)
    try:
        names = {bytes(row["tenant_prefix"]): row["name"] for row in session.rows(TENANTS)}
        query = "SELECT decode(prefix, 'escape') AS prefix, keys, max_keys, bytes, max_bytes"
        quotas = {
            bytes(row.pop("prefix")): row for row in session.rows(f"{query} FROM store.quotas")
        }
    except psycopg.errors.InsufficientPrivilege:
        quotas = usage(session)
        names = dict.fromkeys(quotas, session.value("SELECT current_user"))
    empty = dict.fromkeys(("keys", "max_keys", "bytes", "max_bytes"))
    rows = [
        {"name": name, "prefix": shown(prefix)} | quotas.get(prefix, empty)
        for prefix, name in sorted(names.items(), key=lambda item: (item[1], item[0]))
    ]
    sizes = "SELECT pg_size_pretty(b) AS size, pg_size_pretty(m) AS max_size"
    pretty = session.rows(
        f"{sizes} FROM unnest(%s::int8[], %s::int8[]) AS each (b, m)",
        *([row[name] for row in rows] for name in ("bytes", "max_bytes")),
    )
    lines = [
        [(row | more)[name] for name in COLUMNS] for row, more in zip(rows, pretty, strict=True)
    ]
    header = [name.upper().replace("_", " ") for name in COLUMNS]
    report(options, rows, Table().format([header, *lines]))
    return Exit.OK
