"""Keeps the members in the CIB equal to those of the ring.

A node that joins, leaves or is renamed changes both, one after the other. If the leader is lost
between the two changes, the next leader completes them here. A member with a wrong id in the CIB
would never get resources.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import TYPE_CHECKING

from pcsx.cib import Cib
from pcsx.cib.edit.nodes import (
    with_core_node,
    with_node_id,
    with_node_renamed,
    without_core_node,
)
from pcsx.cib.members import members_of
from pcsx.cib.replica import Change, propose
from pcsx.daemon.effects import Effect
from pcsx.daemon.state.ledger import CibChange
from pcsx.errors import PcsxError
from pcsx.ring.config import RingConfig
from pcsx.ring.port import Note
from pcsx.values import Now

if TYPE_CHECKING:
    from pcsx.daemon.member.member import Member


def change_cib(member: Member, edit: Callable[[Cib], Cib], now: Now) -> list[Effect]:
    """Propose a change of the CIB in the cluster's own name, after a change of the ring.

    Only the leader may validate a change, once it has applied all entries of earlier terms. If that
    was lost meanwhile, `CibMembers` makes the change later.
    """
    if not member.cluster_state.leading:
        return []
    replica = member.ledger.replica
    proposal = propose(
        replica.tip, edit(replica.tip), user="pcsx", command="pcsx cluster node",
        wall=now.wall.isoformat(timespec="seconds"),
        client_id=f"node-{member.me}-{member.boot.counter}-{member.next_wish()}", seq=1,
        origin=str(member.cluster_state.name), force=("*",),
    )  # fmt: skip
    try:
        validated = replica.judge(proposal)
    except PcsxError as error:  # `CibMembers` tries again with the next configuration
        return [Note("node", f"the members in the CIB were not changed: {error}")]
    if not isinstance(validated, Change):
        return []
    return member.proposals.decide(CibChange(validated.to_bytes()), now)


def like_ring(cib: Cib, ring: dict[str, str], former: Collection[str] = ()) -> Cib:
    """Return *cib* with the members of *ring*, ids by name; a renamed one keeps all else.

    *former* are ids of nodes that left the ring. Other nodes stay: they may join yet.
    """
    if members_of(cib) == sorted((id, name) for name, id in ring.items()):
        return cib
    names = {id: name for name, id in ring.items()}
    for id, name in members_of(cib):
        if name in ring:
            cib = with_node_id(cib, name, ring[name])
        elif id in names and names[id] not in dict(members_of(cib)).values():
            cib = with_node_renamed(cib, name, names[id])
        elif id in former or id in names:
            cib = without_core_node(cib, name)
    for name in sorted(ring.keys() - dict(members_of(cib)).values()):
        cib = with_core_node(cib, ring[name], name)
    return cib


class CibMembers:
    """Compares the members in the CIB with those of the ring, on the leader."""

    def __init__(self) -> None:
        self._seen: tuple[RingConfig | None, object] = (None, None)

    def follow(self, member: Member, now: Now) -> list[Effect]:
        """Propose a change if the CIB's members differ from those of the ring."""
        config, tip = member.cluster_state.config, member.ledger.replica.tip
        nodes = tip.sections.get("nodes")
        if self._seen[0] is config and self._seen[1] is nodes:
            return []
        self._seen = (config, nodes)
        ring = {str(node.name): str(node.id) for node in config.nodes}
        boots = member.ledger.boots
        former = {str(id) for id in (*boots.admitted, *boots.over)} - {*ring.values()}
        wanted = like_ring(tip, ring, former)
        if members_of(tip) == members_of(wanted):
            return []
        return change_cib(member, lambda _: wanted, now)
