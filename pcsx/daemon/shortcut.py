"""The fast path for an idle node, which handles only group messages and Raft heartbeats.

These events concern only the ring (the membership and messaging layer) and process group clients.
The node's other components (*parts*) need not be consulted, and their deadline stays the same. The
node offers each event to its `Shortcut` first, and drops the shortcut at the first event that needs
the regular path. This is purely an optimisation: the node behaves the same without it.
"""

from collections.abc import Callable
from functools import cached_property

from pcsx.daemon import events
from pcsx.daemon.effects import Effect
from pcsx.daemon.group_shortcut import GroupShortcut
from pcsx.daemon.member.member import Member
from pcsx.ring.port import FromHeart, SendFrame
from pcsx.ring.transport.frames import PeerMessage
from pcsx.values import Now, Tick, earlier


class Shortcut:
    """Handles the events of *member* that concern none of its parts.

    *node_deadline_ms* returns when a part outside of *member* needs a `Tick`.
    """

    def __init__(self, member: Member, node_deadline_ms: Callable[[], int | None]) -> None:
        self._member = member
        self._ring = member.ring
        self._node_deadline_ms = node_deadline_ms
        self.groups = self._open_groups()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the node needs its next `Tick`."""
        if self.groups is not None:
            return self.groups.deadline_ms
        return earlier(self._ring.deadline_ms, self._parts_deadline_ms)

    def step(self, event: events.Event, now: Now, more: bool) -> list[Effect] | events.Event:
        """Return the effects of *event*, or else the event that must take the regular path."""
        if self.groups is not None:
            if (effects := self.groups.step(event, now.ms, more)) is not None:
                return effects
            self.groups.close()
        if not self._is_for_ring(event, now):
            return event
        assert isinstance(event, FromHeart | Tick)
        self._ring.out.batching = more and event.__class__ is not Tick
        ring_effects = self._ring.step(event, now)
        frames: list[Effect] = [effect for effect in ring_effects if effect.__class__ is SendFrame]
        # Any effect other than a frame to send must be applied by the member.
        if len(frames) < len(ring_effects):
            return events.RingStepped(ring_effects)
        self.groups = self._open_groups()
        return frames

    def _is_for_ring(self, event: events.Event, now: Now) -> bool:
        """Return whether *event* concerns the other parts only through the ring's effects."""
        if event.__class__ is Tick:
            is_ring_only = self._parts_deadline_ms is None or now.ms < self._parts_deadline_ms
        else:
            is_ring_only = event.__class__ is FromHeart and event.frame.__class__ is PeerMessage
        return is_ring_only and not self._parts_need_heartbeats

    def _open_groups(self) -> GroupShortcut | None:
        """Return the fast path for group messages, if there are groups and the order is settled."""
        if self._member.services.groups.table.is_empty or not (order := self._ring.settled_order):
            return None
        due_ms = earlier(self._ring.other_deadline_ms, self._parts_deadline_ms)
        return GroupShortcut(self._member, order, due_ms)

    @cached_property
    def _parts_deadline_ms(self) -> int | None:
        return earlier(self._member.parts.deadline_ms, self._node_deadline_ms())

    @cached_property
    def _parts_need_heartbeats(self) -> bool:
        """Return whether a part may react to a Raft heartbeat, such as to a renewed lease."""
        member = self._member
        trust = self._member.ledger.trust
        # A rotation of the cluster key is under way, or applications use locks.
        is_busy = trust.pending or trust.overlaps or member.services.locks.table.count()
        return (
            bool(is_busy or member.fences.pair.is_solo_rule_active)
            or self._node_deadline_ms() is not None
        )
