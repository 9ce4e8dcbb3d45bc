"""Searches for services that run where they should not: hourly, and for `pcsx cluster check`.

The DC orders probes outside a transition, a few at a time. A full search needs an idle cluster.
Each node compares the results with its own history (`executor/reprobes.py`) and reports any *extra
copies* in an attribute. A node kills an extra stack or guest instead (`member/sole_starter.py`).
Those, systemd units and virtual IPs are searched for much more often, even during a slow operation.

A probe of the search is not recorded in the operation history, so the node acknowledges it with
`Declined` (`is_unrecorded_probe`). Any other `Declined` means that the probe did not run.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import field, replace
from itertools import count
from typing import Final, NamedTuple

from pcsx.catalog.tables import BUNDLED_ADDRESS_AGENTS, KILLED_COPY_AGENTS
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.edit.read import agents_everywhere
from pcsx.common.lean import dataclass
from pcsx.common.status_model import CopySearchReply
from pcsx.daemon.controller.controller import Controller
from pcsx.daemon.effects import Effect, Search
from pcsx.daemon.events import Searched
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.member import MemberPort, ReplyCallback
from pcsx.daemon.ports.part import MemberPart, MessageHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.extra_copies import extra_copies_of
from pcsx.daemon.state.messages import Declined, Orders
from pcsx.errors import PcsxError
from pcsx.pe.transition import GraphAction
from pcsx.ring.port import Note, Priority
from pcsx.status.extra_copies import search_probes
from pcsx.values import Now

INTERVAL_MS: Final = 3_600_000
"""Interval in ms of the search for all services."""
RECHECK_MS: Final = 15_000
"""Interval in ms at which systemd units and known extra copies are probed again."""
INCOMPLETE_RETRY_MS: Final = 40 * RECHECK_MS
"""Delay in ms until a search for all services is repeated, if it was incomplete."""
UNIT_PROBE_MS: Final = 100
"""Least time in ms between searches, per unit and node. It limits a large cluster's load."""
VIP_INTERVAL_MS: Final = 30_000
"""Interval in ms at which virtual IPs, containers and guests are probed again."""
VIP_PROBE_MS: Final = 10_000
"""Least time in ms between searches, per virtual IP. Each probe forks a process."""
BUSY_TIMEOUT_MS: Final = 10_000
"""Longest wait in ms of a search for a busy cluster."""
POLL_MS: Final = 250
PROBES_PER_NODE: Final = 2
"""Limit of concurrent probes on one node. A recovery must not queue behind a thousand."""
FIRST_ACTION: Final = 1 << 30
"""The probes are numbered from here, so that no action of a transition has the same number."""


class _OpenProbe(NamedTuple):
    node: str
    resource: str
    until_ms: int


@dataclass(slots=True)
class _Round:
    """A running search: for the resources in *only*, or for all if that is None."""

    clients: list[ReplyCallback]
    only: frozenset[str] | None
    active_ms: int
    """When it last made progress."""
    job: int = 0
    """The background job that is computing `queue`; 0 if none is."""
    planned_for: object = None
    """The CIB version, transition and busy resources from which `queue` was computed."""
    queue: list[GraphAction] = field(default_factory=list)
    open: dict[int, _OpenProbe] = field(default_factory=dict)
    """The probes that await a reply, by action number."""
    done: set[tuple[str, str]] = field(default_factory=set)
    """(node, resource) of each probe that was sent, so that a new `queue` does not repeat it."""
    unanswered: set[str] = field(default_factory=set)
    """The nodes that declined a probe or did not reply in time."""


@by_sections("resources")
def _list_units_and_vips(cib: Cib) -> tuple[frozenset[str], frozenset[str]]:
    """Return the systemd units, and the resources that are probed as often as virtual IPs."""
    agents = agents_everywhere(cib)
    forking_agents = {*BUNDLED_ADDRESS_AGENTS, *map(":".join, KILLED_COPY_AGENTS)}
    return (
        frozenset(id for id, agent in agents if agent.startswith("systemd:")),
        frozenset(id for id, agent in agents if agent in forking_agents),
    )


