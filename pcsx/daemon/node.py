"""A daemon's brain as one state machine: in its lobby, in a cluster, or stopped in a cluster.

`Brain` has two tables. The first finds the part that takes an event, by the number that the event
carries (`owners`) or by its kind. The second finds the method that carries out an effect on the
node itself. All other effects go to the outside world, which runs this machine: `daemon/io`, or the
simulator. The rest of this file is the node's life cycle: it enters a cluster, leaves it, and stays
out of it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from random import Random
from typing import Any, Final, cast

from pcsx.agents import AgentDescription, Host
from pcsx.agents.types import Invocation
from pcsx.cib import Cib
from pcsx.cib.access import is_enabled
from pcsx.cib.status import Situation
from pcsx.daemon import events
from pcsx.daemon.contacts.contacts import Contacts
from pcsx.daemon.contacts.formation import Formation
from pcsx.daemon.contacts.visitors import Visitors
from pcsx.daemon.effects import (
    Announce,
    CloseStream,
    Depict,
    Disown,
    Effect,
    ExitDaemon,
    Forget,
    LeftRing,
    RememberStopped,
    RemoteAsks,
    Reopen,
    RunsHere,
    ServeForward,
    Spawn,
    TellHeart,
    UseIdentity,
)
from pcsx.daemon.joining import managers
from pcsx.daemon.joining.original import COPY_CURE
from pcsx.daemon.joining.start_stop import NodeAnswers, StartStop, still_stopping, stop_result
from pcsx.daemon.member.member import Member
from pcsx.daemon.owners import Owners, Take
from pcsx.daemon.ports.dialogue import Credentials, Me
from pcsx.daemon.ports.member import Answerer
from pcsx.daemon.requests.dispatch import RequestDispatch
from pcsx.daemon.shortcut import Shortcut
from pcsx.errors import Failed, NoCluster
from pcsx.ring.config import RingConfig, RingNode
from pcsx.ring.log.wal import BOOTS_AHEAD
from pcsx.ring.port import DiskReturned, FetchSnapshot, Note, Priority, ToWitness
from pcsx.ring.transport.first_trust import fingerprint, public_of
from pcsx.ring.transport.frames import Unconfigure
from pcsx.values import Now, Tick, earlier

EXIT_OK: Final = 0
EXIT_REFUSED: Final = 10
"""Exit status if the other nodes refuse this boot. The supervisor then starts the daemon again."""
LOOK_MS: Final = 50
"""Shortest interval in ms at which ticks of the ring make the idle parts check their state."""
_ONLY_FOR_THE_MEMBER: Final = (events.HeartSays, Tick)
"""Events that only the member takes, unless a cluster is being formed."""


class Brain:
    """All state machines of a node in one: call `begin` once, then `step` for each event."""

    def __init__(
        self,
        me: Me,
        *,
        host: Host,
        random: Random,
        entropy: Callable[[int], bytes],
        boot_record: events.BootRecord | None = None,
        away: RingConfig | None = None,
        away_cib: Cib | None = None,
        discovery: bool = True,
    ) -> None:
        """Start in the cluster of *boot_record*, stopped in that of *away*, or in the lobby."""
        self.host, self._random, self._boot_record, self._discovery = (
            host,
            random,
            boot_record,
            discovery,
        )
        self.own = Credentials(me, entropy, self._level)
        self._lobby_name = me.name
        """The name by the settings or the host. In a cluster, the node has its name there."""
        self._named_by: RingConfig | None = None
        self.now = Now(0, datetime.min.replace(tzinfo=UTC))
        """The time of the present step."""
        self.metadata: dict[tuple[str, str, str], AgentDescription] = {}
        self.member: Member | None = None
        """This node's part in its cluster, while it is in the ring."""
        self.cluster = away.cluster if away is not None else ""
        """The UUID of the cluster whose state is on this disk."""
        self.away = away
        """The last configuration of the cluster, while this node is stopped in it."""
        self._away_cib = away_cib
        """The CIB with which this node left the ring; None if it is unknown."""
        self.superseded = ""
        """Why the cluster no longer accepts this node; empty if no reason is known."""
        self.misfit = ""
        """Why the cluster refuses this release of pcsx or this machine; empty if it does not."""
        self.is_copy = False
        """Whether this machine stays out because another one is the same node."""
        self.forgetting: RingConfig | None = None
        """The last configuration of the cluster whose state is being moved away, or None."""
        self._opening = False
        """Whether the next boot is being read from the disk."""
        self._quitting = False
        self._not_stopped: tuple[str, ...] = ()
        """The resources whose stop failed when this node last left the ring."""
        self._when_left: Callable[[Now], list[Effect]] | None = None
        """The steps once this node has left the ring; None: the usual ones."""
        self._calm: bool | None = None
        """The last value of `_is_calm`, if no step since could have changed it."""
        self.shortcut: Shortcut | None = None
        """Takes messages of groups, as long as nothing else has happened since a quiet step."""
        self._look_ms = 0
        """From this time on, a `Tick` has the idle parts check their state."""
        self.owners = Owners()
        self.requests = RequestDispatch(self)
        self.formation = Formation(self, discovery=discovery)
        self.visitors = Visitors(self)
        self.contacts = Contacts(self)
        self.start_stop = StartStop(
            self.own, self.owners.numbers(lambda event, _: self.start_stop.step(event))
        )
        self._takes: Final[dict[type, Take]] = {
            events.Requested: self.requests.requested,
            events.ClientGone: self.requests.client_gone,
            events.LobbyFound: self.formation.lobby_found,
            events.StreamOpened: self._stream_opened,
            events.Terminate: self._terminate,
            Tick: self._tick,
        }
        """Handlers of events without an owner's number; the member handles all others."""
        self._does: Final[dict[type, Take]] = {
            UseIdentity: self._use_identity,
            LeftRing: self._left_ring,
            DiskReturned: self._disk_returned,
            ToWitness: self.contacts.tell_witness,
            FetchSnapshot: self.contacts.fetch,
            ServeForward: self.requests.forwarded,
            RemoteAsks: self.requests.remote_asks,
        }
        """Handlers of effects that are for the node itself."""

    # --- the machine ------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """Return when this machine needs its next `Tick`; None: never."""
        if self._calm and self.member is not None:
            return self.member.deadline_ms
        due_ms = earlier(self.start_stop.deadline_ms, self.formation.deadline_ms)
        if self.member is not None:
            due_ms = earlier(due_ms, self.contacts.deadline_ms)
            due_ms = earlier(self.member.deadline_ms, due_ms)
        return due_ms

    def begin(self, now: Now) -> list[Effect]:
        """Enter the cluster, or report that this node is stopped or waits in the lobby."""
        self.now = now
        self._follow_name()
        if self._boot_record is not None:
            return self._outside(self._enter(self._boot_record, now), now)
        text = f"stopped, in cluster {self.stopped}" if self.stopped else "waiting in the lobby"
        work = [*self.announce(on=not self.stopped), Note("node", text), RunsHere(text, True)]
        return self._outside(work, now)

    def step(self, event: events.Event, now: Now, *, more: bool = False) -> list[Effect]:
        """Handle *event*; return the effects for the outside world.

        *more*: another event is already queued, so messages that can be sent together wait for it.
        The next `Tick` sends them at the latest, and `deadline_ms` then asks for a `Tick` at once.
        """
        if self.shortcut is not None:
            if (short := self.shortcut.step(event, now.ms, more)) is not None:
                return short
            self.shortcut.close()
            self.shortcut = None
        self.now = now
        member = self.member
        if member is not None:
            member.wake(now)
            member.ring.out.batching = more and event.__class__ is not Tick
        if event.__class__ is events.HeartSays and member is not None:
            work = member.step(event, now)
        else:
            work = self._take(event, now)
        is_due = event.__class__ is Tick and now.ms >= self._look_ms
        if member is not None and member.unmoved and not is_due and self._is_calm:
            if not member.services.groups.table.is_empty and (order := member.ring.settled_order):
                self.shortcut = Shortcut(member, order)
            return work
        self._calm, self._look_ms = None, now.ms + LOOK_MS
        effects = self._outside(work, now)
        self._follow_name()
        seen: list[Effect] = []
        if not (more and event.__class__ is events.Requested):  # of these, the last one of a turn
            seen = [*self.formation.watch(now), *self.contacts.look(self.member, now)]
            effects += self._outside(seen, now)
        if self.member is not None and (
            seen
            or self.formation.running is not None
            or event.__class__ not in _ONLY_FOR_THE_MEMBER
        ):
            self.member.moved()
        return effects

    @property
    def _is_calm(self) -> bool:
        """Return whether all parts but the member are idle and wait for no time."""
        if self._calm is None:
            parts = (self.formation, self.start_stop, self.contacts)
            is_idle = self.formation.running is None
            self._calm = is_idle and all(each.deadline_ms is None for each in parts)
        return self._calm

    def _take(self, event: events.Event, now: Now) -> list[Effect]:
        """Pass *event* to the part that owns it."""
        take = self.owners.find(event) or self._takes.get(event.__class__)
        if take is not None:
            return take(event, now)
        return self.member.step(event, now) if self.member is not None else []

    def _outside(self, work: list[Effect], now: Now) -> list[Effect]:
        """Carry out the effects in *work* that concern this node itself; return the others."""
        effects: list[Effect] = []
        pending = deque(work)
        while pending:
            effect = pending.popleft()
            do = self._does.get(effect.__class__)
            if do is not None:
                pending += do(effect, now)
            else:
                effects.append(effect)
        return effects

    def _tick(self, tick: events.Event, now: Now) -> list[Effect]:
        effects = [*self.start_stop.look(now), *self.formation.tick(now)]
        return effects + (self.member.step(tick, now) if self.member is not None else [])

    def _stream_opened(self, event: events.Event, now: Now) -> list[Effect]:
        """Pass on a stream that another machine opened. Close any other, as no part wants it."""
        opened = cast(events.StreamOpened, event)
        if opened.incoming:
            return self.visitors.opened(opened, now)
        return [CloseStream(opened.stream)]

    def _use_identity(self, effect: UseIdentity, _now: Now) -> list[Effect]:
        self.own.me = replace(self.own.me, identity=effect.identity)
        return []

    def _follow_name(self) -> None:
        """Use the name that this node has in its cluster, whatever the host is called by now."""
        config = self.last_config
        if config is self._named_by:
            return
        self._named_by = config
        nodes = config.nodes if config is not None else ()
        name = next((str(node.name) for node in nodes if self.is_me(node)), self._lobby_name)
        self.own.me = replace(self.own.me, name=name)

    # --- what the parts and requests ask of the node ----------------------------------------------

    @property
    def stopped(self) -> str:
        """Return the name of the cluster in which this node is stopped, or an empty string."""
        return str(self.away.name) if self.away is not None else ""

    @property
    def last_config(self) -> RingConfig | None:
        """Return the newest known configuration of this node's cluster, even if it is stopped."""
        return self.member.cluster_state.config if self.member is not None else self.away

    @property
    def last_cib(self) -> Cib | None:
        """Return the newest known CIB of this node's cluster, even if it is stopped."""
        return self.member.ledger.replica.cib if self.member is not None else self._away_cib

    @property
    def has_access_lists(self) -> bool:
        """Return whether access lists are enabled, so that the groups of a client matter."""
        return self.last_cib is not None and is_enabled(self.last_cib)

    def _level(self) -> int:
        return self.last_config.level if self.last_config is not None else 0

    @property
    def cluster_name(self) -> str:
        """Return the name of this node's cluster, or an empty string in the lobby."""
        return str(self.last_config.name) if self.last_config is not None else ""

    @property
    def idle_situation(self) -> Situation | None:
        """Return the cluster's situation if this node is the DC and nothing happens, else None."""
        member = self.member
        if member is None or not member.cluster_state.in_charge or not member.controller.at_rest:
            return None
        return None if member.cluster_state.gather() else member.cluster_state.situation()

    @property
    def is_the_machines(self) -> bool:
        """Return whether this is the machine's real daemon, not one of a demonstration."""
        return not self.host.var_run

    def is_me(self, node: RingNode) -> bool:
        """Return whether *node* of the last configuration is this node."""
        if self.member is not None:
            return node.id == self.member.me
        return node.key == public_of(self.own.me.identity)

    def ask_child(
        self, invocation: Invocation, then: Callable[[events.ChildExited], list[Effect]]
    ) -> list[Effect]:
        """Run the read-only command *invocation* and call *then* with the event of its end."""
        return [Spawn(self.owners.number(lambda event, _: then(event)), invocation)]

    def depict(
        self,
        document: Cib,
        live: dict[str, Any],
        now: Now,
        then: Callable[[events.Depicted], list[Effect]],
        hide_inactive: bool,
    ) -> list[Effect]:
        """Have a worker compute the cluster's state from *document*; call *then* with it."""
        job = self.owners.number(lambda event, _: then(event))
        return [Depict(job, document, live, now.wall, hide_inactive)]

    def find_managers(
        self, then: Callable[[tuple[str, ...], Now], list[Effect]], now: Now
    ) -> list[Effect]:
        """Call *then* with the names of other cluster managers that run on this machine."""
        if not self.is_the_machines:
            return then((), now)
        return self.ask_child(
            managers.look(), lambda event: then(managers.found_by(event.exit), self.now)
        )

    def ask_others(
        self,
        word: str,
        names: tuple[str, ...],
        answer: Callable[[NodeAnswers], list[Effect]],
        now: Now,
        *,
        force: bool = False,
    ) -> list[Effect]:
        """Send *word* (`start`, `stop` or `forgotten`) over TCP to the nodes *names*."""
        config = self.last_config
        assert config is not None, "names are those of a known configuration"
        nodes = tuple(node for node in config.nodes if node.name in names)
        return self.start_stop.ask(word, nodes, config, answer, now, force=force)

    def announce(self, *, on: bool) -> list[Effect]:
        """Start or stop announcing this lobby by mDNS."""
        if not self._discovery:
            return []
        return [Announce(on, self.own.me.name, fingerprint(public_of(self.own.me.identity)))]

    # --- entering a cluster -----------------------------------------------------------------------

    def _enter(self, boot_record: events.BootRecord, now: Now) -> list[Effect]:
        self.member = Member(
            boot_record.me,
            boot_record.boot,
            boot_record.recovered,
            identity=self.own.me.identity,
            former=boot_record.former,
            coming=boot_record.coming,
            psks=boot_record.psks,
            host=self.host,
            metadata=self.metadata,
            owners=self.owners,
            random=self._random,
            decisions=boot_record.decisions,
            features=self.own.me.features,
            ledger=boot_record.ledger,
            own=self.own,
        )
        self.away, self.superseded, self.misfit, self.is_copy = None, "", "", False
        config, lobby = self.member.cluster_state.config, self.visitors.lobby
        self.cluster = config.cluster
        lobby.cluster = "" if lobby.adopted else config.name
        text = f"member of {config.name}, boot {boot_record.boot.counter}"
        entering = [*self.announce(on=False), Note("node", text), RunsHere(text, True)]
        return entering + self.member.begin(now)

    def reopen(self, cluster: str, answer: Answerer = lambda _answer, _last: []) -> list[Effect]:
        """Begin a new boot in *cluster* (a UUID), whose state is on this disk; then *answer*."""

        def then(stored: events.Stored, later: Now) -> list[Effect]:
            self._opening = False
            if stored.boot_record is None:
                text = f"cannot enter the cluster: {stored.failure}"
                return [Note("node", text), *answer(Failed(f"{self.own.me.name} {text}"), True)]
            return [
                *self._enter(stored.boot_record, later),
                *answer({"started": self.own.me.name}, True),
            ]

        self._opening = True
        return [Reopen(self.owners.number(then), cluster)]

    def start(self, answer: Answerer, now: Now, *, force: bool = False) -> list[Effect]:
        """Enter the ring again. If another cluster manager runs here, *force* is needed."""
        name = self.own.me.name
        already = {"started": name, "already": True}
        if self._when_left is not None or self._quitting:
            return answer(still_stopping(name), True)
        if self.member is not None or self._opening:
            return answer(already, True)
        if not self.stopped:
            return answer(NoCluster("this node is in no cluster"), True)
        if self.superseded:
            return answer(NoCluster(self.superseded, "pcsx cluster rejoin"), True)

        def then(others: tuple[str, ...], _now: Now) -> list[Effect]:
            if others and not force:
                return answer(managers.refused(name, others), True)
            if self.member is not None or self._opening:
                return answer(already, True)
            if not self.stopped:  # removed while the other managers were looked for
                return answer(NoCluster("this node is in no cluster"), True)
            return self.reopen(self.cluster, answer)

        return self.find_managers(then, now)

    # --- leaving it -------------------------------------------------------------------------------

    def stop(self, answer: Answerer, now: Now) -> list[Effect]:
        """Stop the resources here and leave the ring, then answer. The daemon runs on."""
        name = self.own.me.name
        if self._opening:
            return answer(Failed(f"{name} is starting", "Try again in a moment."), True)
        if self.member is None:
            return answer(stop_result(name, self._not_stopped, already=True), True)
        config, before = self.member.cluster_state.config, self._when_left

        def then(later: Now) -> list[Effect]:
            out = before(later) if before is not None else self._stay_out(config)
            return [*out, *answer(stop_result(name, self._not_stopped), True)]

        self._when_left = then
        return self.member.shutdown.go(now)

    def destroy(self, answer: Answerer, now: Now) -> list[Effect]:
        """Stop the resources here, leave the ring, and move the cluster's state away."""

        def then(failure: str, _now: Now) -> list[Effect]:
            self.forgetting = None
            waiting = self.visitors.forgotten(failure)
            if failure:
                return [*answer(Failed(failure), True), *waiting, *self._quit_if_asked()]
            done = [*answer({"destroyed": self.own.me.name}, True), *waiting]
            back = [*self.announce(on=True), RunsHere("waiting in the lobby")]
            return [*done, *back, *self._quit_if_asked()]

        config = self.last_config

        def forget(_now: Now) -> list[Effect]:
            self.forgetting = config
            return self._forget(then)

        if self.member is None:
            return forget(now)
        self._when_left = forget
        return self.member.shutdown.go(now)

    def _terminate(self, _event: events.Event, now: Now) -> list[Effect]:
        """Handle SIGTERM: leave the ring, then end the daemon."""
        if self._quitting:
            return []
        self._quitting = True
        if self.member is None:
            return [*self.announce(on=False), ExitDaemon(EXIT_OK)]
        return [RunsHere("stopping"), *self.member.shutdown.go(now)]

    def _quit_if_asked(self) -> list[Effect]:
        """End the daemon if SIGTERM came while this node was leaving for another reason."""
        return [ExitDaemon(EXIT_OK)] if self._quitting and not self.forgetting else []

    def drop(self) -> list[Effect]:
        """Leave the ring at once, without notice to others: the cluster was never formed."""
        member, self.member = self.member, None
        if member is None:
            return []
        member.gone, self._away_cib = True, member.ledger.replica.cib
        ended = member.fences.fencer.end_agents()
        return [*ended, *member.shutdown.dismiss_watchdog(), TellHeart(Unconfigure())]

    def _left_ring(self, effect: LeftRing, now: Now) -> list[Effect]:
        """Continue outside of the ring: stopped, in the lobby, or in a new boot of the daemon."""
        member, self.member = self.member, None
        if member is None:
            return []
        member.gone, self._away_cib = True, member.ledger.replica.cib
        self._not_stopped = member.shutdown.failed
        ended: list[Effect] = [*member.services.ended(NoCluster("this node has left the ring"))]
        ended += member.forwards.end()
        ended += self.requests.member_gone()
        ended += member.fences.fencer.end_agents()
        if self._when_left is not None:
            then, self._when_left = self._when_left, None
            return [*ended, *then(now), *self._quit_if_asked()]
        if self._quitting:
            return [*ended, ExitDaemon(EXIT_REFUSED if effect.refused else EXIT_OK)]
        if not effect.refused:
            return [*ended, *self._stay_out(member.cluster_state.config)]
        return [*ended, *self._barred(effect.refused, member)]

    def _disk_returned(self, _effect: DiskReturned, _now: Now) -> list[Effect]:
        """Begin a new boot, which votes again. A node that is leaving ends this boot anyway."""
        if self._quitting or self._when_left or self.member is None or self.member.shutdown.verdict:
            return []
        return [
            Note("node", "the disk works again: restarting the daemon"),
            ExitDaemon(EXIT_REFUSED),
        ]

    def _stay_out(self, config: RingConfig) -> list[Effect]:
        """Stay stopped in the cluster of *config* while the daemon runs on."""
        self.away, self.visitors.lobby.cluster = config, config.name
        return [RememberStopped(True), RunsHere(f"stopped, in {config.name}")]

    def _barred(self, verdict: str, member: Member) -> list[Effect]:
        """React to the *verdict*, the reason for which the other nodes refuse this one."""
        config = member.cluster_state.config
        match verdict:
            case "REMOVED":
                return self._removed(config)
            case "CLONED":
                known = [node.over for node in config.nodes if node.id == member.me]
                return self._disown(max(member.boot.counter, *known))
            case "SUPERSEDED":
                self.away, self.visitors.lobby.cluster = config, config.name
                self.superseded = f"the cluster {config.name} was begun anew without this node"
                text = (
                    f"{self.superseded}; it is stopped; to join that cluster: pcsx cluster rejoin"
                )
                return [RememberStopped(True, lasting=True), Note("node", text), RunsHere(text)]
            case "COPY":
                self.away, self.visitors.lobby.cluster = config, config.name
                self.misfit = f"{member.shutdown.reason}: this machine is a copy, and stays out"
                self.is_copy = True
                note = Note("node", f"{self.misfit}. {COPY_CURE}", Priority.ERROR)
                return [RememberStopped(True, lasting=True), note, RunsHere(self.misfit)]
            case "VERSION":
                self.away, self.visitors.lobby.cluster = config, config.name
                self.misfit = f"{config.name} refuses this node: {member.shutdown.reason}"
                return [Note("node", self.misfit), RunsHere(self.misfit)]
        return [Note("node", f"ending this boot: {verdict}"), ExitDaemon(EXIT_REFUSED)]

    def _removed(self, config: RingConfig) -> list[Effect]:
        def then(failure: str, _now: Now) -> list[Effect]:
            moved = f"removed from {config.name}: its state was moved away, back in the lobby"
            text = f"{moved} {failure}".rstrip()
            return [Note("node", text), *self.announce(on=True), RunsHere(text)]

        return self._forget(then)

    def _forget(self, then: Callable[[str, Now], list[Effect]]) -> list[Effect]:
        """Move the cluster's state away; call *then* with the error, or with an empty string."""

        def stored(event: events.Stored, later: Now) -> list[Effect]:
            self.away, self.cluster, self.visitors.lobby.cluster = None, "", ""
            self._away_cib = None
            return then(event.failure, later)

        return [Forget(self.owners.number(stored), self.cluster)]

    def _disown(self, boot: int) -> list[Effect]:
        """Distrust the own log and start a new boot with a counter above *boot*.

        The other nodes have seen a later state of this node, so its disk was restored or copied.
        """

        def then(stored: events.Stored, _now: Now) -> list[Effect]:
            text = stored.failure or "its log is not trusted any more, and is fetched again"
            note = Note("node", f"the others have seen a later boot of this node; {text}")
            return [note, ExitDaemon(EXIT_REFUSED)]

        return [Disown(self.owners.number(then), self.cluster, boot + BOOTS_AHEAD)]
