"""`Brain`: the root state machine of the daemon, whether or not the node is in a cluster.

Each event goes to the component that owns the number it carries (`owners.py`), or else to the
handler for its class. Each effect is either handled internally, or returned to the caller:
`daemon/io` or the simulator. `life_cycle.py` joins and leaves a cluster. The *acceptor* accepts
setup requests while this node is waiting to join one.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Final, cast

from pcsx.agents.invoke import Host
from pcsx.cib.document import Cib
from pcsx.cib.security.access import is_enabled
from pcsx.cib.state.status import Situation
from pcsx.daemon import events
from pcsx.daemon.contacts.contacts import Contacts
from pcsx.daemon.contacts.formation import Formation
from pcsx.daemon.contacts.incoming_connections import IncomingConnections
from pcsx.daemon.effects import (
    AskWitnessAboutLease,
    CloseStream,
    Effect,
    LeftRing,
    RemoteRequest,
    ServeForward,
    UseIdentity,
)
from pcsx.daemon.joining.start_stop import StartStop
from pcsx.daemon.life_cycle import LifeCycle
from pcsx.daemon.member.member import Member
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.dialogue import LocalEndpoint
from pcsx.daemon.ports.member import ReplyCallback
from pcsx.daemon.requests.dispatch import RequestDispatch
from pcsx.daemon.shortcut import Shortcut
from pcsx.protocol import Request
from pcsx.ring.config import RingConfig
from pcsx.ring.port import DiskReturned, FetchSnapshot, ToWitness
from pcsx.values import Now, Tick, earlier


class Brain:
    """All state machines of a node in one: call `begin` once, then `step` for each event."""

    def __init__(
        self,
        me: LocalEndpoint,
        *,
        host: Host,
        random: Random,
        entropy: Callable[[int], bytes],
        boot_record: events.BootRecord | None = None,
        away: RingConfig | None = None,
        away_cib: Cib | None = None,
        copy_reason: str = "",
        discovery: bool = True,
    ) -> None:
        """Start as a member (*boot_record*), as a stopped node (*away*), or without a cluster.

        *away* and *away_cib* are the last ring configuration and CIB of the stopped node.
        """
        self.life_cycle = life_cycle = LifeCycle(
            me,
            self,
            host=host,
            random=random,
            entropy=entropy,
            away=away,
            away_cib=away_cib,
            copy_reason=copy_reason,
            discovery=discovery,
        )
        self.own = life_cycle.own
        self.owners = life_cycle.owners

        self._boot_record = boot_record
        self._configured_name = me.name
        """The name from the settings or the host. It is used only outside of a cluster."""
        self._name_source: RingConfig | None = None
        self.shortcut: Shortcut | None = None
        """The fast path for group messages and log heartbeats; dropped at any other event."""

        self.contacts = Contacts(life_cycle, self._serve_own_request)
        self.incoming = IncomingConnections(
            life_cycle,
            self.contacts,
            self._serve_own_request,
            lambda code: self.formation.on_acceptor_outcome(code),
        )
        self.formation: Formation = Formation(life_cycle, self.incoming, discovery=discovery)
        self.start_stop = StartStop(
            self.own, self.owners.numbers(lambda event, _: self.start_stop.step(event))
        )
        self.requests = RequestDispatch(life_cycle, self.formation, self.contacts, self.start_stop)

        self._event_handlers: Final[dict[type, EventHandler]] = {
            events.Requested: self.requests.requested,
            events.ClientGone: self.requests.client_gone,
            events.NodeDiscovered: self.formation.on_node_discovered,
            events.PacemakerChecked: life_cycle.on_pacemaker_checked,
            events.DiskHasRoom: life_cycle.disk_returned,
            events.StreamOpened: self._stream_opened,
            events.Terminate: life_cycle.terminate,
            Tick: self._tick,
        }
        """Handlers of events without an owner's number; the member handles all others."""

        self._effect_handlers: Final[dict[type, EventHandler]] = {
            UseIdentity: self._use_identity,
            LeftRing: life_cycle.left_ring,
            DiskReturned: life_cycle.disk_returned,
            ToWitness: self.contacts.send_to_witness,
            AskWitnessAboutLease: self.contacts.ask_witness_about_lease,
            FetchSnapshot: self.contacts.fetch,
            ServeForward: self.requests.forwarded,
            RemoteRequest: self.requests.on_remote_request,
        }
        """Handlers of effects that are for the node itself."""

    # --- event handling ---

    @property
    def deadline_ms(self) -> int | None:
        """Return when this machine needs its next `Tick`; None: never."""
        if self.shortcut is not None:
            return self.shortcut.deadline_ms
        member = self.member
        return earlier(self._own_deadline_ms(), member.deadline_ms if member is not None else None)

    def _own_deadline_ms(self) -> int | None:
        """Return when a component other than the member needs a `Tick`."""
        due_ms = earlier(self.start_stop.deadline_ms, self.formation.deadline_ms)
        return earlier(due_ms, self.contacts.deadline_ms) if self.member is not None else due_ms

    def begin(self, now: Now) -> list[Effect]:
        """Enter the cluster, or report that this node is stopped or waiting to join one."""
        self.life_cycle.now = now
        self._update_name()
        return self._apply_internal_effects(self.life_cycle.begin(self._boot_record, now), now)

    def step(self, event: events.Event, now: Now, *, more: bool = False) -> list[Effect]:
        """Handle *event*; return the effects for the outside world.

        *more* means that another event is already queued, so outgoing messages are batched. The
        next `Tick` flushes them at the latest, and `deadline_ms` then requests that `Tick`
        immediately.
        """
        if self.shortcut is not None:
            # It returns effects if it has handled the event, or else the event to handle here.
            result = self.shortcut.step(event, now, more)
            if isinstance(result, list):
                return result
            event = result
            self.shortcut = None

        self.life_cycle.now = now
        member = self.member
        if member is not None:
            member.set_time(now)
            member.ring.out.batching = more and event.__class__ is not Tick
        effects = self._apply_internal_effects(self._dispatch(event, now), now)
        self._update_name()

        # The checks below run only once, after the last queued request.
        if more and event.__class__ is events.Requested:
            return effects
        follow_ups = [
            *self.formation.report_cluster_state(now),
            *self.contacts.poll(self.member, now),
        ]
        effects += self._apply_internal_effects(follow_ups, now)

        is_quiet = self.formation.running is None and self.requests.unchecked.is_empty
        if self.member is not None and is_quiet:
            self.shortcut = Shortcut(self.member, self._own_deadline_ms)
        return effects

    def _dispatch(self, event: events.Event, now: Now) -> list[Effect]:
        """Pass *event* to the component that owns it."""
        handler = self.owners.find(event) or self._event_handlers.get(event.__class__)
        if handler is not None:
            return handler(event, now)
        return self.member.step(event, now) if self.member is not None else []

    def _apply_internal_effects(self, work: list[Effect], now: Now) -> list[Effect]:
        """Handle the internal effects in *work*; return those for the I/O layer."""
        effects: list[Effect] = []
        pending = deque(work)
        while pending:
            effect = pending.popleft()
            handler = self._effect_handlers.get(effect.__class__)
            if handler is not None:
                pending += handler(effect, now)
            else:
                effects.append(effect)
        return effects

    def _tick(self, tick: events.Event, now: Now) -> list[Effect]:
        effects = [*self.start_stop.poll(now), *self.formation.tick(now)]
        return effects + (self.member.step(tick, now) if self.member is not None else [])

    def _stream_opened(self, event: events.Event, now: Now) -> list[Effect]:
        """Accept an incoming stream. Close an outgoing one, because it no longer has an owner."""
        opened = cast(events.StreamOpened, event)
        if opened.incoming:
            return self.incoming.opened(opened, now)
        return [CloseStream(opened.stream)]

    def _use_identity(self, effect: UseIdentity, _now: Now) -> list[Effect]:
        self.own.me = replace(self.own.me, identity=effect.identity)
        return []

    def _serve_own_request(self, request: Request, answer: ReplyCallback, now: Now) -> list[Effect]:
        return self.requests.ask(request, answer, now)

    def _update_name(self) -> None:
        """Use the name that this node has in its cluster, even if the hostname has changed."""
        config = self.life_cycle.last_config
        if config is self._name_source:
            return
        self._name_source = config
        nodes = config.nodes if config is not None else ()
        name = next(
            (str(node.name) for node in nodes if self.life_cycle.is_me(node)), self._configured_name
        )
        self.own.me = replace(self.own.me, name=name)

    # --- queries of the I/O layer ---

    @property
    def member(self) -> Member | None:
        """Return this node's `Member`, while it is in the ring."""
        return self.life_cycle.life.member

    @property
    def has_access_lists(self) -> bool:
        """Return whether access lists are enabled, so that the groups of a client matter."""
        cib = self.life_cycle.last_cib
        return cib is not None and is_enabled(cib)

    @property
    def idle_situation(self) -> Situation | None:
        """Return the scheduler's input if this node is the DC and is idle, else None."""
        member = self.member
        if member is None or not member.cluster_state.in_charge or not member.controller.at_rest:
            return None
        if member.cluster_state.encode_some_histories():
            return None  # more remain, and encoding them all now would block the event loop
        return member.cluster_state.situation()

    # --- the observer of the life cycle -----------------------------------------------------------

    def on_entered(self, cluster_name: str) -> None:
        """Make the acceptor reject cluster setups, unless one is still in progress."""
        acceptor = self.incoming.acceptor
        acceptor.cluster = "" if acceptor.adopted else cluster_name

    def on_left(self) -> list[Effect]:
        """Fail the requests that are waiting for the member."""
        return self.requests.member_gone()

    def on_stopped(self, cluster_name: str) -> None:
        """Make the acceptor reject cluster setups."""
        self.incoming.acceptor.cluster = cluster_name

    def on_state_discarded(self, failure: str) -> list[Effect]:
        """Accept cluster setups again, and reply to the nodes that were waiting for that."""
        self.incoming.acceptor.cluster = ""
        return self.incoming.on_state_discarded(failure)
