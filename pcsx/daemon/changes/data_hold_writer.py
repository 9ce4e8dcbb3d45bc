"""Keeps the record of the held applications up to date (`state/data_holds.py`)."""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.resources.required_data import list_requiring_data
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.controller import ReplanNeeded
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import BecameLeader, CibApplied, MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.data_holds import DataHold, find_hold_changes
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.readiness_reports import READINESS, readiness_of
from pcsx.ring.port import Note, Priority
from pcsx.text.listing import listed
from pcsx.values import Now

RETRY_MS: Final = 1000
"""The delay after which the record is compared again, in case a proposal was lost."""


class DataHoldWriter(MemberPart):
    """Acts on the leader."""

    def __init__(
        self, cluster_state: ClusterState, proposals: Proposals, member_port: MemberPort
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when the record is compared with the members' reports."""
        return self._due_ms

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the members' reports."""
        return {AttributesChanged: self._on_attributes}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a committed hold, and of what may outdate the record."""
        return {DataHold: self._on_hold, BecameLeader: self._schedule, CibApplied: self._schedule}

    def _on_attributes(self, _sender: int, change: AttributesChanged, now: Now) -> list[Effect]:
        is_report = any(name == READINESS for name, _ in change.attributes)
        return self._schedule(change, now) if is_report else []

    def _on_hold(self, hold: DataHold, now: Now) -> list[Effect]:
        text = f"{hold.resource} is no longer held by local data"
        if hold.directories:
            node = self._cluster_state.name_of(hold.node)
            directories = listed(hold.directories)
            text = f"{hold.resource} stays on {node}, because of its data in {directories}"

        note = Note("node", text, Priority.NOTICE)
        return [note, *self._member_port.control(ReplanNeeded(text, anew=True), now)]

    def _schedule(self, _cause: object, now: Now) -> list[Effect]:
        state = self._cluster_state
        if state.leading and (state.ledger.data_holds or self._list_required()):
            self._due_ms = now.ms
        return []

    def _list_required(self) -> frozenset[str]:
        return list_requiring_data(self._cluster_state.ledger.replica.cib)

    def tick(self, now: Now) -> list[Effect]:
        """Propose what has changed."""
        self._due_ms = None
        state = self._cluster_state
        if not state.leading:
            return []

        required = self._list_required()
        nodes = state.node_table.nodes
        online = [*filter(state.is_online, nodes)]
        hosts = {
            id: [node for node in online if nodes[node].history.may_run(id)] for id in required
        }
        reports = {state.id_of(name): report for name, report in readiness_of(state).items()}

        effects: list[Effect] = []
        for change in find_hold_changes(state.ledger.data_holds, required, reports, hosts):
            effects += self._proposals.propose(change, now, awaited=False)
            self._due_ms = now.ms + RETRY_MS
        return effects
