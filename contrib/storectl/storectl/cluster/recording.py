"""Keeps the cluster's ID and members current in certificate directories."""

import re
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from storectl.bundle import Bundle, Member
from storectl.cluster import member_list
from storectl.cluster.member_list import Address
from storectl.database import Session, describe
from storectl.errors import CommandError
from storectl.output import warn

URL_PORT = re.compile(r"[^,]*:([0-9]{1,5})(?:,|$)")


def ask_etcd_port(session: Session, bundle: Bundle, address: Address) -> int | None:
    """Only the member itself knows where it serves etcd clients."""
    try:
        conninfo = make_conninfo(host=address[0], port=address[1])
        member = session.to_address(conninfo, bundle.credentials())
        match = URL_PORT.match(member.value("SELECT store_internal.raft_client_urls()") or "")
    except psycopg.Error:
        return None
    return int(match[1]) if match else None


def current_members(session: Session, bundle: Bundle) -> list[Member]:
    """Combine the membership with the members that are yet to be set up or rebuilt."""
    listed = {member.name: member for member in bundle.members}
    declared = member_list.parse(member_list.declared(session))
    addresses = {name: at for name, at in declared.items() if name in listed}
    addresses |= {m["name"]: member_list.address_of(m["conninfo"]) for m in session.members()}
    # A certificate names its member's host, so the directory of a member decides its address.
    issued = {m.name: m for b in bundle.with_siblings() for m in b.members if m.name == b.name}
    members = []
    for name in dict.fromkeys([*listed, *addresses, *issued]):
        known = listed.get(name)
        if name in issued:
            members.append(issued[name])
        elif known and (known.host, known.port) == addresses.get(name):
            members.append(known)
        elif name in addresses:
            etcd_port = ask_etcd_port(session, bundle, addresses[name])
            etcd_port = etcd_port or (known.etcd_port if known else 2379)
            # A member that was set up by hand can have an address such as a socket directory.
            with suppress(CommandError):
                members.append(Member(name, *addresses[name], etcd_port))
    return members


def record(session: Session, directory: Path | None, *, is_new: bool = False) -> None:
    """Record the cluster of a session in a bundle, and in its siblings beside the CA's key.

    A bundle of an unrelated cluster is left alone, unless is_new says that the user has chosen
    this cluster in its place.  A directory that cannot be written is no reason to fail.
    """
    cluster_id = session.cluster_id()
    if directory is None or cluster_id is None:
        return
    bundle = Bundle.load(directory)
    bundles = bundle.with_siblings()
    if not (is_new or all(each.accepts(cluster_id) for each in bundles)):
        return
    members = current_members(session, bundle)
    try:
        for each in bundles:
            if (each.members, each.cluster_id) != (members, cluster_id):
                replace(each, members=members, cluster_id=cluster_id).save()
    except OSError as error:
        warn(f"could not record the cluster's ID and members: {describe(error)}")
