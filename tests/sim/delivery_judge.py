"""Checks the order in which members deliver views and messages: the invariants E1 to E6."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from pcsx.daemon.member.message_dispatch import MessageDispatch
from pcsx.ring.port import Deliver, Regular, Transitional, View
lazy from pcsx.ring.ring import Ring as Ring
lazy from tests.sim.machine import Machine

type Fail = Callable[[str, str], None]


@dataclass
class _Boot:
    """The messages that one boot of a node has sent and delivered."""

    view: View | None = None
    place: int = 0
    """The last sequence number that was delivered in the view."""
    together: tuple[int, ...] | None = None
    """Set between the transitional configuration and the next view."""
    sent: list[bytes] = field(default_factory=list)
    heard: list[bytes] = field(default_factory=list)


class DeliveryJudge:
    """Observes the rings of all nodes, and calls *fail* with any invariant that is broken."""

    def __init__(self, fail: Fail) -> None:
        self._fail = fail
        self._boots: dict[int, tuple[Ring, _Boot]] = {}
        self._places: dict[tuple[View, int], tuple[int, bytes]] = {}
        self._moves: dict[tuple[View, View, tuple[int, ...]], int] = {}
        self._safe: set[bytes] = set()

    def follow(self, machine: Machine) -> None:
        """Observe the new boot of *machine*."""
        node = machine.node
        if node is None or node.member is None:
            return
        ring = node.member.ring
        boot = _Boot()
        boot.sent = [payload for _, payload in ring.views._waiting]
        self._boots[machine.node_id] = (ring, boot)
        honest_multicast = ring.views.multicast
        honest_take = ring.out.take

        def multicast(payload: bytes, *, safe: bool, now_ms: int) -> None:
            boot.sent.append(payload)
            if safe:
                self._safe.add(payload)
            honest_multicast(payload, safe=safe, now_ms=now_ms)

        def take() -> Any:
            effects = honest_take()
            for effect in effects:
                match effect:
                    case Deliver():
                        self._delivered(machine.node_id, boot, effect)
                    case Transitional(together):
                        boot.together = together
                    case Regular(view):
                        self._entered(machine.node_id, boot, view)
            return effects

        # Not `ring.step`, which the shortcut of groups' messages does not call.
        ring.views.multicast, ring.out.take = multicast, take  # type: ignore[method-assign]
        self._follow_handling(machine.node_id, node.member.message_dispatch)

    def follow_shortcut(self, machine: Machine) -> None:
        """Observe the fast path of *machine* if it is new, since it delivers without effects."""
        shortcut = getattr(getattr(machine.node, "shortcut", None), "groups", None)
        if shortcut is None or "deliver" in vars(shortcut) or machine.node_id not in self._boots:
            return
        _, boot = self._boots[machine.node_id]
        honest_deliver = shortcut.deliver

        def deliver(first: int, items: Any) -> None:
            for place, (sender, _, _, payload) in enumerate(items, first):
                delivery = Deliver(shortcut.order.view.id, place, sender, payload)
                self._delivered(machine.node_id, boot, delivery)
            honest_deliver(first, items)

        shortcut.deliver = deliver

    def _follow_handling(self, me: int, message_dispatch: MessageDispatch) -> None:
        """Check that the node handles the messages of a view in order."""
        last: tuple[View | None, int] = (None, 0)

        def deliver(
            self_: MessageDispatch, sender: int, payload: bytes, place: int, now: Any
        ) -> Any:
            nonlocal last
            view = self_.cluster_state.view
            before = last
            last = (view, place)
            if view is before[0] and place < before[1]:
                self._fail("E1 handled in order", f"n{me}: {place} after {before[1]}")
            return MessageDispatch.deliver(self_, sender, payload, place, now)

        # It has slots, so that no attribute can hide the method.
        watched = type("Watched", (MessageDispatch,), {"__slots__": (), "deliver": deliver})
        message_dispatch.__class__ = watched  # type: ignore[assignment]

    def forget(self, machine: Machine) -> None:
        """Stop observing the node that *machine* was."""
        self._boots.pop(machine.node_id, None)

    def _delivered(self, me: int, boot: _Boot, delivery: Deliver) -> None:
        if boot.view is None or delivery.view != boot.view.id:
            self._fail("E4 in the view it was sent in", f"n{me} in {boot.view}: {delivery}")
            return
        if delivery.gseq != boot.place + 1:
            self._fail("E1 no place is left out", f"n{me} after {boot.place}: {delivery}")
        boot.place = delivery.gseq
        what = (delivery.sender, delivery.payload)
        if self._places.setdefault((boot.view, delivery.gseq), what) != what:
            self._fail("E1 one message at a place", f"n{me}: {delivery}")
        if delivery.sender == me:
            boot.heard.append(delivery.payload)
        if delivery.payload in self._safe and boot.together is None:
            self._is_held_by_all(boot.view, delivery)

    def _is_held_by_all(self, view: View | None, delivery: Deliver) -> None:
        assert view is not None
        for member in view.members:
            if member.node not in self._boots:  # removed meanwhile
                continue
            ring, boot = self._boots[member.node]
            order = ring.views.order
            lives_on = boot.view == view and ring._boot == member.boot and order is not None
            if lives_on and order.view == view and order.upto < delivery.gseq:  # type: ignore[union-attr]
                self._fail("E6 what is safe is held by all", f"not by n{member.node}: {delivery}")

    def _entered(self, me: int, boot: _Boot, view: View) -> None:
        if boot.view is not None and boot.together is not None:
            if view.id <= boot.view.id:
                self._fail("E5 view ids rise", f"n{me}: {view.id} after {boot.view.id}")
            move = (boot.view, view, boot.together)
            if self._moves.setdefault(move, boot.place) != boot.place:
                self._fail("E2 who moves together saw the same", f"n{me}: {move} at {boot.place}")
        boot.view = view
        boot.place = 0
        boot.together = None

    def at_rest(self) -> None:
        """Check on an idle cluster that each boot has delivered all of its own messages."""
        for me, (ring, boot) in self._boots.items():
            if boot.view is None or ring._has_left:
                continue
            if boot.heard != boot.sent[: len(boot.heard)]:
                self._fail("E3 own messages in their order", f"n{me}")
            if len(boot.sent) > len(boot.heard) + _on_its_way(ring):
                self._fail(
                    "E3 own messages come back",
                    f"n{me}: {len(boot.sent)} sent, {len(boot.heard)} came back",
                )


def _on_its_way(ring: Ring) -> int:
    """Return how many of its own messages a ring still waits to have ordered."""
    order = ring.views.order
    placed = 0 if order is None else len(order._queue) + len(order._undelivered)
    return placed + len(ring.views._waiting)
