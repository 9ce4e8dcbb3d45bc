"""Speeds up failover from a node that has lost power.

A *silent* node is one that is missing heartbeats. `SilentNodes` decides which member queries the
fence devices of each node, and tells `PowerWatch` which nodes are silent and which are healthy. If
the devices report a silent node as off, it is dropped from the membership (*view*) and fenced
without waiting for the usual timeout. Faulty devices are reported to all members.

A *boot* is one run of a node's daemon, and a *case* is a fencing request in the log.
"""

from collections.abc import Iterator
from typing import Final, Protocol

from pcsx.daemon.effects import Effect
from pcsx.daemon.fencing.fencer import Fencer, FencerEvent, FenceTarget
from pcsx.daemon.fencing.power_watch import REPLY_WAIT_MS, HealthyNodes, LostNodes
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import FenceIntent
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.node_states import FENCE_FAULTS
from pcsx.ring import port
from pcsx.ring.config import PROFILES
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import NoPower, Reach, ReachReason
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now

_MAY_BE_OFF: Final = (ReachReason.SILENCE, ReachReason.DIED)
"""Reasons for losing contact after which the node may or may not have power."""
_NO_CASE: Final = 0
_CASE_PROPOSED: Final = -1


class FencesNodes(Protocol):
    """The parts of `MemberFencing` that are needed here."""

    def executors(self, target: int, action: str) -> list[int]:
        """Return the members that could do *action* to *target*, the best first."""

    def step(self, event: FencerEvent, now: Now) -> list[Effect]:
        """Pass *event* to the fencer."""


