"""Connects to the services at their virtual IPs, as their clients would.

A node cannot see for itself that a firewall or a router keeps its clients away, so all members
probe each virtual IP and publish the result. `readiness/reachability.py` judges the results.

The leader writes the lasting evidence to the log. The holder of a virtual IP that has stopped
answering reports its health as critical. It gives up one that has never answered there
(`blocked_arrivals.py`).
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import field
from typing import Final

from pcsx.cib.state.status import UNREACHABLE
from pcsx.common.health import AgentHealth, critical, warning
from pcsx.common.lean import dataclass
from pcsx.common.readiness_model import Endpoint
from pcsx.daemon.effects import CloseStream, Effect, OpenStream
from pcsx.daemon.events import StreamClosed, StreamOpened
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.dialogue import StreamEvent
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import CibApplied, MemberPart, MessageHandler, NewsHandler, StatusStored
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.readiness.blocked_arrivals import BlockedArrivals
from pcsx.daemon.readiness.service_runs import REACHED
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Admitted
from pcsx.daemon.state.messages import AttributesChanged, OperationFinished
from pcsx.daemon.state.node_states import PENDING
from pcsx.daemon.state.reach_reports import (
    RESULT_PREFIX,
    ReachReports,
    encode_result,
    find_holder,
)
from pcsx.daemon.state.readiness_reports import READINESS
from pcsx.readiness.endpoints import configured_addresses
from pcsx.readiness.reachability import (
    ANY_PORT,
    RETRY_S,
    ReachRecord,
    ReachResult,
    ReachVerdict,
    Silence,
    is_success,
    probed_ports,
    rate_silence,
    unreachable_by_node,
)
from pcsx.status.agent_health import FIELDS_PREFIX, PREFIX
from pcsx.text.listing import listed
from pcsx.values import Now

RETRY_MS: Final = RETRY_S * 1000
INTERVAL_MS: Final = 10_000
SETTLING_MS: Final = 20_000
"""For how long after an operation a working address is still probed every `RETRY_MS`.

