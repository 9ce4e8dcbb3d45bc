"""Long polling: clients, such as the web UI, that wait for the status in `GetState` to change.

While a client waits, the state is compared with the last one within 100 ms of any ring activity,
and otherwise once a second. Unchanged histories are the same objects, so a comparison is cheap.
"""

from typing import Final

from pcsx.cib.nodes.fencing import Devices
from pcsx.common.lean import dataclass
from pcsx.daemon.controller.controller import Controller
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.member import ReplyCallback
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.readiness_reports import FENCE_EVIDENCE, FORECAST, OWN_FAULTS, READINESS
from pcsx.daemon.status.answers import cluster_of, nodes_of
from pcsx.values import NodeName, Now

CHECK_MS: Final = 100
IDLE_MS: Final = 1000
WAIT_MAX_MS: Final = 60_000


@dataclass(slots=True)
class ChangeWaiter:
    """A waiting client. *revision* identifies the last state that it has seen."""

    answer: ReplyCallback
    revision: str
    until_ms: int


class ChangeWaiters:
    """Replies to each waiting client once the state has changed or its timeout has expired."""

    def __init__(self, cluster_state: ClusterState, controller: Controller) -> None:
        self._cluster_state = cluster_state
        self._controller = controller
        self._waiters: list[ChangeWaiter] = []
        self._last_state: object = None
        self._revision = 0
        self._checked_ms = self._check_ms = 0

    @property
    def deadline_ms(self) -> int | None:
        """Return when to compare the state again; None if no client waits."""
        return self._check_ms if self._waiters else None

    def add(self, answer: ReplyCallback, revision: str, timeout_ms: int, now: Now) -> list[Effect]:
        """Call *answer* once the state differs from *revision*, possibly at once."""
        until_ms = now.ms + min(max(timeout_ms, 0), WAIT_MAX_MS)
        self._waiters.append(ChangeWaiter(answer, revision, until_ms))
        self._check_ms = now.ms
        return self.serve(now)

    def schedule_check(self) -> None:
        """Schedule an early comparison, because the state may have changed."""
        self._check_ms = min(self._check_ms, self._checked_ms + CHECK_MS)

    def serve(self, now: Now) -> list[Effect]:
        """Reply to the clients whose revision is outdated or whose timeout has expired."""
        if not self._waiters or now.ms < self._check_ms:
            return []
        state = self._current_state()
        if state != self._last_state:
            self._last_state = state
            self._revision = self._revision + 1
        revision = str(self._revision)
        still_waiting = []
        effects: list[Effect] = []
        for waiter in self._waiters:
            if waiter.revision != revision or now.ms >= waiter.until_ms:
                effects += waiter.answer({"revision": revision}, True)
            else:
                still_waiting.append(waiter)
        self._waiters = still_waiting
        self._checked_ms = now.ms
        self._check_ms = min([now.ms + IDLE_MS, *(waiter.until_ms for waiter in still_waiting)])
        return effects

    def _current_state(self) -> object:
        """Return everything that the reply to `GetState` depends on, for comparison."""
        cluster_state = self._cluster_state
        histories = [
            cluster_state.node_table.state(
                node.id,
                node.name,
                cluster_state.config.cluster,
                clean_down=cluster_state.is_clean_down(node.id),
                online=cluster_state.is_shown_online(node.id),
            )
            for node in cluster_state.config.nodes
        ]
        remotes = [
            (
                node_state.present,
                node_state.history.xml(NodeName(remote.name), cluster_state.config.cluster),
            )
            for remote in cluster_state.remotes
            if (node_state := cluster_state.node_table.nodes.get(remote.id)) is not None
        ]

        cluster = cluster_of(cluster_state, self._controller, devices=Devices(), version="")
        reports = [
            [
                node.attributes.get(name)
                for name in (FORECAST, READINESS, OWN_FAULTS, FENCE_EVIDENCE)
            ]
            for node in cluster_state.node_table.nodes.values()
        ]
        return histories, remotes, nodes_of(cluster_state), cluster, reports
