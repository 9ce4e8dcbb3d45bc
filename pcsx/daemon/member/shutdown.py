"""Stops this node's resources when it leaves the cluster, is rejected, or loses quorum.

In a normal shutdown the node sets its `shutdown` attribute, the DC moves its resources away and
releases it, and the node leaves the ring. If no DC does that in time, the node stops its resources
itself. A clean departure tells the others that they may start those resources, so it is announced
only once they are stopped or recorded as left running.

The stages are `begin`, waiting for probes, `is_shutting_down`, `_stopping` (only if this node must
stop resources itself), and `leaving`. A *record* is an entry in this node's operation history; a
resource without one counts as stopped once the node has left.

A rejected node stops everything and ends its boot. A node that stops its resources for lack of
quorum or of its watchdog's lease stays, and resumes when that returns, unless the policy is
`fence`. Where other nodes rely on the stops finishing in time, the watchdog resets the machine if
they do not.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import QuorumPolicy, cluster_options
from pcsx.cib.resources.health_checks import CHECKER
from pcsx.cib.resources.left_alone import instances_of, left_alone, nodes_left_alone
from pcsx.cib.resources.stop_time import StopRules, needed_by, stop_rules_of, with_removed
from pcsx.daemon.effects import Effect, LeftRing, ResetMachine
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.executor.parting_probes import REPORT_MS, PartingProbes
from pcsx.daemon.executor.port import Resume, StopAll
from pcsx.daemon.fencing.fencer import Fencer
from pcsx.daemon.fencing.watchdog_lease import LeaseState
from pcsx.daemon.member.lease_keeper import LeaseKeeper, PauseEnded, ServicesPaused
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.member.watchdog_keeper import LeaseLost, LeaseRegained, WatchdogKeeper
from pcsx.daemon.ports.controller import ReplanNeeded
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.state import left_running, messages
from pcsx.daemon.state.records import ActionOrder
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.ring import port
from pcsx.ring.port import SendFrame
from pcsx.ring.quorum import keep_ms
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import Unconfigure
from pcsx.values import Now, earlier, parse_bool

DC_WAIT_MS: Final = 30_000
"""A leaving node stops its resources itself if no DC has been active for this many ms."""


PROBE_WAIT_MS: Final = 20_000
"""For this long after the daemon starts, a shutdown first waits for the DC's probes."""

CHECK_MS: Final = 100
"""Interval at which a leaving node rechecks what it is waiting for."""

FENCING_WAIT_MS: Final = 60_000
"""How long a leaving node waits for the fencing that it has begun to finish, in ms."""


