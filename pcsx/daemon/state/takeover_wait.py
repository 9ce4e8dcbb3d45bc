"""Computes how long to wait before a lost node's resources start elsewhere without fencing.

A node that is cut off loses quorum and stops its resources, or is reset by its watchdog. The wait
must outlast that (docs/internals/ring.md, 7.23 to 7.29). The lost node may have missed the latest
configuration changes, so `Takeover` assumes the worst configuration that it may still have.
`controller/unfenced_takeover.py` decides when the wait begins, and commits its end.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.cib.resources.stop_time import StopRules, worst_of
from pcsx.common.lean import dataclass
from pcsx.daemon.state.lease_times import LeaseTimes
from pcsx.daemon.state.node_states import NodeStatusTable
from pcsx.daemon.state.watchdog_attribute import WATCHDOG, WatchdogAnnounced, parse_watchdog
from pcsx.ring.config import RingConfig
from pcsx.ring.quorum import longest_keep_ms
from pcsx.ring.transport.frames import ReachReason

PARALLEL_STOPS: Final = 8
"""How many stops a node runs at once."""
OBSERVED_STOP_FACTOR: Final = 3
# In the mode `likely`, a stop is assumed to take this multiple of the longest one observed, and at
# least the minimum.
STOP_MS_MIN: Final = 1000


@dataclass(frozen=True, slots=True)
class Wait:
    """How long after a node's loss its resources may start elsewhere; never if *wait_ms* is None.

    *kind* is the value of `unfenced-takeover`: `proven` (wait for the stop timeouts), `likely`
    (wait for a multiple of the observed stop times) or `never`. *row* describes the node's watchdog
    setup and *why* the reason, as text for users.
    """

    kind: str
    wait_ms: int | None
    row: str
    why: str


class Takeover:
    """Computes how long a lost node's services wait before they start elsewhere without fencing."""

    def __init__(self) -> None:
        self._current_rules: StopRules | None = None
        self._worst_rules: dict[int, StopRules] = {}
        """By node, the worst case of all the configurations that it may still be using."""
        self._longest_stop_ms: dict[str, int] = {}
        self._keep_ms = 0
        self._keep_ms_by_node: dict[int, int] = {}
        """Likewise, the longest `keep_ms` that each node may still be using."""
        self.changes = 0
        """Counts changes of the configuration and timers, which invalidate cached waits."""

    def set_stop_rules(self, rules: StopRules) -> None:
        """Record the stop rules of a new configuration, which no node is known to have yet."""
        self._current_rules = rules
        self.changes += 1
        for node, worst in self._worst_rules.items():
            if worst != rules:
                self._worst_rules[node] = worst_of((worst, rules))

    def set_timers(self, config: RingConfig) -> None:
        """Record how long a node may keep quorum after its leader was last confirmed."""
        self._keep_ms = keep_ms = longest_keep_ms(config)
        self.changes += 1
        self._keep_ms_by_node = {
            node: max(keep_ms, previous_ms) for node, previous_ms in self._keep_ms_by_node.items()
        }
        # The configuration covers all but the remote nodes.
        self._keep_ms_by_node |= {node.id: keep_ms for node in config.nodes}

    def record_status(self, node: int, *, up_to_date: bool) -> None:
        """Record that *node* has sent its status, and whether it has the newest configuration."""
        if self._current_rules is not None and (up_to_date or node not in self._worst_rules):
            self._worst_rules[node] = self._current_rules
            self._keep_ms_by_node[node] = self._keep_ms

    def record_stop(self, resource: str, took_ms: int) -> None:
        """Record how long a stop of *resource* took."""
        base = resource.partition(":")[0]
        self._longest_stop_ms[base] = max(took_ms, self._longest_stop_ms.get(base, 0))

    def forget_deleted(self, deleted: set[str], nodes: Iterable[NodeStatusTable]) -> None:
        """Forget the stop durations of the *deleted* resources that none of the *nodes* has."""
        if unused := deleted.intersection(self._longest_stop_ms):
            # A node that is cut off still has to stop the resource, and the wait must cover that.
            unused -= {id.partition(":")[0] for node in nodes for id in node.history.resources}
        for id in unused:
            del self._longest_stop_ms[id]

    def wait_for(self, node: int, node_state: NodeStatusTable | None, *, beat_ms: int) -> Wait:
        """Return how long to wait for *node*. *node_state* is the last status that it sent.

        The node keeps quorum for `keep_ms`, and then needs `stop_ms` to stop its resources. An
        armed watchdog adds twice its timeout, and replaces `stop_ms` if loss of quorum triggers it.
        Without a watchdog, one heartbeat interval (*beat_ms*) is added.
        """
        # A wait that has begun must not shrink when the former timeout expires.
        worst = self._worst_rules.get(node, self._current_rules)
        keep_ms = self._keep_ms_by_node.setdefault(node, self._keep_ms)
        assert worst is not None, "no configuration"
        watchdog_ms, resets_without_quorum = watchdog_of(node_state)
        kind = worst.takeover

        if kind == "never":
            return Wait("never", None, "", "unfenced-takeover=never")
        if node_state is not None and node_state.left_running:
            why = (
                "its daemon was stopped while services were running, and the services were left "
                "running"
            )
            return Wait("never", None, "", why)

        if watchdog_ms and resets_without_quorum:
            wait_ms = keep_ms + 2 * watchdog_ms
            row = "an armed watchdog that is used for fencing"
            return Wait(kind, add_drift_margin(wait_ms), row, "its watchdog lease will expire")

        if not worst.stops_on(node):
            why = "it is configured to keep running services without quorum"
            return Wait("never", None, "", why)
        died = node_state is not None and node_state.why in (ReachReason.DIED, ReachReason.BRAIN)
        # Without a daemon or a watchdog, nothing on that node stops its resources.
        if died and not watchdog_ms:
            return Wait("never", None, "", "its daemon has exited, leaving its services running")

        stop_ms = self._stop_ms(worst, node_state)
        why = (
            "three times the longest observed stop durations"
            if kind == "likely"
            else "the longest chain of stop timeouts"
        )
        if watchdog_ms:
            wait_ms = keep_ms + stop_ms + 2 * watchdog_ms
            return Wait(kind, add_drift_margin(wait_ms), "an armed watchdog", why)
        return Wait(kind, add_drift_margin(keep_ms + stop_ms + beat_ms), "no watchdog", why)

    def needs_confirmation(self, node: int, node_state: NodeStatusTable | None) -> bool:
        """Return whether no wait would be long enough if the online *node* were lost now."""
        if self._current_rules is None:
            return False
        _, resets_without_quorum = watchdog_of(node_state)
        stops = resets_without_quorum or self._current_rules.stops_on(node)
        return self._current_rules.takeover == "never" or not stops

    def stop_ms(self, node: int, node_state: NodeStatusTable | None) -> int:
        """Return how many ms the stops on *node* may take, as computed by the nodes that wait."""
        worst = self._worst_rules.get(node, self._current_rules)
        return self._stop_ms(worst, node_state) if worst is not None else 0

    def _stop_ms(self, worst: StopRules, node_state: NodeStatusTable | None) -> int:
        limits = dict(worst.limits)
        if worst.takeover == "proven":
            return worst.chain_ms(limits, parallel=PARALLEL_STOPS)
        names = set(limits)
        if node_state is not None:
            names = {id.partition(":")[0] for id in node_state.history.active}
        times = {
            name: max(STOP_MS_MIN, OBSERVED_STOP_FACTOR * self._longest_stop_ms.get(name, 0))
            for name in sorted(names)
        }

        # A program may use all of its `stop_timeout`, however quickly it has stopped so far.
        for name, declared_ms in worst.declared:
            if name in times:
                times[name] = max(times[name], declared_ms + STOP_MS_MIN)
        return worst.chain_ms(times, parallel=PARALLEL_STOPS)