class CopySearch(MemberPart):
    """Runs one search at a time while this node is the DC.

    *job_ids* returns ids for background jobs whose results go to the given callback.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        controller: Controller,
        member_port: MemberPort,
        job_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._controller = controller
        self._member_port = member_port
        self._jobs = job_ids(self._on_probes_planned)
        self._actions = count(FIRST_ACTION)
        self._round: _Round | None = None
        self._waiting: list[ReplyCallback] = []
        """The clients that wait for the next round."""
        self._due_ms = 0
        self._full_search_ms: int | None = None
        """When the next search for all services is due; None before the first tick."""
        self._unit_search_ms = self._vip_search_ms = 0
        self._probes: list[GraphAction] = []
        """The last result of `search_probes`, which is valid for `_probes_planned_for`."""
        self._probes_planned_for: object = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to begin or continue a search."""
        return self._due_ms

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the replies. Unrecorded probes are reported as `Declined`."""
        return {Declined: self._on_probe_reply}

    def request_search(self, answer: ReplyCallback, now: Now) -> list[Effect]:
        """Start a search now, and pass its report to *answer*."""
        self._waiting.append(answer)
        self._due_ms = now.ms
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Begin a search if one is due, and continue the one under way."""
        self._due_ms = now.ms + RECHECK_MS
        if self._full_search_ms is None:  # each node probes all services when it joins
            self._full_search_ms = now.ms + INTERVAL_MS
        if self._round is None:
            self._round = self._next_round(self._full_search_ms <= now.ms, now)
        if self._round is None:
            return []
        self._due_ms = now.ms + POLL_MS
        return self._continue_search(self._round, now)

    def _next_round(self, is_full: bool, now: Now) -> _Round | None:
        clients = self._waiting
        self._waiting = []
        if not clients and self._unavailable_reason():
            return None
        if clients or is_full:
            return _Round(clients, only=None, active_ms=now.ms)
        ids = {copy["resource"] for copy in extra_copies_of(self._cluster_state)}
        units, vips = _list_units_and_vips(self._cluster_state.ledger.replica.cib)
        if self._unit_search_ms <= now.ms:
            ids |= units
            probe_count = len(ids) * len(self._cluster_state.node_table.nodes)
            self._unit_search_ms = now.ms + probe_count * UNIT_PROBE_MS
        if vips and self._vip_search_ms <= now.ms:
            ids |= vips
            self._vip_search_ms = now.ms + max(VIP_INTERVAL_MS, len(vips) * VIP_PROBE_MS)
        return _Round([], only=frozenset(ids), active_ms=now.ms) if ids else None

    def _unavailable_reason(self) -> str:
        state = self._cluster_state
        if not state.quorum.quorate:
            return "this node has no quorum"
        return "" if state.in_charge else "another node has become the DC"

    def _continue_search(self, search: _Round, now: Now) -> list[Effect]:
        if reason := self._unavailable_reason():
            return self._finish(search, reason, now)

        for action, probe in list(search.open.items()):
            if probe.until_ms <= now.ms:
                search.unanswered.add(search.open.pop(action).node)
        if search.job or search.open:
            search.active_ms = now.ms

        busy = self._controller.busy_resources
        if busy is None or (busy and search.only is None):
            is_late = now.ms - search.active_ms >= BUSY_TIMEOUT_MS
            return self._finish(search, "the cluster is busy", now) if is_late else []
        if search.job:
            return []

        state = self._cluster_state
        version = state.ledger.replica.cib.version
        planned_for = (version, state.order_term, state.last_transition, busy)
        # After any change, a queued resource may have been modified, deleted or unmanaged.
        if search.planned_for != planned_for:
            if busy and search.planned_for is not None:  # do not plan again after every action
                return self._finish(search, "the cluster is busy", now)
            search.planned_for = planned_for
            if search.only is not None and self._probes_planned_for == planned_for:
                self._queue_probes(search, now)
                return []

            search.job = next(self._jobs)
            situation = state.situation()
            wall = now.wall
            return [Search(search.job, "", lambda: search_probes(situation.document(), wall))]

        if busy:
            search.queue = [probe for probe in search.queue if self._is_settled(probe, busy)]
        if search.queue:
            return self._send_probes(search, now)
        if search.open:
            return []

        unanswered_nodes = ", ".join(sorted(search.unanswered))
        return self._finish(
            search, f"{unanswered_nodes} did not respond" if unanswered_nodes else "", now
        )

    def _is_settled(self, probe: GraphAction, busy: frozenset[str]) -> bool:
        # While a service moves or is renamed, it runs on nodes that have no record of it yet.
        state = self._cluster_state
        id = probe.resource or ""
        node = state.node_table.nodes.get(state.id_of(probe.node or ""))
        has_record = node is not None and node.history.newest(id) is not None
        return has_record and id.partition(":")[0] not in busy

    def _on_probes_planned(self, event: Searched, now: Now) -> list[Effect]:
        search = self._round
        if search is None or search.job != event.job:
            return []
        if isinstance(event.result, PcsxError):
            return self._finish(search, str(event.result), now)
        self._probes = event.result
        self._probes_planned_for = search.planned_for
        self._queue_probes(search, now)
        return []

    def _queue_probes(self, search: _Round, now: Now) -> None:
        search.job = 0
        self._due_ms = now.ms
        search.queue = [
            probe
            for probe in self._probes
            if (probe.node, probe.resource) not in search.done
            and (search.only is None or probe.resource in search.only)
        ]

    def _send_probes(self, search: _Round, now: Now) -> list[Effect]:
        state = self._cluster_state
        deferred = list[GraphAction]()
        assert state.view is not None

        load = Counter(probe.node for probe in search.open.values())
        messages = []
        for probe in search.queue:
            node = probe.node or ""
            resource = probe.resource or ""
            if load[node] >= PROBES_PER_NODE:
                deferred.append(probe)
            elif node not in search.unanswered:
                load[node] += 1
                order = self._controller.order_of(replace(probe, id=next(self._actions)))
                until_ms = now.ms + order.timeout_ms + BUSY_TIMEOUT_MS
                search.open[order.action] = _OpenProbe(node, resource, until_ms)
                search.done.add((node, resource))
                member = state.id_of(probe.router or node)
                messages.append(Orders(order.term, state.view.id, member, (order,)))

        search.queue = deferred
        return [
            effect for message in messages for effect in self._member_port.multicast(message, now)
        ]

    def _on_probe_reply(self, _sender: int, answer: Declined, now: Now) -> list[Effect]:
        search = self._round
        if search is not None and (probe := search.open.pop(answer.action, None)) is not None:
            if not answer.is_unrecorded_probe:
                search.unanswered.add(probe.node)
            search.active_ms = self._due_ms = now.ms
        return []

    def _finish(self, search: _Round, reason: str, now: Now) -> list[Effect]:
        """End *search* and reply to its clients. *reason* is why it is incomplete, or empty."""
        self._round = None
        self._due_ms = now.ms + (0 if self._waiting else RECHECK_MS)
        effects: list[Effect] = []
        if reason and search.only is None:
            text = f"the check for duplicate service instances is incomplete: {reason}"
            effects.append(Note("node", text, Priority.INFO))
        if search.only is None:
            self._full_search_ms = now.ms + (INCOMPLETE_RETRY_MS if reason else INTERVAL_MS)
        report = CopySearchReply(
            incomplete=reason, extra_copies=extra_copies_of(self._cluster_state)
        )
        return effects + [effect for answer in search.clients for effect in answer(report, True)]