class Shutdown(MemberPart):
    """Stops all resources here when this node leaves, is rejected, or must not continue."""

    def __init__(
        self,
        state_writer: StateWriter,
        ring: Ring,
        local: LocalNode,
        fencer: Fencer,
        takeover: Takeover,
        watchdog: WatchdogKeeper,
        lease_keeper: LeaseKeeper,
        member_port: MemberPort,
    ) -> None:
        self._state_writer = state_writer
        self._cluster_state = state_writer.cluster_state
        self._ring = ring
        self._local = local
        self._fencer = fencer
        self._takeover = takeover
        self._watchdog = watchdog
        self._lease_keeper = lease_keeper
        self._member_port = member_port

        self.rules = StopRules(stops=False, takeover="never", limits=(), before=())
        self.leaving = False
        """Whether the ring has been told to leave, which is the last stage."""
        self.verdict = ""
        """The code with which the others rejected this node, such as `FENCED`; empty: none."""
        self.reason = ""
        """The explanation of `verdict`."""
        self.failed: tuple[str, ...] = ()
        """The resources that this node failed to stop without the DC."""

        self.began_ms = 0
        """When this boot began."""
        self._awaits_quorum = True
        """Whether this boot is still waiting for its first quorum."""
        self._shutdown_at: datetime | None = None
        """When this node began to leave; time-based rules are evaluated for that moment."""
        self._probe_check_ms: int | None = None
        """When to check again whether this node was probed, so that it may leave."""
        self._reported_ms = 0
        """When the others will have the results of the operations that delayed the shutdown."""
        self._parting_probes = PartingProbes(local)

        self._shutdown_since_ms: int | None = None
        self._dc_check_ms = 0
        """When a leaving node next checks whether a DC is active."""
        self._has_announced_shutdown = False
        """Whether this node has announced its shutdown, so the others expect it to run nothing."""
        self._leave_at_ms: int | None = None
        """When to try to leave again, once the others have received this node's last reports."""
        self._fencing_wait_until_ms: int | None = None
        """When this node leaves even if it has not powered a fenced node on again."""

        self._stopping = False
        """Whether this node stops its resources itself, in order to leave."""
        self._must_exit = False
        """Whether this boot ends after its stops, because of `no-quorum-policy=fence`."""
        self._kept_running: frozenset[str] = frozenset()
        """The duplicable resources that were spared when the others stopped without quorum."""

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of orders to leave."""
        return {
            messages.NodeReleased: self._on_released,
        }

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of the watchdog's lease, and of a pause."""
        return {
            LeaseLost: self._on_lease_lost,
            LeaseRegained: self._on_lease_regained,
            ServicesPaused: self._on_paused,
            PauseEnded: self._on_pause_ended,
        }

    def read_settings(self, cib: Cib) -> None:
        """Read how resources are stopped without quorum, if other nodes rely on that."""
        state = self._cluster_state
        self._takeover.set_timers(state.config)
        self._takeover.forget_deleted(state.ledger.removals.gone, state.node_table.nodes.values())
        if not state.fencing or state.options.no_quorum_policy is QuorumPolicy.FENCE:
            self.rules = self._stop_rules(cib)
            self._takeover.set_stop_rules(self.rules)

    def _stop_rules(self, cib: Cib) -> StopRules:
        removals = [entry.removal for entry in self._cluster_state.unfinished_removals()]
        return with_removed(stop_rules_of(cib), removals) if removals else stop_rules_of(cib)

    # --- leaving ----------------------------------------------------------------------------------

    @property
    def is_shutting_down(self) -> bool:
        """Return whether this node has begun to leave."""
        return self._shutdown_since_ms is not None

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""
        due_ms = earlier(self._dc_timeout_ms, self.quorum_due_ms)
        return earlier(due_ms, earlier(self._leave_at_ms, self._probe_check_ms))

    @property
    def quorum_due_ms(self) -> int | None:
        """Return when this boot must have quorum, or else stop what an earlier one left running.

        Without fencing, the others start those resources elsewhere once a node that lost quorum has
        had time to stop them. They may not know that the daemon crashed here, so this deadline is a
        second earlier. Resources left running on purpose, as by an upgrade, are not taken over.
        """
        if not self._awaits_quorum or self._cluster_state.fencing:
            return None
        return self.began_ms + keep_ms(self._cluster_state.config.timers) - 1000

    @property
    def _dc_timeout_ms(self) -> int | None:
        """Return when this node stops its resources itself, unless a DC is active then."""
        if self._shutdown_since_ms is None or self.leaving or self._stopping:
            return None
        # No DC releases a node that stops its resources for lack of quorum, so it does not wait.
        is_alone = self._cluster_state.stops_resources
        return self._shutdown_since_ms if is_alone else self._dc_check_ms

    def tick(self, now: Now) -> list[Effect]:
        """Leave, or stop the resources here, if that is due."""
        effects: list[Effect] = []
        if self._leave_at_ms is not None and self._leave_at_ms <= now.ms:
            self._leave_at_ms = None
            effects += self.leave(now)
        if self._probe_check_ms is not None and self._probe_check_ms <= now.ms:
            effects += self._begin_once_probed(now)
        quorum_ms = self.quorum_due_ms
        if quorum_ms is not None and quorum_ms <= now.ms:
            effects += self._on_quorum_overdue(now)
        dc_timeout_ms = self._dc_timeout_ms
        if dc_timeout_ms is not None and dc_timeout_ms <= now.ms:
            effects += self._wait_for_dc(now)
        return effects

    def _wait_for_dc(self, now: Now) -> list[Effect]:
        """Keep waiting while the DC's orders are being carried out; else stop without the DC."""
        assert self._shutdown_since_ms is not None
        if self._cluster_state.stops_resources:
            return self._stop_all("this daemon is stopping, and has no quorum", now)

        # Give up once the DC has been idle for `DC_WAIT_MS`, or the whole shutdown takes too long.
        idle_since_ms = min(self._cluster_state.open_orders.idle_from_ms, now.ms)
        escalation_ms = self._shutdown_since_ms + self._escalation_ms
        self._dc_check_ms = min(idle_since_ms + DC_WAIT_MS, escalation_ms)
        return self._stop_without_dc(now) if self._dc_check_ms <= now.ms else []

    @property
    def _escalation_ms(self) -> int:
        return self._cluster_state.options.shutdown_escalation_ms

    def _on_released(self, _sender: int, consent: messages.NodeReleased, now: Now) -> list[Effect]:
        """Leave with the DC's consent. Ignore a late consent that was meant for an earlier boot."""
        if consent.node == self._cluster_state.me and self.is_shutting_down:
            return self.leave(now)
        return []

    def begin(self, now: Now) -> list[Effect]:
        """Begin the shutdown: the DC moves this node's resources away, and then releases it."""
        if self._shutdown_since_ms is not None or self._probe_check_ms is not None:
            return []
        self._lease_keeper.begin_leaving(now)
        return self._begin_once_probed(now)

    def _begin_once_probed(self, now: Now) -> list[Effect]:
        """Begin the shutdown once the DC has probed this boot, and unmanaged resources are probed.

        An earlier boot may have crashed and left resources running, which only a probe finds. The
        others would consider a node that leaves without those records empty, and start the
        resources a second time. So would they with a guest that is still migrating to this node.
        In maintenance mode, no DC holds this node back until its operations have ended.
        """
        self._probe_check_ms = None
        state = self._cluster_state
        has_just_started = now.ms < self.began_ms + PROBE_WAIT_MS
        lacks_probes = has_just_started and self._local.lacks_probes(state.ledger.replica.cib)
        if self._is_changing_resources() and self.is_maintenance:
            self._reported_ms = now.ms + CHECK_MS + REPORT_MS
        if lacks_probes or self._is_receiving_guest or now.ms < self._reported_ms:
            self._probe_check_ms = now.ms + CHECK_MS
            return []

        # The executor accepts no orders, and so no probes, while it is stopping all resources.
        if not (self._stopping or state.stops_resources):
            probing = self._parting_probes.advance(state.ledger.replica.cib, now)
            if probing is not None:
                self._probe_check_ms = now.ms + CHECK_MS
                return self._member_port.apply_local_effects(probing, now)

        self._shutdown_since_ms = now.ms
        self._shutdown_at = now.wall
        self._dc_check_ms = now.ms + min(DC_WAIT_MS, self._escalation_ms)
        if self.is_maintenance:
            return self.leave(now)
        if self._cluster_state.view is None:
            return self._stop_without_dc(now)

        # A leaving node is not probed: resources without a record would be started elsewhere.
        effects = self._member_port.apply_local_effects(self._local.report_unrecorded(now), now)

        # `leave` would do this too, but if all nodes are stopping, quorum may be gone by then.
        if self._watchdog.policy.needs_lease and self._leaves_resources_running:
            effects += self._watchdog.withdraw(now)
        if self._lease_keeper.lease.is_limited and self._leaves_resources_running:
            self._lease_keeper.withdraw(now)

        self._has_announced_shutdown = True
        return [*effects, *self._report_shutdown(str(now.wall_s), now)]

    @property
    def _leaves_resources_running(self) -> bool:
        return not self._spared_resources(()).isdisjoint(self._local.history.left_running)

    def _is_changing_resources(self) -> bool:
        return any(operation.task != "monitor" for operation in self._local.executor.in_flight)

    @property
    def _is_receiving_guest(self) -> bool:
        state = self._cluster_state
        incoming = self._local.executor.incoming
        return any(
            sent.order.task == "migrate_to" and sent.order.resource in incoming
            for sent in state.open_orders.orders
            if sent.node in state.members
        )

    def _report_shutdown(self, stamp: str, now: Now) -> list[Effect]:
        """Set the `shutdown` attribute to the time *stamp* on all members, or clear it with ""."""
        pairs = (("shutdown", stamp),)
        self._local.set(pairs)
        return self._member_port.multicast(
            messages.AttributesChanged(self._cluster_state.me, pairs), now
        )

    def _stop_without_dc(self, now: Now) -> list[Effect]:
        return self._stop_all(
            "this daemon is stopping, and the DC did not move its services in time", now
        )

    def _stop_all(self, why: str, now: Now) -> list[Effect]:
        """Stop the resources here, including those that only a probe finds, and then leave."""
        self._stopping = True
        limits = self._stop_rules(self._cluster_state.ledger.replica.cib).limits
        unprobed = self._missing_probes
        stop = StopAll(
            why, limits=limits, unprobed=unprobed, spared=self._spared_resources(unprobed)
        )
        return self._run_stops(stop, now)

    def _run_stops(self, stop: StopAll, now: Now) -> list[Effect]:
        effects = self._lease_keeper.prepare_stops(now, is_taken_over=self.verdict == "FENCED")

        # What a killed service has left, such as a suspended volume, can block an ordinary stop.
        if self._lease_keeper.has_killed:
            stop = replace(stop, kill_at_ms=now.ms)
        return effects + self._member_port.run(stop, now)

    def _spared_resources(self, unprobed: tuple[ActionOrder, ...]) -> frozenset[str]:
        """Return the unmanaged resources and their dependencies, which are left running.

        A node that the others have rejected stops everything.
        """
        if self.verdict:
            return frozenset()
        cib = self._cluster_state.effective_cib
        local = self._local
        local_resources = {
            *local.history.resources,
            *local.executor.active,
            *(o.resource for o in unprobed),
        }
        is_node_in_maintenance = parse_bool(local.attributes.get("maintenance", ""))
        if is_node_in_maintenance or nodes_left_alone(cib, (self._cluster_state.name,)):
            return frozenset(local_resources)
        unmanaged = instances_of(left_alone(cib), local_resources)
        running = unmanaged & {*local.history.active, *local.executor.active}
        # Also spare what those need. Otherwise a file system would be unmounted under a database
        # that keeps running.
        return unmanaged | needed_by(cib, running, local_resources)

    def leave(self, now: Now) -> list[Effect]:
        """Leave the ring, once all unrecorded resources here are stopped.

        The others assume that only recorded resources run on a node that has left. If this node is
        rebooting another, it first powers that node on again.
        """
        if self.leaving:
            return []

        # A DC that was in charge only briefly may release a node that it never probed.
        if not self._stopping and self._missing_probes:
            return self._stop_all(
                "this daemon is stopping, and the DC has not probed this node", now
            )

        reports = self._member_port.apply_local_effects(self._local.report_unrecorded(now), now)
        if reports:
            # The DC stops these resources and releases this node again. In maintenance mode it does
            # not, so this node leaves once the others have the report.
            self._leave_at_ms = now.ms + REPORT_MS if self.is_maintenance else None
            return reports

        if self._fencer.has_begun_switching:
            self._fencing_wait_until_ms = self._fencing_wait_until_ms or now.ms + FENCING_WAIT_MS
            if now.ms < self._fencing_wait_until_ms:
                self._leave_at_ms = now.ms + CHECK_MS
                return []

        # The watchdog is about to be disarmed, so nobody may take it as proof that these stopped.
        lease = self._watchdog.lease.state
        is_promised = lease is LeaseState.HELD and bool(self._local.history.left_running)
        if is_promised or lease is LeaseState.LOST:
            self._leave_at_ms = now.ms + CHECK_MS
            return self._watchdog.withdraw(now)

        # Without a daemon to renew the lease, the filters would silence what keeps running.
        node_lease = self._lease_keeper.lease
        if self._local.history.left_running and node_lease.is_limited and node_lease.is_open:
            self._lease_keeper.withdraw(now)
            self._leave_at_ms = now.ms + CHECK_MS
            return []

        # The others expect a node with `shutdown` to run nothing, so withdraw it before leaving.
        if self._has_announced_shutdown and self._has_unrecorded_resources:
            self._has_announced_shutdown = False
            self._leave_at_ms = now.ms + REPORT_MS
            return self._report_shutdown("", now)

        self.leaving = True
        released = [] if self._local.history.left_running else self._lease_keeper.release()
        return released + self._member_port.step_ring(port.Leave(), now)

    @property
    def _has_unrecorded_resources(self) -> bool:
        """Return whether resources keep running here and the DC has not recorded that.

        This is about the DC's entry in the log, not about this node's operation history. It is
        missing when this node has stopped its other resources without the DC, and when
        maintenance mode begins during a shutdown without quorum.
        """
        state = self._cluster_state
        is_alone = self._stopping or (self.is_maintenance and not state.quorum.quorate)
        return state.view is not None and is_alone and bool(self._local.history.left_running)

    @property
    def is_maintenance(self) -> bool:
        """Return whether the cluster is in maintenance mode, in which nothing is stopped."""
        cib = self._cluster_state.effective_cib
        return cluster_options(cib, self._shutdown_at).maintenance_mode

    # --- stopping resources -----------------------------------------------------------------------

    @property
    def _missing_probes(self) -> tuple[ActionOrder, ...]:
        """Return probes for resources that an earlier boot or a migration may have left here.

        There are none in maintenance mode, in which such resources keep running.
        """
        if self.is_maintenance:
            return ()
        return self._local.own_probes(self._cluster_state.ledger.replica.cib)

    def quorum_lost(self, now: Now) -> list[Effect]:
        """Stop all resources at once if other nodes rely on that.

        They do under the policy `fence`, and without fencing. In a two-node cluster the other node
        must fence this one before it takes over, so nothing is stopped here.
        """
        if self._lease_keeper.can_pause(now):
            return self._lease_keeper.pause(now)

        rules = self.rules
        policy = self._cluster_state.options.no_quorum_policy
        self._must_exit = policy is QuorumPolicy.FENCE and not self._ring.log.solo.partner
        is_unfenced = not self._cluster_state.fencing and not self._ring.log.solo.partner
        stops = (self._must_exit or is_unfenced) and rules.stops_on(self._cluster_state.me)
        # The services of a node that runs Pacemaker depend on Pacemaker's quorum, not on ours.
        if not stops or self._cluster_state.runs_pacemaker:
            return []
        self._state_writer.set_stops_resources(True)

        # The others wait for as long as this node could have kept quorum, and then for its stops.
        # A reset before that, or when they never take over, would be downtime for nothing.
        if self._must_exit or rules.takeover != "never":
            self._set_stop_deadline(self._ring.confirmed_until_ms)
        return self._stop_without_quorum("quorum is lost", now)

    def _on_quorum_overdue(self, now: Now) -> list[Effect]:
        """Stop the resources that an earlier boot left running, because quorum is overdue."""
        self._awaits_quorum = False
        state = self._cluster_state
        if (
            state.stops_resources
            or self._stopping
            or self._ring.log.solo.partner
            or not self._missing_probes
        ):
            return []
        previous_boot = self._ring.log.boot.counter - 1
        # What the last boot left running on purpose is not taken over, so it need not stop.
        for record in left_running.read(state.ledger.tickets):
            if (record.node, record.boot.counter) == (state.me, previous_boot):
                return []
        if self._lease_keeper.can_pause(now):
            return self._lease_keeper.pause(now)
        self._state_writer.set_stops_resources(self.rules.stops_on(state.me))
        if not state.stops_resources:
            return []
        return self._stop_without_quorum("quorum was not reached after startup", now)

    def _stop_without_quorum(self, why: str, now: Now) -> list[Effect]:
        """Stop the resources that need quorum, in the configured order and time limits."""
        rules = self.rules
        unprobed = self._missing_probes
        stop = StopAll(
            why,
            limits=rules.limits,
            before=rules.before,
            unprobed=unprobed,
            spared=self._keep_duplicable(unprobed),
        )
        return self._run_stops(stop, now)

    def _keep_duplicable(self, unprobed: tuple[ActionOrder, ...]) -> frozenset[str]:
        """Note and return the resources that may keep running, as a second copy does no harm."""
        if not self._must_exit:
            local_resources = {*self._local.history.resources, *self._local.executor.active}
            local_resources |= {order.resource for order in unprobed}
            self._kept_running = frozenset(
                filter(self._cluster_state.is_duplicable, local_resources)
            )
        return self._kept_running

    def _on_lease_lost(self, lost: LeaseLost, now: Now) -> list[Effect]:
        """Stop all that must run once, managed or not, before the watchdog fires."""
        if self.leaving:  # `leave` has made sure that nothing is running
            self._watchdog.lease.on_services_stopped()
            return self._watchdog.update(now)

        if self._lease_keeper.can_pause(now):
            return self._lease_keeper.pause(now)
        return self._stop_exclusive("the watchdog's lease has ended", lost.kill_at_ms, now)

    def _on_paused(self, _news: ServicesPaused, now: Now) -> list[Effect]:
        """Call off the reset. After a takeover, the log grants these services no new lease."""
        if self._watchdog.lease.state is not LeaseState.LOST:
            return []
        self._watchdog.lease.on_services_stopped()
        return self._watchdog.update(now)

    def _on_pause_ended(self, _news: PauseEnded, now: Now) -> list[Effect]:
        return self._stop_exclusive("this node has no lease", now.ms, now)

    def _stop_exclusive(self, why: str, kill_at_ms: int, now: Now) -> list[Effect]:
        """Stop all that must run once, managed or not."""
        self._state_writer.set_stops_resources(True)
        probes = self._all_probes()
        spared = self._keep_duplicable(probes)

        # The checker is no service, and starting it again would delay the return of the services.
        if not self._must_exit:
            spared |= instances_of({CHECKER}, self._local.executor.active)

        return self._stop_by_force(why, kill_at_ms, probes, spared, now)

    def _all_probes(self) -> tuple[ActionOrder, ...]:
        """Return probes for all that may be running here unnoticed, also if started by hand."""
        return self._local.thorough_probes(self._cluster_state.ledger.replica.cib)

    def _stop_by_force(
        self,
        why: str,
        kill_at_ms: int,
        probes: tuple[ActionOrder, ...],
        spared: frozenset[str],
        now: Now,
    ) -> list[Effect]:
        rules = self._stop_rules(self._cluster_state.ledger.replica.cib)
        stop = StopAll(
            why,
            limits=rules.limits,
            before=rules.before,
            unprobed=probes,
            spared=spared,
            kill_at_ms=kill_at_ms,
        )
        return self._run_stops(stop, now)

    def _on_lease_regained(self, _news: LeaseRegained, now: Now) -> list[Effect]:
        note = port.Note("node", "the watchdog's lease has been renewed", port.Priority.NOTICE)
        effects = [note, *self.quorum_gained(now)]
        return effects + self._member_port.control(ReplanNeeded("this node has its lease"), now)

    def quorum_gained(self, now: Now) -> list[Effect]:
        """Start executing orders again, unless this boot ends or has no lease yet."""
        self._awaits_quorum = False
        if not self._cluster_state.stops_resources or self._must_exit:
            return []
        return [] if self._watchdog.lease.is_lost else self._resume(now)

    def _resume(self, now: Now) -> list[Effect]:
        """Execute the DC's orders again."""
        self._state_writer.set_stops_resources(False)
        # Call off the reset, unless this node was rejected. A member reports what it is running,
        # but the services of a rejected node are taken over.
        if not self.verdict:
            self._watchdog.policy.cancel_stop_deadline()

        kept = self._kept_running
        self._kept_running = frozenset()
        if self._stopping:
            return []
        effects = self._member_port.run(Resume(), now)

        # Have the resources that were not stopped probed again. `StopAll` has cancelled their
        # monitors, which the DC orders again only after a probe.
        for resource in sorted({*kept, *self._local.unmonitored()}):
            cleaned = self._local.clean(resource, refresh=True, keeps_deleted=False)
            effects += self._member_port.apply_local_effects(cleaned, now)
        return effects

    def _set_stop_deadline(self, since_ms: int) -> None:
        """Allow the stops their time from *since_ms*; after it, the watchdog is no longer fed."""
        me = self._cluster_state.me
        if not self.is_maintenance:
            stop_ms = self._takeover.stop_ms(me, self._cluster_state.node_table.nodes.get(me))
            self._watchdog.policy.expect_stops(since_ms + stop_ms)

    def on_rejected(self, kind: str, reason: str, now: Now) -> list[Effect]:
        """Stop all resources and end this boot, because the other nodes reject it."""
        note = port.Note("node", f"the other nodes rejected this node: {reason} (code {kind})")
        # These two only keep this node out of a view: a path is broken, or force-new has run.
        if kind in ("EXCLUDED", "LINEAGE"):
            self._state_writer.set_left_out(reason)
        if kind in ("EXCLUDED", "LINEAGE") or self.verdict:
            return [note]
        self.verdict = kind
        self.reason = reason
        self._stopping = True

        # The others could not know that the services had stopped in time.
        is_silent = self._lease_keeper.can_pause(now) and not self._lease_keeper.lease.is_open
        has_stopped = is_silent or self._watchdog.lease.state is LeaseState.CLEARED
        self._lease_keeper.give_up()
        panics = self._cluster_state.options.fence_reaction == "panic"
        if kind == "FENCED" and panics and not has_stopped:
            return [note, ResetMachine(f"this node was fenced but is still running: {reason}")]

        self._set_stop_deadline(now.ms)
        why = f"the other nodes have rejected this node: {reason}"
        if kind != "FENCED":
            return [note, *self._stop_all(why, now)]

        # The services may be running elsewhere already, as after a pause of this machine.
        probes = self._all_probes()
        running = {*self._local.executor.active, *(order.resource for order in probes)}
        if all(map(self._cluster_state.is_duplicable, running)):
            return [note, *self._stop_all(why, now)]
        return [note, *self._stop_by_force(why, now.ms, probes, frozenset(), now)]

    def all_stopped(self, failed: tuple[str, ...], now: Now) -> list[Effect]:
        """Continue after all resources were stopped. Those in *failed* may still be running."""
        note: Effect = port.Note(
            "node", "all resources stopped" + (f", except {' '.join(failed)}" if failed else "")
        )

        self.failed = failed
        watchdog = self._watchdog
        watchdog.policy.on_stops_finished(has_failed=bool(failed))
        if not failed:
            watchdog.lease.on_services_stopped()
        effects: list[Effect] = [note, *watchdog.update(now)]

        # While other nodes rely on the watchdog, it stays armed until this boot ends.
        is_exiting = bool(self.verdict) or self._must_exit
        if not failed and (is_exiting or not watchdog.policy.needs_lease):
            effects += watchdog.dismiss()

        if self.verdict == "FENCED" and failed:
            # The others may already be running these resources, so reset the machine at once.
            effects.append(
                ResetMachine(f"this node was fenced, but could not stop {' '.join(failed)}")
            )
        if self.verdict and not failed:
            effects += self._lease_keeper.release()
        if self.verdict:
            return [*effects, SendFrame(Unconfigure()), LeftRing(self.verdict)]

        if self._stopping and failed:
            # No leave notice: it would report that nothing runs here, and others would start the
            # resources.
            return [
                *effects,
                SendFrame(Unconfigure()),
                LeftRing(f"this node is still running {' '.join(failed)}"),
            ]
        if self._stopping:
            return [*effects, *self.leave(now)]
        if self._must_exit:
            return [*effects, SendFrame(Unconfigure()), LeftRing("quorum was lost")]

        # The local DC takes care of the duplicable resources. No others start without the lease.
        # A node that has given up its services although it has quorum is not told of that again.
        has_quorum = self._cluster_state.quorum.quorate and not watchdog.lease.is_lost
        is_waiting_for_orders = has_quorum and self._lease_keeper.has_killed
        if (self._kept_running or is_waiting_for_orders) and not failed:
            effects += self._resume(now)
        return effects
