"""Calls the configured alert agents for events of nodes, resources, attributes and fencing.

Each node reports its own resource operations, and one member reports the cluster-wide events.
Alerts that fail are published in a node attribute, so that `pcsx status` shows them.
"""

import json
from collections.abc import Mapping

from pcsx.agents.types import Exit
from pcsx.cib.alerting.alerts import AlertRecipient, alert_recipients
from pcsx.cib.document import Cib
from pcsx.daemon.effects import Effect
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor import alerts
from pcsx.daemon.executor.alerts import Alerts
from pcsx.daemon.fencing.lease_cases import is_expired_lease
from pcsx.daemon.history.operation_events import recorded
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import (
    CibApplied,
    FencingEnded,
    MemberPart,
    NewsHandler,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.incidents import IncidentDelivered
from pcsx.daemon.state.node_states import ALERT_FAULTS
from pcsx.daemon.state.records import OpRecord
from pcsx.ring.port import Note
from pcsx.values import Now


class AlertEvents(MemberPart):
    """Turns cluster events into the alerts that this member sends."""

    def __init__(self, alerts: Alerts, cluster_state: ClusterState, own_report: OwnReport) -> None:
        self.alerts = alerts
        self._cluster_state = cluster_state
        self._own_report = own_report
        self._rejecting: set[str] = set()
        """The recipients that permanently rejected the last message from this node."""

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of finished fencings, and of events that clear an alert's fault."""
        return {
            FencingEnded: self._on_fencing_ended,
            CibApplied: self._on_cib_applied,
            IncidentDelivered: self._on_delivered,
        }

    def read_settings(self, cib: Cib) -> None:
        """Record whether *cib* configures any alert."""
        section = cib.section("alerts")  # faster than `cib.tree`, which builds the whole document
        self.alerts.wanted = section is not None and section.find("alert") is not None

    @property
    def is_cluster_reporter(self) -> bool:
        """Return whether this member sends alerts for cluster-wide events.

        Only the member with the lowest id does, so each alert is sent once.
        """
        return self._cluster_state.members[:1] == (self._cluster_state.me,)

    def send(self, event: alerts.AlertEvent | None, now: Now) -> list[Effect]:
        """Send alerts for *event*, if any are configured."""
        if event is None or not self.alerts.wanted:
            return []
        if error_notes := self._read_recipients(now):
            return error_notes
        return list(self.alerts.send(event, now))

    def incident_recipients(self, now: Now) -> list[AlertRecipient]:
        """Return the recipients that get one message per incident instead of one per event."""
        if not self.alerts.wanted:
            return []
        self._read_recipients(now)
        return [recipient for recipient in self.alerts.recipients if recipient.is_bundled]

    def _read_recipients(self, now: Now) -> list[Effect]:
        """Update `alerts.recipients`; return a log note if that fails, and otherwise nothing."""
        # Read the configuration at each event: events are rare, and rules depend on the time.
        try:
            self.alerts.recipients = alert_recipients(
                self._cluster_state.ledger.replica.cib, now.wall
            )
        except Exception as error:  # the daemon must survive any configuration
            return [
                Note(
                    "alerts",
                    "cannot read the alert configuration, so the previous one remains in use: "
                    f"{error!r}",
                )
            ]
        return []

    def on_agent_exit(self, exited: ChildExited, now: Now) -> list[Effect]:
        """Handle the end of an alert agent that was called for an event."""
        return [*self.alerts.step(exited), *self._report_faults(now)]

    def on_delivery_exit(self, recipient: AlertRecipient, exit: Exit, now: Now) -> list[Effect]:
        """Handle the exit of an agent that delivered an incident or a test to *recipient*."""
        self._rejecting.discard(recipient.key)
        if alerts.delivery_result(exit)[0] in (alerts.REJECTED, alerts.REFUSED):
            self._rejecting.add(recipient.key)
        return [*self.alerts.ended(recipient, exit), *self._report_faults(now)]

    def _on_cib_applied(self, _news: CibApplied, now: Now) -> list[Effect]:
        return self._report_faults(now)

    def _on_delivered(self, delivered: IncidentDelivered, now: Now) -> list[Effect]:
        """Clear a recipient's fault once any node has delivered to it. A rejection stays."""
        if delivered.recipient in self._rejecting:
            return []
        faults = self.alerts.faults
        self.alerts.faults = {
            recipient: text
            for recipient, text in faults.items()
            if recipient.key != delivered.recipient
        }
        return self._report_faults(now)

    def _report_faults(self, now: Now) -> list[Effect]:
        """Publish the failing alerts, except those that have since been changed or deleted."""
        if self.alerts.faults:
            self._read_recipients(now)
        faults = {
            target: text
            for target, text in self.alerts.faults.items()
            if target in self.alerts.recipients
        }
        self.alerts.faults = faults
        by_id = {recipient.id: recorded(text) for recipient, text in faults.items()}
        report = json.dumps(by_id, sort_keys=True) if by_id else ""
        return self._own_report.send({ALERT_FAULTS: report}, now)

    def send_operation_alert(self, record: OpRecord, now: Now) -> list[Effect]:
        """Send alerts for the result of an operation on this node."""
        return self.send(alerts.operation_event(self._cluster_state.name, record), now)

    def send_membership_alerts(
        self, old: tuple[int, ...], new: tuple[int, ...], now: Now
    ) -> list[Effect]:
        """Send alerts for nodes that entered or left the view."""
        if not self.is_cluster_reporter or not old:
            return []
        states = [(id, "member") for id in new if id not in old]
        states += [(id, "lost") for id in old if id not in new]
        effects: list[Effect] = []
        for id, state in sorted(states):
            effects += self.send(alerts.node_event(self._cluster_state.name_of(id), id, state), now)
        return effects

    def send_attribute_alert(self, node: int, name: str, value: str, now: Now) -> list[Effect]:
        """Send alerts for a changed transient attribute of *node*."""
        event = alerts.attribute_event(self._cluster_state.name_of(node), node, name, value)
        return self.send(event, now)

    def _on_fencing_ended(self, ended: FencingEnded, now: Now) -> list[Effect]:
        """Send alerts for the end of a fencing."""
        case = self._cluster_state.ledger.fencings.get(ended.case)
        if case is None or not self.is_cluster_reporter or case.verdict == "void":
            return []
        if is_expired_lease(case):
            return []  # the node may have stayed up, and its loss has had an alert

        names = {node.id: str(node.name) for node in self._cluster_state.config.nodes}
        event = alerts.fence_event(
            names.get(case.target, str(case.target)),
            case.action,
            by=names.get(case.executor, ""),
            origin=case.by,
            verdict=case.verdict,
            reason=case.reason,
            case=case.case,
        )
        return self.send(event, now)
