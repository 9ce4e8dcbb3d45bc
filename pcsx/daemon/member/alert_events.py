"""Alerts that this member sends: for its own events, and for cluster-wide ones."""

from __future__ import annotations

from collections.abc import Mapping

from pcsx.cib import Cib
from pcsx.cib.alerts import tellers_of
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor import alerts
from pcsx.daemon.executor.alerts import Alerts
from pcsx.daemon.ports.part import (
    FencingEnded,
    NewsHandler,
    Part,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.records import OpRecord
from pcsx.ring.port import Note
from pcsx.values import Now


class AlertEvents(Part):
    """Turns cluster events into the alerts that this member sends."""

    def __init__(self, alerts: Alerts, cluster_state: ClusterState) -> None:
        self.alerts, self._cluster_state = alerts, cluster_state

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of closed fencing cases."""
        return {FencingEnded: self._of_fencing}

    def read_settings(self, cib: Cib) -> None:
        """Note whether *cib* has any alert."""
        listed = cib.section("alerts")  # `tree` would first have to be built as a whole
        self.alerts.wanted = listed is not None and listed.find("alert") is not None

    @property
    def speaks(self) -> bool:
        """Return whether this member sends alerts for cluster-wide events.

        Only the member with the lowest id does, so each alert is sent once.
        """
        return self._cluster_state.members[:1] == (self._cluster_state.me,)

    def send(self, event: alerts.Happened | None, now: Now) -> list[Effect]:
        """Send alerts for *event*, if any are configured."""
        if event is None or not self.alerts.wanted:
            return []
        # Read the configuration at each event: events are rare, and rules depend on the time.
        try:
            self.alerts.tellers = tellers_of(self._cluster_state.ledger.replica.cib, now.wall)
        except Exception as error:  # the daemon must survive any configuration
            return [Note("alerts", f"cannot read the alerts, the last ones stay in use: {error!r}")]
        return list(self.alerts.send(event, now))

    def of_operation(self, record: OpRecord, now: Now) -> list[Effect]:
        """Send alerts for the result of an operation on this node."""
        return self.send(alerts.operation_event(self._cluster_state.name, record), now)

    def of_view(self, old: tuple[int, ...], new: tuple[int, ...], now: Now) -> list[Effect]:
        """Send alerts for nodes that entered or left the view."""
        if not self.speaks or not old:
            return []
        states = [(id, "member") for id in new if id not in old]
        states += [(id, "lost") for id in old if id not in new]
        effects: list[Effect] = []
        for id, state in sorted(states):
            effects += self.send(alerts.node_event(self._cluster_state.name_of(id), id, state), now)
        return effects

    def of_attribute(self, node: int, name: str, value: str, now: Now) -> list[Effect]:
        """Send alerts for a changed transient attribute of *node*."""
        event = alerts.attribute_event(self._cluster_state.name_of(node), node, name, value)
        return self.send(event, now)

    def _of_fencing(self, ended: FencingEnded, now: Now) -> list[Effect]:
        """Send alerts for the end of a fencing."""
        case = self._cluster_state.ledger.fencings.get(ended.case)
        if case is None or not self.speaks or case.verdict == "void":
            return []
        names = {node.id: str(node.name) for node in self._cluster_state.config.nodes}
        event = alerts.fence_event(
            names.get(case.target, str(case.target)), case.action, by=names.get(case.executor, ""),
            origin=case.by, verdict=case.verdict, reason=case.reason, case=case.case,
        )  # fmt: skip
        return self.send(event, now)
