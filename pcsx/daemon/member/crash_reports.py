"""Shares the crashes of a node's daemon with all members, so that `pcsx status` shows the cause.

A node reports its own crash after the restart, in two attributes. `pcsx status` shows one of them
for an hour. The other is private, and members use it as a hint if the node is lost again.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.cib.state.transient import PRIVATE
from pcsx.daemon.effects import Effect
from pcsx.daemon.events import Crashed
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.member.state_repair import StateRepair
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.crash_records import CRASHES_MAX, WITHIN_S
from pcsx.ring.port import Departed
from pcsx.ring.transport.frames import ReachReason
from pcsx.values import Now

CAUSE: Final = f"{PRIVATE}pcsx-crash"
"""The node attribute with the cause of the daemon's last crash."""
SHOWN_MS: Final = 3_600_000
"""How long `pcsx status` shows the crash of a node that has rejoined."""


class CrashReports:
    """Reports crashes of this daemon, and remembers crashed nodes until they return."""

    def __init__(
        self,
        cluster_state: ClusterState,
        local: LocalNode,
        state_repair: StateRepair,
        member_port: MemberPort,
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._state_repair = state_repair
        self._member_port = member_port
        self._until_ms = 0
        self.crashed_nodes: dict[int, str] = {}
        """The status text for each node that is offline because its daemon crashed."""

    def report_crash(self, event: Crashed, now: Now) -> list[Effect]:
        """Report to all members that the previous run of this node's daemon crashed."""
        times = "once" if event.times == 1 else f"{event.times} times"
        pairs = ((CAUSE, event.cause),)
        self._local.set(pairs)
        effects: list[Effect] = []
        if self._cluster_state.view is not None:
            effects += self._member_port.multicast(
                messages.AttributesChanged(self._cluster_state.me, pairs), now
            )
        notice = f"crashed {times} in the last hour and has restarted: {event.cause}"
        return effects + self.show(notice, now)

    def show(self, notice: str, now: Now) -> list[Effect]:
        """Show *notice* after this node's name in `pcsx status`, for an hour."""
        self._state_repair.notice = notice
        self._until_ms = now.ms + SHOWN_MS
        return self._state_repair.report_log(now)

    def expire_notice(self, now: Now) -> list[Effect]:
        """Remove this node's notice after an hour. Called every few seconds."""
        if not self._until_ms or now.ms < self._until_ms:
            return []
        self._until_ms = 0
        self._state_repair.notice = ""
        return self._state_repair.report_log(now)

    def view_changed(self, members: Iterable[int], left: Iterable[Departed]) -> None:
        """Remember the nodes that *left* because their daemon died, until they rejoin."""
        for node in members:
            self.crashed_nodes.pop(node, None)
        for departed in left:
            if departed.why is not ReachReason.DIED:
                continue
            node_state = self._cluster_state.node_table.nodes.get(departed.node)
            cause = node_state.attributes.get(CAUSE, "") if node_state is not None else ""
            hint = f" (previous crash: {cause})" if cause else ""
            self.crashed_nodes[departed.node] = (
                f"offline, because its daemon crashed{hint}. The daemon restarts automatically "
                f"unless it has crashed {CRASHES_MAX} times within {WITHIN_S / 60:.0f} minutes. "
                "If it does not restart, run these commands on that node: pcsx report FILE; "
                "systemctl start pcsx"
            )