The command that has caused the operation is watching the service meanwhile.
"""
_CHANGING_TASKS: Final = ("start", "migrate_from", "promote", "reload", "reload-agent")


@dataclass(slots=True)
class _Probe:
    """The attempts to reach one virtual IP on the node *holder*, since *began_ms*."""

    began_ms: int
    due_ms: int
    holder: int = 0
    misses: int = 0
    has_reached: bool = False
    """Whether an attempt has succeeded."""
    has_announced: bool = False
    """Whether the holder knows that all its ports have answered."""

    is_attempting: bool = False
    streams: dict[int, int] = field(default_factory=dict)
    """The connections of the current attempt that have not been accepted, with their ports."""
    accepted_ports: set[int] = field(default_factory=set)
    open_ports: set[int] = field(default_factory=set)
    """The ports that have answered in the current attempt or in the one before."""


def _health_attributes(id: str, health: AgentHealth) -> dict[str, str]:
    line, fields = health.attribute_values()
    return {PREFIX + id: line, FIELDS_PREFIX + id: fields}


class ReachProbes(MemberPart):
    """Probes a virtual IP after each start of one of its resources, and then at an interval."""

    def __init__(
        self,
        cluster_state: ClusterState,
        own_report: OwnReport,
        proposals: Proposals,
        member_port: MemberPort,
        stream_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._own_report = own_report
        self._proposals = proposals
        self._member_port = member_port
        self._stream_ids = stream_ids(self._on_stream)

        self._reports: ReachReports | None = None
        self._probes: dict[str, _Probe] = {}
        self._known_ports: dict[str, set[int]] = {}
        """The known ports of each address, for as long as the log cannot store them."""
        self._streams: dict[int, str] = {}
        """The virtual IP of each connection that is under way."""
        self._next_due_ms: int | None = None
        self._unreachable: dict[int, list[str]] = {}
        """What the scheduler was last asked to avoid."""
        self._arrivals = BlockedArrivals(cluster_state.me)

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next attempt is due."""
        return self._next_due_ms

    @property
    def _endpoints(self) -> Mapping[str, Endpoint]:
        return self._reports.endpoints if self._reports else {}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of all nodes' operations, reports and results."""
        return {OperationFinished: self._on_operation, AttributesChanged: self._on_attributes}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of whatever may change the endpoints or their records."""
        return {
            StatusStored: self._read_endpoints,
            Admitted: self._read_endpoints,  # a node's report counts only from then on
            CibApplied: self._delete_unused_records,
            ReachRecord: self._on_record,
        }

    # --- what to probe ----------------------------------------------------------------------------

    def _read_endpoints(self, _cause: object, now: Now) -> list[Effect]:
        """Probe the endpoints that are new or have changed, and forget those that are gone."""
        before = self._endpoints
        self._reports = ReachReports(self._cluster_state)

        for id, endpoint in self._endpoints.items():
            if endpoint != before.get(id):
                self._probes[id] = _Probe(now.ms, now.ms)
                self._next_due_ms = now.ms

        attributes: dict[str, str] = {}
        for id in sorted(before.keys() - self._endpoints.keys()):
            del self._probes[id]
            attributes[RESULT_PREFIX + id] = ""
            attributes |= _health_attributes(id, AgentHealth())

        if gone := before.keys() - self._endpoints.keys():
            self._arrivals.forget(gone)
            attributes[UNREACHABLE] = " ".join(sorted(self._arrivals.blocked))
        return self._own_report.send(attributes, now)

    def _on_operation(self, sender: int, finished: OperationFinished, now: Now) -> list[Effect]:
        record = finished.record
        if record.status == PENDING or record.interval_ms:
            return []

        resource = record.resource.partition(":")[0]
        is_own_start = sender == self._cluster_state.me and record.task == "start"
        if is_own_start and resource in self._endpoints:
            self._arrivals.record_start(resource)

        for id, endpoint in self._endpoints.items():
            if resource not in endpoint.resources:
                continue
            if record.task in _CHANGING_TASKS:
                self._probes[id] = _Probe(now.ms, now.ms)
            elif not self._probes[id].is_attempting:  # the service may have been found running
                self._probes[id].due_ms = now.ms
            self._next_due_ms = now.ms
        return []

    def _on_attributes(self, _sender: int, change: AttributesChanged, now: Now) -> list[Effect]:
        effects: list[Effect] = []
        for name, _ in change.attributes:
            if name == READINESS:
                effects += self._read_endpoints(change, now)
            elif name.startswith(RESULT_PREFIX):
                id = name.removeprefix(RESULT_PREFIX)
                if id in self._endpoints:
                    effects += self._act_on_verdict(id, self._judge(id), now)
        return effects

    # --- probing ----------------------------------------------------------------------------------

    def tick(self, now: Now) -> list[Effect]:
        """Report on the earlier attempts, and make those that are due."""
        effects: list[Effect] = []
        attributes: dict[str, str] = {}
        for id in [id for id, probe in self._probes.items() if probe.due_ms <= now.ms]:
            holder = find_holder(self._cluster_state, id)
            if holder != self._probes[id].holder:
                self._probes[id] = _Probe(now.ms, now.ms, holder)

            verdict = self._judge(id)
            self._finish_attempt(id)
            attributes |= self._result_attributes(id)
            effects += self._act_on_verdict(id, verdict, now)
            effects += self._begin_attempt(id, verdict, now)

        self._next_due_ms = min((probe.due_ms for probe in self._probes.values()), default=None)
        return effects + self._own_report.send(attributes, now)

    def _finish_attempt(self, id: str) -> None:
        probe = self._probes[id]
        if probe.is_attempting:
            probe.open_ports = set(probe.accepted_ports)
            if not is_success(probe.open_ports, self._find_known_ports(id)):
                probe.misses += 1

        probe.is_attempting = False
        probe.streams = {}
        probe.accepted_ports = set()

    def _begin_attempt(self, id: str, verdict: ReachVerdict, now: Now) -> list[Effect]:
        endpoint = self._endpoints[id]
        probe = self._probes[id]

        is_forbidden = endpoint.is_clients_only and probe.holder != self._cluster_state.me
        if verdict.state == "idle" or is_forbidden:
            # These are no misses, or a slow start of the next resource would use up the patience.
            probe.misses = 0
            probe.open_ports = set()
            probe.due_ms = now.ms + INTERVAL_MS
            return []

        silence = rate_silence(endpoint, probe.misses, has_reached=probe.has_reached)
        is_hopeless = silence is Silence.LONG and not self._find_known_ports(id)
        probe.due_ms = now.ms + (INTERVAL_MS if is_hopeless else RETRY_MS)
        probe.is_attempting = True
        probe.streams = {next(self._stream_ids): port for port in probed_ports(endpoint)}
        self._streams |= dict.fromkeys(probe.streams, id)
        return [
            OpenStream(stream, endpoint.address, port or self._own_port(), RETRY_MS, is_probe=True)
            for stream, port in probe.streams.items()
        ]

    def _own_port(self) -> int:
        """Return the cluster's TCP port, which firewalls must let pass between the nodes."""
        state = self._cluster_state
        return state.config.node(state.me).addresses[0].port

    def _on_stream(self, event: StreamEvent, now: Now) -> list[Effect]:
        effects: list[Effect] = []
        if isinstance(event, StreamOpened):
            effects.append(CloseStream(event.stream))

        id = self._streams.pop(event.stream, "")
        probe = self._probes.get(id)
        if probe is None or (port := probe.streams.pop(event.stream, None)) is None:
            return effects  # the attempt is over

        # A refusal also comes from the machine that has the address.
        is_refused = isinstance(event, StreamClosed) and event.reason == "ECONNREFUSED"
        has_answered = isinstance(event, StreamOpened) or (port == ANY_PORT and is_refused)
        # If the address has moved in the meantime, it is unknown which node has answered.
        if has_answered and find_holder(self._cluster_state, id) == probe.holder:
            effects += self._record_answer(id, port, now)
        return effects

    def _record_answer(self, id: str, port: int, now: Now) -> list[Effect]:
        endpoint = self._endpoints[id]
        probe = self._probes[id]
        probe.accepted_ports.add(port)
        probe.open_ports.add(port)

        is_own = probe.holder == self._cluster_state.me
        if not is_own:
            self._known_ports.setdefault(endpoint.address, set()).add(port)
        if not is_success(probe.accepted_ports, self._find_known_ports(id)):
            return []

        probe.misses = 0
        probe.has_reached = True
        if now.ms >= probe.began_ms + SETTLING_MS:
            probe.due_ms = now.ms + INTERVAL_MS

        attributes = self._result_attributes(id)
        has_all_ports = bool(endpoint.ports) and probe.accepted_ports.issuperset(endpoint.ports)
        if has_all_ports and not (is_own or probe.has_announced):
            probe.has_announced = True
            attributes[REACHED] = f"{id} {probe.holder} {now.ms}"
        return self._own_report.send(attributes, now)

    def _find_known_ports(self, id: str) -> tuple[int, ...]:
        endpoint = self._endpoints[id]
        known = self._known_ports.get(endpoint.address, ())
        return tuple(port for port in probed_ports(endpoint) if port in known)

    def _result_attributes(self, id: str) -> dict[str, str]:
        endpoint = self._endpoints[id]
        probe = self._probes[id]
        result = ReachResult(
            probe.holder,
            endpoint.address,
            tuple(sorted(probe.open_ports)),
            rate_silence(endpoint, probe.misses, has_reached=probe.has_reached),
            probe.has_reached,
            self._find_known_ports(id),
        )
        return {RESULT_PREFIX + id: encode_result(result)}

    # --- acting on the verdict --------------------------------------------------------------------

    def _judge(self, id: str) -> ReachVerdict:
        assert self._reports is not None
        verdict = self._reports.judge(id)
        known = self._known_ports.setdefault(verdict.record.address, set())
        known.update(verdict.record.known_ports)
        return verdict

    def _act_on_verdict(self, id: str, verdict: ReachVerdict, now: Now) -> list[Effect]:
        holder = find_holder(self._cluster_state, id)
        health = AgentHealth()
        if verdict.is_outage and holder == self._cluster_state.me:
            health = self._describe_outage(verdict)

        self._arrivals.record_verdict(id, holder, verdict, now.ms)
        attributes = _health_attributes(id, health)
        attributes[UNREACHABLE] = " ".join(sorted(self._arrivals.blocked))

        effects = self._own_report.send(attributes, now)
        return effects + self._store(verdict.record, now)

    def _describe_outage(self, verdict: ReachVerdict) -> AgentHealth:
        address = verdict.record.address
        nodes = listed([self._cluster_state.name_of(node) for node in verdict.tried_from])
        if verdict.closed_port == ANY_PORT:  # a firewall may still admit the service's own traffic
            return warning(
                f"{address} does not answer on port {self._own_port()}, tried from {nodes}",
                "check the firewall and the route to this address",
            )
        return critical(
            f"{address} does not answer on port {verdict.closed_port}, tried from {nodes}",
            "check the firewall and the addresses that the server listens on",
        )

    def _store(self, record: ReachRecord, now: Now) -> list[Effect]:
        """Propose *record* if this node leads, and the log has another."""
        state = self._cluster_state
        if not state.leading:
            return []

        stored = state.ledger.reach_records.get(record.address)
        has_evidence = stored is not None or record.known_ports or record.failed_nodes
        # An outdated report may still list an address whose record has just been deleted.
        is_configured = record.address in configured_addresses(state.ledger.replica.cib)
        if record == stored or not (has_evidence and is_configured):
            return []
        return self._proposals.propose(record, now, awaited=False)

    def _delete_unused_records(self, _news: CibApplied, now: Now) -> list[Effect]:
        state = self._cluster_state
        if not (self._known_ports or state.ledger.reach_records):
            return []

        addresses = configured_addresses(state.ledger.replica.cib)
        for address in self._known_ports.keys() - addresses:
            del self._known_ports[address]

        effects: list[Effect] = []
        if state.leading:
            for address in sorted(state.ledger.reach_records.keys() - addresses):
                effects += self._proposals.propose(ReachRecord(address), now, awaited=False)
        return effects

    def _on_record(self, record: ReachRecord, now: Now) -> list[Effect]:
        unreachable = unreachable_by_node(self._cluster_state.ledger.reach_records.values())
        if unreachable == self._unreachable and not record.failed_nodes:
            return []

        self._unreachable = unreachable
        why = f"the reachability of {record.address} changed"
        return self._member_port.control(dc.ReplanNeeded(why, paced=True), now)
