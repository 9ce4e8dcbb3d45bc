"""Tells all members that Pacemaker is running on this node, so that pcsx manages nothing.

Two managers would start, stop and fence the same services. While any member reports Pacemaker, the
cluster acts as in maintenance mode (`ClusterState.effective_cib`). The configuration is not
changed, so management resumes automatically, with probes, once Pacemaker has stopped.
"""

from collections.abc import Mapping

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports.controller import ReplanNeeded
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import MemberPart, MessageHandler
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.node_states import RUNS_PACEMAKER
from pcsx.ring.port import Note, Priority
from pcsx.values import Now


class PacemakerGuard(MemberPart):
    """Reports this node's Pacemaker, and has the DC schedule again when a report changes."""

    def __init__(
        self, state_writer: StateWriter, own_report: OwnReport, member_port: MemberPort
    ) -> None:
        self._state_writer = state_writer
        self._own_report = own_report
        self._member_port = member_port

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the members' reports."""
        return {AttributesChanged: self._on_attributes}

    def report(self, now: Now, *, is_running: bool) -> list[Effect]:
        """Record whether Pacemaker is running on this node."""
        if is_running == self._state_writer.cluster_state.runs_pacemaker:
            return []
        self._state_writer.set_runs_pacemaker(is_running)
        if is_running:
            text = "Pacemaker is running on this node, so pcsx does not manage any resource"
            note = Note("node", text, Priority.WARNING)
        else:
            note = Note("node", "Pacemaker is no longer running on this node")
        return [note, *self._own_report.send({RUNS_PACEMAKER: "true" if is_running else ""}, now)]

    def _on_attributes(self, sender: int, changed: AttributesChanged, now: Now) -> list[Effect]:
        # A private attribute does not abort the running transition, so that is done here.
        if not any(name == RUNS_PACEMAKER for name, _ in changed.attributes):
            return []
        name = self._state_writer.cluster_state.name_of(sender)
        why = f"Pacemaker has started or stopped on {name}"
        return self._member_port.control(ReplanNeeded(why, anew=True), now)