def is_watchdog_usable(announced: WatchdogAnnounced, *, wanted_ms: int) -> bool:
    """Return whether fencing may rely on the watchdog of a node.

    *wanted_ms* is `stonith-watchdog-timeout` (below 0: automatic). If that is no longer than the
    watchdog's own timeout, the reset might come later than the administrator assumes.
    """
    timeout_ms, is_promise = parse_watchdog(announced.value)
    return is_promise and bool(timeout_ms) and (wanted_ms < 0 or wanted_ms > timeout_ms)


def watchdog_deadline_ms(
    announced: WatchdogAnnounced,
    *,
    wanted_ms: int,
    keep_ms: int,
    contact_ms: int,
) -> int | None:
    """Return when a lost node's services have stopped or its watchdog has fired; None: never.

    Its lease was last renewed no later than *contact_ms*. docs/internals/watchdogs.md explains
    the waits.
    """
    if not is_watchdog_usable(announced, wanted_ms=wanted_ms):
        return None

    timeout_ms, _ = parse_watchdog(announced.value)
    wait_ms = max(LeaseTimes(keep_ms, timeout_ms).wait_ms, keep_ms + wanted_ms)
    return contact_ms + add_drift_margin(wait_ms)


def watchdog_of(node_state: NodeStatusTable | None) -> tuple[int, bool]:
    """Return the timeout (ms) of a node's armed watchdog, and whether it is a promise.

    The timeout is 0 if no watchdog is armed.
    """
    value = node_state.attributes.get(WATCHDOG, "") if node_state is not None else ""
    return parse_watchdog(value)


def add_drift_margin(wait_ms: int) -> int:
    """Return *wait_ms* with 1 % added, as this node's clock may be faster than the other's."""
    return (wait_ms * 101 + 99) // 100
