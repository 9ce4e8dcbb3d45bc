"""Alerts that this member sends: for its own events, and for cluster-wide ones."""

from __future__ import annotations

from pcsx.cib.alerts import tellers_of
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor import alerts
from pcsx.daemon.executor.alerts import Alerts
from pcsx.daemon.state import ledger
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.records import OpRecord
from pcsx.ring.port import Note
from pcsx.values import Now


class AlertEvents:
    """Turns cluster events into the alerts that this member sends."""

    def __init__(self, alerts: Alerts, cluster_state: ClusterState) -> None:
        self.alerts, self._cluster_state = alerts, cluster_state

    @property
    def speaks(self) -> bool:
        """Return whether this member sends alerts for cluster-wide events.

        Only the member with the lowest id does, so each alert is sent once.
        """
        return self._cluster_state.members[:1] == (self._cluster_state.me,)

    def tell(self, event: alerts.Happened | None, now: Now) -> list[Effect]:
        """Send alerts for *event*, if any are configured."""
        if event is None or not self.alerts.wanted:
            return []
        # Read the configuration at each event: events are rare, and rules depend on the time.
        try:
            self.alerts.tellers = tellers_of(self._cluster_state.ledger.replica.cib, now.wall)
        except Exception as error:  # the daemon must survive any configuration
            return [Note("alerts", f"cannot read the alerts, the last ones stay in use: {error!r}")]
        return list(self.alerts.tell(event, now))

    def of_operation(self, record: OpRecord, now: Now) -> list[Effect]:
        """Send alerts for the result of an operation on this node."""
        return self.tell(alerts.operation_event(self._cluster_state.name, record), now)

    def of_view(self, old: tuple[int, ...], new: tuple[int, ...], now: Now) -> list[Effect]:
        """Send alerts for nodes that entered or left the view."""
        if not self.speaks or not old:
            return []
        states = [(id, "member") for id in new if id not in old]
        states += [(id, "lost") for id in old if id not in new]
        effects: list[Effect] = []
        for id, state in sorted(states):
            effects += self.tell(alerts.node_event(self._cluster_state.name_of(id), id, state), now)
        return effects

    def of_attribute(self, node: int, name: str, value: str, now: Now) -> list[Effect]:
        """Send alerts for a changed transient attribute of *node*."""
        event = alerts.attribute_event(self._cluster_state.name_of(node), node, name, value)
        return self.tell(event, now)

    def of_fencing(self, case: ledger.Fencing, now: Now) -> list[Effect]:
        """Send alerts for the end of a fencing."""
        if not self.speaks or case.verdict == "void":
            return []
        names = {node.id: str(node.name) for node in self._cluster_state.config.nodes}
        event = alerts.fence_event(
            names.get(case.target, str(case.target)), case.action, by=names.get(case.executor, ""),
            origin=case.by, verdict=case.verdict, reason=case.reason, case=case.case,
        )  # fmt: skip
        return self.tell(event, now)