class SilentNodes:
    """Watches the silent nodes whose power state this member queries."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        fencer: Fencer,
        proposals: Proposals,
        member_port: MemberPort,
        fences: FencesNodes,
    ) -> None:
        self._cluster_state = cluster_state
        self._ring = ring
        self._fencer = fencer
        self._proposals = proposals
        self._member_port = member_port
        self._fences = fences
        self._last_assignment: dict[int, tuple[int, port.View | None, int]] = {}
        """For each lost node, the boot, view and leader for which the querying member was chosen.
        """
        self._reported_faults: tuple[port.View | None, str] = (None, "")
        self._early_cases: dict[str, int] = {}
        """The nodes that are declared down early because they have no power.

        The value is `_NO_CASE`, then `_CASE_PROPOSED`, and finally the number of the fencing case.
        """

    def is_early(self, case: int) -> bool:
        """Return whether *case* was opened while its target was in the view."""
        return case in self._early_cases.values()

    def check_power(self, now: Now) -> list[Effect]:
        """Query the power state of lost nodes, and that of healthy nodes when due."""
        power = self._fencer.power
        effects = list[Effect]()
        if power.check_due_ms is None:
            power.schedule_power_check(now)
        lost = tuple(self._lost_nodes()) if self._cluster_state.fencing else ()
        if dict(lost) != power.lost:
            timers = self._cluster_state.config.timers
            power.max_response_ms = timers.down_ms - timers.suspect_ms + REPLY_WAIT_MS
            effects += self._fences.step(LostNodes(lost, self._absent_nodes()), now)
        if power.lost or self._early_cases:
            effects += self._declare_down_early(now)
        if power.is_check_due:
            healthy = tuple(self._healthy_nodes(now))
            effects += self._fences.step(HealthyNodes(healthy, self._absent_nodes()), now)
        return effects + self._report_faults(now)

    def _report_faults(self, now: Now) -> list[Effect]:
        """Report the devices with wrong or missing replies to all members, once in each view."""
        cluster_state = self._cluster_state
        me = cluster_state.node_table.nodes.get(cluster_state.me)
        if me is None or not me.present:
            return []
        text = "\n".join(" ".join(fault) for fault in self._fencer.power.faults)
        report = (cluster_state.view, text)
        if self._reported_faults == report or text == me.attributes.get(FENCE_FAULTS, ""):
            return []
        self._reported_faults = report
        return self._member_port.multicast(
            AttributesChanged(cluster_state.me, ((FENCE_FAULTS, text),)), now
        )

    def _declare_down_early(self, now: Now) -> list[Effect]:
        """Cut short the failure timeout for silent nodes that are reported as powered off.

        The leader commits a fencing case, so that all nodes drop the target at once. In a two-node
        cluster the solo rule does this. It is skipped with the profile *vm* or a longer timeout
        than the profile's, because a migrating virtual machine may be reported as off.
        """
        cluster_state = self._cluster_state
        power = self._fencer.power
        effects = list[Effect]()
        for name in [name for name in self._early_cases if name not in power.lost]:
            del self._early_cases[name]

        config = cluster_state.config
        usual_ms = PROFILES[config.profile].scaled(len(config.nodes)).down_ms
        if config.profile == "vm" or config.timers.down_ms > usual_ms:
            return effects

        for name, boot in list(power.lost.items()):
            node = cluster_state.id_of(name)
            reach_state = cluster_state.reach.get(node)
            is_pair = self._ring.log.solo.partner == node
            can_decide = is_pair or (cluster_state.leading and cluster_state.quorum.quorate)
            if not can_decide or reach_state is None or node not in cluster_state.members:
                continue
            if not self._fencer.level_without_power(name, boot, now):
                continue

            # First have the heart declare the node down, and open the case once it has.
            if name not in self._early_cases and reach_state.reach is Reach.SUSPECT:
                self._early_cases[name] = _NO_CASE
                effects.append(port.SendFrame(NoPower(node, reach_state.boot)))
            elif (
                self._early_cases.get(name) == _NO_CASE
                and reach_state.reach is Reach.DOWN
                and not is_pair
            ):
                effects += self._open_early_case(node, boot, now)
        return effects

    def _open_early_case(self, node: int, boot: int, now: Now) -> list[Effect]:
        """Open a fencing case for *node*, which has no power but is still in the view."""
        cluster_state = self._cluster_state
        name = str(self._cluster_state.name_of(node))
        if (
            cluster_state.newest_boot(node) != boot
            or cluster_state.ledger.open_case(node) is not None
        ):
            return []
        self._early_cases[name] = _CASE_PROPOSED
        action = self._fencer.known.devices.action
        limit_ms = self._fencer.limit_ms(name, action)
        by = cluster_author(cluster_state.name)
        wall_s = now.wall_s
        intent = FenceIntent(node, boot, action, limit_ms, lost=True, by=by, wall_s=wall_s)
        term = cluster_state.term

        def on_proposed(answer: port.Proposed, later: Now) -> list[Effect]:
            is_silent = cluster_state.reaches(node) is Reach.DOWN
            is_still_leader = cluster_state.leading and cluster_state.term == term
            if (
                not answer.index
                or not is_still_leader
                or not is_silent
                or name not in self._early_cases
            ):
                return []  # the controller handles an open case, possibly under a newer leader
            self._early_cases[name] = answer.index
            fence = FenceTarget(answer.index, name, action, limit_ms, boot=boot)
            return self._fences.step(fence, later)

        return self._proposals.propose(intent, now, on_proposed)

    def _absent_nodes(self) -> tuple[tuple[str, int], ...]:
        cluster_state = self._cluster_state
        return tuple(
            (str(cluster_state.name_of(id)), ms) for id, ms in cluster_state.lost_ms.items()
        )

    def _lost_nodes(self) -> Iterator[tuple[str, int]]:
        """Yield the silent nodes whose power state this member queries, with their boots."""
        cluster_state = self._cluster_state
        for id, reach_state in cluster_state.reach.items():
            if (
                reach_state.reach not in (Reach.SUSPECT, Reach.DOWN)
                or reach_state.why not in _MAY_BE_OFF
            ):
                continue
            boot = reach_state.boot.counter
            if cluster_state.ledger.boots.is_over(id, boot) or not cluster_state.knows(id):
                continue
            name = str(cluster_state.name_of(id))
            if self._fencer.power.lost.get(name) == boot or self._should_start_querying(id, boot):
                yield name, boot

    def _healthy_nodes(self, now: Now) -> Iterator[tuple[str, int]]:
        """Yield the healthy nodes whose power this member queries, with their boots.

        A node is included only after it has been up for so long that even a lagging device reports
        on the current boot.
        """
        cluster_state = self._cluster_state
        if not (cluster_state.fencing and cluster_state.quorum.quorate):
            return
        for id in cluster_state.members:
            reach_state = cluster_state.reach.get(id)
            if (
                reach_state is None
                or reach_state.reach is not Reach.UP
                or not cluster_state.is_online(id)
            ):
                continue
            if now.ms <= reach_state.since_ms + self._fencer.power.late_ms:
                continue
            if self.is_querier_for(id):
                yield str(cluster_state.name_of(id)), reach_state.boot.counter

    def _should_start_querying(self, node: int, boot: int) -> bool:
        """Return whether this member must start to query the power state of the lost *node*.

        It decides only once for each boot, view and leader. Repeated calls return False.
        """
        situation = (boot, self._cluster_state.view, self._cluster_state.leader)
        if self._last_assignment.get(node) == situation:
            return False
        self._last_assignment[node] = situation
        return self.is_querier_for(node)

    def is_querier_for(self, node: int) -> bool:
        """Return whether this member queries the devices of *node*. The leader does if it can."""
        cluster_state = self._cluster_state
        candidates = [
            id
            for id in self._fences.executors(node, "off")
            if cluster_state.reaches(id) is Reach.UP
        ]
        if cluster_state.leader in candidates:
            return cluster_state.me == cluster_state.leader
        return bool(candidates) and cluster_state.me == candidates[0]
