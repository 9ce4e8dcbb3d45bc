"""Decide whether a copy that cannot prove its identity may be served.

A backup or a snapshot brings back a copy's token, its record and DRBD's metadata with the old data,
so none of these shows that the data is the latest. A copy is *proven* only if it has stayed
attached, or if it matches the *receipt* that its node committed when it stopped (`integrity.py`).

After a crash there is no receipt, so a copy that has crashed looks like one that was rolled back.
Such an *unproven* copy never connects to its old peer, because DRBD's bitmap may not cover what
differs. One of the two is rebuilt from the other, by checksums. The *counter*, which the primary
increments inside the volume every second, shows which one is later.
"""

from enum import Enum, auto
from typing import Final

from pcsx.services.volume.record import NodeReport, VolumeRecord

_IN_FLIGHT: Final = 1
"""An increment is flushed before the next begins, so a power cut can lose one on either copy."""


class CopyDoubt(Enum):
    """Why an unproven copy must not be served, although the record calls it current."""

    ROLLED_BACK = auto()
    """It is older than the record."""
    PEER_UNKNOWN = auto()
    """The other current copy may be later, and its node has not said."""
    PEER_IS_BETTER = auto()


def is_rolled_back(record: VolumeRecord, counter: int) -> bool:
    """Return whether a copy with *counter* lacks writes from before *record* was committed."""
    return counter + _IN_FLIGHT < record.counter


def find_doubt(
    record: VolumeRecord, node: str, counter: int, peer: NodeReport | None, *, source: str = ""
) -> CopyDoubt | None:
    """Return what speaks against the unproven copy on *node*. Of two such copies, one passes.

    *peer* is the report of the other copy's node. *source* is the only node that can be promoted,
    if there is such a restriction.
    """
    if is_rolled_back(record, counter):
        return CopyDoubt.ROLLED_BACK

    peer_node = record.peer_of(node)
    if peer_node not in record.current:
        return None

    # Both nodes went down together, so only the other copy knows how far the writes had come.
    if peer is None:
        return CopyDoubt.PEER_UNKNOWN
    if peer.is_damaged or peer.token != record.token_of(peer_node):
        return None
    if peer.is_proven and source != node:
        return CopyDoubt.PEER_IS_BETTER
    if peer.counter is None:
        return CopyDoubt.PEER_UNKNOWN

    # The last primary wins a draw. DRBD acknowledges a flush before the standby has completed it.
    if node == (source or record.primary):
        is_later = counter + _IN_FLIGHT >= peer.counter
    else:
        is_later = counter > peer.counter + _IN_FLIGHT
    return None if is_later else CopyDoubt.PEER_IS_BETTER
