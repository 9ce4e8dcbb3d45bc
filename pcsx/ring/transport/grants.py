"""The heart's side of other nodes' leases: it echoes their clock stamps, and remembers when.

A *grant* is the newest stamp of a peer, sent back to it in a heartbeat. The peer's lease lasts from
the newest stamp that a quorum has granted (docs/internals/leases.md).
"""

from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import MAX_NODES
from pcsx.ring.transport.frames import Boot

NO_GRANT: Final = 0
"""What a heartbeat has in place of a stamp if it grants nothing."""


@dataclass(slots=True)
class _Stamp:
    boot: Boot
    sent_ms: int
    """A reading of the peer's clock."""
    is_granted: bool = False


class Grants:
    """The grants of a heart that has started at *began_ms*."""

    def __init__(self, began_ms: int) -> None:
        self.grantees: frozenset[int] = frozenset()
        """The members of this node's view. The lease of any other node must be able to run out."""
        self._began_ms = began_ms
        self._stamps: dict[int, _Stamp] = {}
        self._granted_ms: dict[int, int] = {}
        """When each peer was first sent its newest grant. Repeating one prolongs nothing."""

    def record_stamp(self, node: int, boot: Boot, sent_ms: int) -> None:
        """Record that the *boot* of *node* has sent a heartbeat at *sent_ms* on its own clock."""
        self._stamps[node] = _Stamp(boot, sent_ms)

    def grant(self, node: int, boot: Boot, now_ms: int) -> int:
        """Return the grant for a heartbeat that is sent to the *boot* of *node* now."""
        stamp = self._stamps.get(node)
        if stamp is None or node not in self.grantees:
            return NO_GRANT

        # After a reboot, a stamp of the old clock could lie in the new clock's future.
        if stamp.boot != boot:
            return NO_GRANT

        if not stamp.is_granted:
            stamp.is_granted = True
            self._granted_ms[node] = now_ms
        return stamp.sent_ms

    def measure_ages(self, nodes: tuple[int, ...], now_ms: int) -> tuple[tuple[int, int], ...]:
        """Return each of *nodes* with the time in ms for which it has been granted nothing new."""
        # This heart's predecessor may have granted something just before it exited.
        return tuple(
            (node, now_ms - self._granted_ms.get(node, self._began_ms))
            for node in nodes[:MAX_NODES]
        )
