"""The log's entries about node leases (docs/internals/leases.md)."""

from collections.abc import Collection, Sequence
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.common.lease_model import LeaseGap
from pcsx.ring.quorum import is_majority

LEASE_DEVICE: Final = "lease"
"""The device of a fencing case that stands for an expired lease."""


@dataclass(frozen=True, slots=True)
class LeaseRecord:
    """The terms on which the *boot* of *node* lets its services send packets.

    They may do so for *duration_ms* after the last grants of a quorum of *weights*. A record
    without voters withdraws the lease. *serial* rises with each record of a boot.
    """

    node: int
    boot: int
    serial: int
    weights: tuple[tuple[int, int], ...]
    duration_ms: int
    gaps: tuple[tuple[str, LeaseGap], ...]
    """The primitives that this node cannot silence, although their agents would allow it."""

    @classmethod
    def from_row(cls, row: Sequence[Any]) -> LeaseRecord:
        """Return the record whose fields a snapshot has stored as the JSON array *row*."""
        node, boot, serial, weights, duration_ms, gaps = row
        return cls(
            node=node,
            boot=boot,
            serial=serial,
            weights=tuple((voter, weight) for voter, weight in weights),
            duration_ms=duration_ms,
            gaps=tuple((id, LeaseGap(gap)) for id, gap in gaps),
        )

    @property
    def is_withdrawal(self) -> bool:
        """Return whether the services keep running without any grants."""
        return not self.weights

    def is_newer_than(self, other: LeaseRecord | None) -> bool:
        """Return whether this replaces *other*."""
        return other is None or (self.boot, self.serial) > (other.boot, other.serial)

    def can_renew_without(self, nodes: Collection[int]) -> bool:
        """Return whether the voters other than *nodes* are enough to renew the lease."""
        weights = dict(self.weights)
        return is_majority(weights, weights.keys() - set(nodes))


@dataclass(frozen=True, slots=True)
class LeaseExpired:
    """The lease under the record *serial* of the *boot* of *node* has run out.

    If that record is still the node's newest, its boots up to *newest_boot* are over.
    """

    node: int
    boot: int
    serial: int
    newest_boot: int
    by: str
    wall_s: int
