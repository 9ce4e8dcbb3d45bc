"""Recovers the services of a node that loses power while its daemon is stopped for maintenance.

A daemon that is stopped in maintenance, as for an upgrade, leaves its services running, and the
scheduler does not fence such an *unattended* node. So one member polls the node's fence devices.
Once they report it as off, the leader has it fenced, and its services start elsewhere.
"""

from collections.abc import Callable
from dataclasses import field
from typing import Final

from pcsx.cib.resources.left_alone import nodes_left_alone
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.fencing.fencer import Fencer
from pcsx.daemon.fencing.power_watch import Power
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.absent_power import ABSENT_POWER, encode_powers, reported_power
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import FenceIntent
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.node_states import FENCE_FAULTS
from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.frames import Reach
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now

CHECK_MS: Final = 1_000
"""How often the absent nodes are checked."""
OFF_REPEATS: Final = 3
"""How often in a row a device must report *off*, so that a power cycle does not count."""
RETRY_MS: Final = 60_000
"""Minimum time between two attempts to fence one node."""


@dataclass(slots=True)
class _Absence:
    has_wrong_plug: bool
    """Whether a device reported the node as off while it was still a member."""
    fence_from_ms: int = 0


@dataclass(slots=True)
class UnattendedNodes:
    """Polls the power of unattended nodes, and fences those that are off.

    *is_querier_for* returns whether this member is the one that queries the devices of a node.
    """

    cluster_state: ClusterState
    fencer: Fencer
    proposals: Proposals
    member_port: MemberPort
    is_querier_for: Callable[[int], bool]
    polled: tuple[str, ...] = ()
    """The nodes whose devices this member polls."""
    deadline_ms: int | None = None
    """When the next check is due; None while no node is absent."""
    _is_due: bool = False
    _absences: dict[int, _Absence] = field(default_factory=dict)

    def tick(self, now: Now) -> None:
        """Mark the periodic check as due; `check_power` runs it after the event."""
        if self.deadline_ms is not None and now.ms >= self.deadline_ms:
            self.deadline_ms = now.ms + CHECK_MS
            self._is_due = True

    def check_power(self, now: Now) -> list[Effect]:
        """Report the power state of the unattended nodes, and fence those that are off."""
        state = self.cluster_state
        if self.deadline_ms is not None and not self._is_due:
            return []
        self._is_due = False

        absent = [
            id
            for id, node in state.node_table.nodes.items()
            if not node.is_shown and state.fencing and not state.is_clean_down(id)
        ]
        if not absent and self.deadline_ms is None:
            return []

        is_first = self.deadline_ms is None
        self.deadline_ms = now.ms + CHECK_MS if absent else None
        self._absences = {
            id: self._absences.get(id) or _Absence(self._has_wrong_plug(id))
            for id in absent
            if state.knows(id)
        }
        if is_first:
            return []  # most absent nodes are fenced at once, and this check must not delay that

        unattended = [id for id in self._absences if self._is_unattended(id)]
        polled_ids = [id for id in unattended if self.is_querier_for(id)]
        self.polled = tuple(str(state.name_of(id)) for id in polled_ids)
        effects = self._report_power_states(polled_ids, now)

        if state.leading and state.quorum.quorate:
            for id in unattended:
                effects += self._fence_if_off(id, now)
        return effects

    def _is_unattended(self, id: int) -> bool:
        """Return whether the absent node *id* may run services, and nothing is fencing it."""
        state = self.cluster_state
        # Leave a node alone if its device has a wrong plug. That device would confirm any *off*,
        # and the services would then run twice.
        if self._absences[id].has_wrong_plug:
            return False
        if state.reaches(id) is Reach.UP or state.ledger.open_case(id) is not None:
            return False
        if state.node_table.nodes[id].left_running:
            return True
        return bool(nodes_left_alone(state.ledger.replica.cib, (state.name_of(id),)))

    def _has_wrong_plug(self, id: int) -> bool:
        state = self.cluster_state
        reports = (
            node.attributes.get(FENCE_FAULTS, "") for node in state.node_table.nodes.values()
        )
        # Each line is `DEVICE NODE FAULT`, from `PowerWatch.faults`.
        faults = (line.split(" ")[1:3] for report in reports for line in report.splitlines())
        return [state.name_of(id), Power.OFF.value] in faults

    def _report_power_states(self, ids: list[int], now: Now) -> list[Effect]:
        state = self.cluster_state
        poll = self.fencer.poll
        powers = {id: poll.power(str(state.name_of(id)), repeats=OFF_REPEATS) for id in ids}
        known = {id: power.value for id, power in powers.items() if power is not Power.UNKNOWN}
        text = encode_powers(state, known)
        me = state.node_table.nodes.get(state.me)
        if me is None or not me.present or text == me.attributes.get(ABSENT_POWER, ""):
            return []
        return self.member_port.multicast(AttributesChanged(state.me, ((ABSENT_POWER, text),)), now)

    def _fence_if_off(self, id: int, now: Now) -> list[Effect]:
        state = self.cluster_state
        absence = self._absences[id]
        # In maintenance mode nothing would be recovered, and the administrator controls the
        # machines.
        if state.options.maintenance_mode or state.beside_pacemaker:
            return []
        if now.ms < absence.fence_from_ms or reported_power(state, id) != Power.OFF.value:
            return []
        absence.fence_from_ms = now.ms + RETRY_MS
        name = str(state.name_of(id))
        by = cluster_author(state.name)
        wall_s = now.wall_s

        # Never a reboot: somebody may have switched the machine off to work on it.
        limit_ms = self.fencer.limit_ms(name, "off")
        boot = state.newest_boot(id)
        intent = FenceIntent(id, boot, "off", limit_ms, lost=True, by=by, wall_s=wall_s)
        text = f"{name} lost power during maintenance; fencing it to recover its services"
        return [Note("fencer", text, Priority.NOTICE), *self.proposals.propose(intent, now)]
