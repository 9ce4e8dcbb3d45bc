"""Runs this node's watchdog: renews its lease, commands the heart, and informs the other members.

The decisions are made in `daemon/fencing`, by `WatchdogPolicy`, `WatchdogPromise` and
`WatchdogLease`. `shutdown.py` stops the services when the lease is lost. On the leader, this part
also copies the members' promises into the log.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.edit.procedures import watchdog_tests
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.common.fencing_hardware import WATCHDOG_HEALTH
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect, ResetMachine
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.fencing.fencer import Fencer
from pcsx.daemon.fencing.watchdog_lease import LeaseState, WatchdogLease
from pcsx.daemon.fencing.watchdog_policy import WatchdogPolicy
from pcsx.daemon.fencing.watchdog_promise import WatchdogPromise
from pcsx.daemon.fencing.watchdog_timeout import cluster_timeout_s
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    BecameLeader,
    CibApplied,
    MemberPart,
    MessageHandler,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.lease_times import LeaseTimes, least_feed_ms
from pcsx.daemon.state.node_states import RUNS_PACEMAKER
from pcsx.daemon.state.watchdog_attribute import WATCHDOG, WATCHDOG_SERIAL, WatchdogAnnounced
from pcsx.ring import port
from pcsx.ring.port import SendFrame
from pcsx.ring.quorum import Voters, keep_ms
from pcsx.ring.ring import Ring
from pcsx.values import Now, earlier

RENEW_AHEAD_MS: Final = 300
"""The lease is renewed this long before feeding would end, which is about once a second."""
POLL_MS: Final = 100
"""How often a renewal is looked for while one is overdue."""
RECORD_RETRY_MS: Final = 1000


@dataclass(frozen=True, slots=True)
class LeaseLost:
    """All services must stop. Those that are still running at *kill_at_ms* must be killed."""

    kill_at_ms: int


@dataclass(frozen=True, slots=True)
class LeaseRegained:
    """This node may run services again."""


class WatchdogKeeper(MemberPart):
    """Connects the decisions about this node's watchdog to the heart, the ring and the log."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        local: LocalNode,
        fencer: Fencer,
        proposals: Proposals,
        member_port: MemberPort,
    ) -> None:
        self._cluster_state = cluster_state
        self._ring = ring
        self._local = local
        self._fencer = fencer
        self._proposals = proposals
        self._member_port = member_port

        self.promise = WatchdogPromise(cluster_state.me, ring.log.boot.counter)
        self.policy = WatchdogPolicy(self.promise)
        self.lease = WatchdogLease()
        self._renew_at_ms: int | None = None
        """When the lease is next renewed, or found to have ended."""
        self._update_at_ms: int | None = None
        """Set while an `update` is put off to the next tick. That also sets the other deadlines."""
        self._record_at_ms: int | None = None
        """When the leader next compares the log with the members' promises."""

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the members' attributes."""
        return {messages.AttributesChanged: self._on_attributes}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers that keep the watchdog, its attribute and the log up to date."""
        return {
            CibApplied: lambda _, now: self.update(now),
            WatchdogAnnounced: lambda _, now: self.update(now),
            StatusStored: self._on_status,
            messages.FenceOrder: self._on_fence_order,
            BecameLeader: lambda _, now: self._record_soon(now),
        }

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""
        if self._update_at_ms is not None:
            return self._update_at_ms
        due_ms = earlier(self.policy.stops_by_ms, self.policy.test_ends_ms)
        return earlier(due_ms, earlier(self._renew_at_ms, self._record_at_ms))

    def tick(self, now: Now) -> list[Effect]:
        """Renew or lose the lease, and on the leader bring the log up to date."""
        effects = self._advance(now) if self._update_at_ms is None else self.update(now)
        if self._record_at_ms is not None and self._record_at_ms <= now.ms:
            effects += self._record_promises(now)
        return effects

    def update(self, now: Now) -> list[Effect]:
        """Act on a change of the settings, of quorum or of the device."""
        self._update_at_ms = None
        self._read_settings()
        return self._advance(now)

    def withdraw(self, now: Now) -> list[Effect]:
        """Withdraw the promise for good, because services will keep running without the daemon."""
        self.policy.is_leaving = True
        return self.update(now)

    def dismiss(self) -> list[Effect]:
        """Disarm the watchdog, unless only a reset can stop a resource that is still running."""
        if self.lease.state is LeaseState.LOST:
            return []
        return [SendFrame(command) for command in self.policy.disarm()]

    def _on_fence_order(self, order: messages.FenceOrder, now: Now) -> list[Effect]:
        """Reset this machine if the DC orders that, as after a failed stop."""
        state = self._cluster_state
        if (order.executor, order.target) != (state.me, state.name) or order.action == "on":
            return []

        # An order that was meant for an earlier boot must not reset the machine a second time.
        case = state.ledger.fencings.get(order.case)
        if case is not None and (case.verdict or case.boot < self._ring.log.boot.counter):
            return []

        self.policy.is_reset_ordered = True
        reset = ResetMachine("the DC has ordered it", powers_off=order.action == "off")
        return [*self.update(now), reset]

    def _read_settings(self) -> None:
        state = self._cluster_state
        options = state.options
        policy = self.policy

        policy.search = options.watchdog_search
        policy.wanted_timeout_s = cluster_timeout_s(state.config, options.watchdog_timeout_ms)
        policy.set_maintenance(options.maintenance_mode or bool(state.beside_pacemaker))
        if policy.timeout_ms:
            policy.last_test = watchdog_tests(state.ledger.replica.cib).get(state.name)

        # In a two-node cluster, a failed link would cost both nodes their leases. The devices are
        # read last, because that takes time after a change.
        policy.fencing_wait_ms = 0
        if options.watchdog_timeout_ms and state.fencing and not self._ring.log.solo.partner:
            policy.fencing_wait_ms = self._fencer.known.devices.watchdog_ms(state.name)

    # --- the lease --------------------------------------------------------------------------------

    def _advance(self, now: Now) -> list[Effect]:
        state = self._cluster_state
        policy = self.policy
        lease = self.lease
        was_lost = lease.is_lost
        is_quorate = state.quorum.quorate

        # This node keeps quorum for `own_keep_ms` after its leader was last confirmed. That
        # confirmation is fresh for as long as it lets any watchdog be fed.
        own_keep_ms = keep_ms(state.config.timers)
        confirmed_ms = self._ring.confirmed_ms
        fresh_until_ms = confirmed_ms + least_feed_ms(own_keep_ms)
        is_fresh = is_quorate and now.ms < fresh_until_ms

        self.promise.recorded = state.ledger.recorded_watchdog(state.me)
        policy.decide_promise(is_lease_fresh=is_fresh)
        if policy.needs_lease:
            times = LeaseTimes(own_keep_ms, policy.timeout_ms)
            lease.advance(times, confirmed_ms=confirmed_ms, now_ms=now.ms, is_quorate=is_quorate)
        else:
            lease.release()

        # The services must stop in any case, and this way they have more time for it.
        if not is_quorate and state.no_quorum_policy is QuorumPolicy.STOP:
            lease.give_up()

        # A watchdog that is not armed yet has no lease. It is armed only on a fresh confirmation,
        # because arming restarts a timer that may be counting down for a daemon that has crashed.
        feed_until_ms = lease.feed_until_ms
        is_about_to_arm = policy.fencing_wait_ms and not policy.timeout_ms
        if is_about_to_arm and is_quorate:
            feed_until_ms = fresh_until_ms

        # The heart must have its deadline before a service can start.
        commands = policy.next_commands(now, quorate=is_quorate, feed_until_ms=feed_until_ms)
        effects: list[Effect] = [SendFrame(command) for command in commands]
        self._renew_at_ms = self._next_renewal_ms(feed_until_ms, now)

        if lease.is_lost != was_lost:
            news = LeaseLost(lease.kill_at_ms) if lease.is_lost else LeaseRegained()
            effects += self._member_port.publish(news, now)
        return effects + self._announce(now)

    def _next_renewal_ms(self, feed_until_ms: int | None, now: Now) -> int | None:
        lease = self.lease
        soon_ms = now.ms + POLL_MS
        if lease.state is LeaseState.HELD:
            assert feed_until_ms is not None
            renew_ms = min(feed_until_ms, lease.ends_ms) - RENEW_AHEAD_MS
            return min(max(renew_ms, soon_ms), lease.ends_ms)

        if not self._cluster_state.quorum.quorate or self.policy.is_paused:
            return None  # `update` is called when that changes
        if lease.is_lost or self.policy.awaits_lease:
            return soon_ms
        return None if feed_until_ms is None else max(feed_until_ms - RENEW_AHEAD_MS, soon_ms)

    # --- the attribute ----------------------------------------------------------------------------

    def _announce(self, now: Now) -> list[Effect]:
        """Send those of the watchdog's attributes that have changed."""
        state = self._cluster_state
        value = self.policy.attribute
        self.promise.on_sent(value)

        attributes = (
            (WATCHDOG, value),
            (WATCHDOG_SERIAL, str(self.promise.serial or "")),
            (WATCHDOG_HEALTH, self.policy.health.encode()),
        )
        changes = tuple(
            (name, new) for name, new in attributes if self._local.attributes.get(name, "") != new
        )
        if not changes:
            return []

        self._local.set(changes)
        if state.view is None:
            return []

        # Send it as a SAFE message. Its delivery here ends the previous promise, so all others must
        # have it by then.
        changed = messages.AttributesChanged(state.me, changes)
        return self._member_port.step_ring(port.Multicast(messages.encode(changed), safe=True), now)

    def _on_status(self, status: StatusStored, now: Now) -> list[Effect]:
        attributes = dict(status.attributes)
        if WATCHDOG_SERIAL in attributes:
            self._record_soon(now)
        if status.node == self._cluster_state.me:
            self._on_delivered(attributes.get(WATCHDOG, ""))
        return self.update(now)

    def _on_attributes(
        self, sender: int, changed: messages.AttributesChanged, now: Now
    ) -> list[Effect]:
        attributes = dict(changed.attributes)
        if WATCHDOG_SERIAL in attributes:
            self._record_soon(now)

        is_own = changed.node == sender == self._cluster_state.me
        is_promise_delivered = is_own and WATCHDOG in attributes
        if is_promise_delivered:
            self._on_delivered(attributes[WATCHDOG])

        # Not at once, because the other parts have not stored these attributes yet.
        if is_promise_delivered or RUNS_PACEMAKER in attributes:
            self._update_at_ms = now.ms
        return []

    def _on_delivered(self, value: str) -> None:
        # Count the delivery only in a view whose members are a quorum. A node that was just cut off
        # delivers to itself, while the others rely on the old value.
        state = self._cluster_state
        if Voters(state.config).have_quorum(state.members):
            self.promise.on_delivered(value)

    # --- the leader's record ----------------------------------------------------------------------

    def _record_soon(self, now: Now) -> list[Effect]:
        if self._cluster_state.leading:
            self._record_at_ms = now.ms
        return []

    def _record_promises(self, now: Now) -> list[Effect]:
        """Propose the members' announcements that the log lacks, until it has them."""
        state = self._cluster_state
        self._record_at_ms = None
        if not state.leading:
            return []

        effects: list[Effect] = []
        for id in state.members:
            node = state.node_table.nodes.get(id)
            if node is None or not node.present:
                continue

            announced = WatchdogAnnounced.of(id, node.boot.counter, node.attributes)
            if announced.serial and announced.is_newer_than(state.ledger.watchdogs.get(id)):
                self._record_at_ms = now.ms + RECORD_RETRY_MS
                effects += self._proposals.propose(announced, now)
        return effects
