"""Connects to the services at their virtual IPs, as their clients would.

A node cannot see for itself that a firewall or a switch keeps its clients away. So it rates a
service as tested only after another node has announced that it reached the service's virtual IP.

From then on, the nodes keep probing, and publish their *verdicts*. If all of them fail, the holder
of the virtual IP reports its health as critical. That moves nothing, as the cause may be anywhere.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import field
from typing import Final, NamedTuple

from pcsx.common.health import AgentHealth, critical
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import CloseStream, Effect, OpenStream
from pcsx.daemon.events import StreamOpened
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.dialogue import StreamEvent
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import MemberPart, MessageHandler
from pcsx.daemon.readiness.service_runs import REACHED
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged, OperationFinished
from pcsx.daemon.state.node_states import PENDING
from pcsx.daemon.state.readiness_reports import REPORT_PREFIX
from pcsx.readiness.start_checks import Endpoint
from pcsx.services.catalog import DATABASE_AGENTS
from pcsx.status.agent_health import FIELDS_PREFIX, PREFIX
from pcsx.text.listing import listed
from pcsx.values import Now

RETRY_MS: Final = 2000
ATTEMPTS_MAX: Final = 30
"""A server may need a while after its start to open its ports."""
INTERVAL_MS: Final = 10_000
MISSES_MAX: Final = 3
MISSES_AFTER_START_MAX: Final = 15
_VERDICT: Final = f"{REPORT_PREFIX}ports-"


class _Verdict(NamedTuple):
    """One node's result for a virtual IP. The fields are the words of its attribute."""

    holder: str = ""
    endpoint: str = ""
    closed_port: str = ""


def _parse_verdict(text: str) -> _Verdict:
    return _Verdict(*text.split()[:3])


def _endpoint_key(endpoint: Endpoint) -> str:
    return ",".join((endpoint.address, *map(str, endpoint.ports)))


def _with_optional_ports(endpoint: Endpoint) -> Endpoint:
    return endpoint._replace(ports=(*endpoint.ports, *endpoint.optional_ports), optional_ports=())


@dataclass(slots=True)
class _Probe:
    """The attempts to reach one virtual IP. The last one was aimed at the node *holder*."""

    due_ms: int
    attempts: int = 0
    holder: int = 0
    streams: dict[int, int] = field(default_factory=dict)
    """The connections of the last attempt that have not been accepted, with their ports."""
    optional_streams: dict[int, int] = field(default_factory=dict)
    """The same for the optional ports that no node has reached yet."""
    has_reached: bool = False
    """Whether an attempt has succeeded since the last start."""


class ReachProbes(MemberPart):
    """Probes a virtual IP after each start of one of its resources, and then at an interval."""

    def __init__(
        self,
        cluster_state: ClusterState,
        own_report: OwnReport,
        stream_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._own_report = own_report
        self._stream_ids = stream_ids(self._on_stream)
        self._endpoints: Mapping[str, Endpoint] = {}
        self._probes: dict[str, _Probe] = {}
        self._proven: set[str] = set()
        """The keys of the endpoints that another node than their holder has reached.

        Any other may have a wrongly guessed port, or be open only to its clients' network.
        """
        self._reported: set[str] = set()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next attempt is due."""
        return min(probe.due_ms for probe in self._probes.values()) if self._probes else None

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of all nodes' operations and verdicts."""
        return {OperationFinished: self._on_operation, AttributesChanged: self._on_attributes}

    def use_endpoints(self, endpoints: Mapping[str, Endpoint], now: Now) -> None:
        """Store the *endpoints* that the readiness checks have found, and probe the new ones."""
        known = self._endpoints
        self._endpoints = endpoints
        self._probes = {id: probe for id, probe in self._probes.items() if id in endpoints}
        self._probes |= {id: _Probe(now.ms) for id in endpoints if endpoints[id] != known.get(id)}
        self._probes |= {id: _Probe(now.ms) for id in self._reported - endpoints.keys()}

    def _on_operation(self, _sender: int, finished: OperationFinished, now: Now) -> list[Effect]:
        record = finished.record
        if record.task in ("start", "migrate_from", "promote") and record.status != PENDING:
            for id, endpoint in self._endpoints.items():
                if record.resource.partition(":")[0] in endpoint.resources:
                    self._probes[id] = _Probe(now.ms)
        return []

    def _on_attributes(self, sender: int, change: AttributesChanged, now: Now) -> list[Effect]:
        for name, value in change.attributes:
            if name.startswith(_VERDICT) and (id := name.removeprefix(_VERDICT)) in self._endpoints:
                probe = self._probes.setdefault(id, _Probe(now.ms + INTERVAL_MS))
                verdict = _parse_verdict(value)
                if verdict.holder != str(sender):
                    self._proven.add(verdict.endpoint)
                if self._find_holder(id) == self._cluster_state.me:
                    probe.due_ms = now.ms  # to update the health
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Report on the earlier attempts, and make those that are due."""
        effects: list[Effect] = []
        for id, probe in [pair for pair in self._probes.items() if pair[1].due_ms <= now.ms]:
            if (holder := self._find_holder(id)) != probe.holder:
                probe = self._probes[id] = _Probe(now.ms, holder=holder)
            is_watched = self._is_watched(id, holder)
            is_first_try = (
                holder not in (0, self._cluster_state.me) and probe.attempts < ATTEMPTS_MAX
            )

            misses_max = MISSES_MAX if probe.has_reached else MISSES_AFTER_START_MAX
            is_closed = is_watched and probe.attempts >= misses_max
            if is_closed or not (is_watched and probe.has_reached):
                verdict = self._format_verdict(id, probe) if is_closed else ""
                effects += self._report(id, {_VERDICT + id: verdict}, now)
            effects += self._report_health(id, holder, now)

            probe.due_ms = now.ms + (RETRY_MS if holder else INTERVAL_MS)
            if holder and (is_watched or is_first_try):
                effects += self._connect(self._find_endpoint(id), probe)
            elif not is_watched:
                del self._probes[id]
                self._reported.discard(id)
        return effects

    def _find_endpoint(self, id: str) -> Endpoint:
        """Return the endpoint of *id*. Its optional ports are required once they are proven."""
        complete = _with_optional_ports(self._endpoints[id])
        return complete if _endpoint_key(complete) in self._proven else self._endpoints[id]

    def _connect(self, endpoint: Endpoint, probe: _Probe) -> list[Effect]:
        probe.streams = {next(self._stream_ids): port for port in endpoint.ports}
        # The holder's own connection passes no firewall, so it would prove nothing.
        optional = () if probe.holder == self._cluster_state.me else endpoint.optional_ports
        probe.optional_streams = {next(self._stream_ids): port for port in optional}
        probe.attempts += 1
        return [
            OpenStream(stream, endpoint.address, port, RETRY_MS, is_probe=True)
            for stream, port in (probe.streams | probe.optional_streams).items()
        ]

    def _find_holder(self, id: str) -> int:
        """Return the only node that has the virtual IP *id*, or 0."""
        nodes = self._cluster_state.node_table.nodes.items()
        holders = [number for number, node in nodes if node.present and node.history.may_run(id)]
        return holders[0] if len(holders) == 1 and id in self._endpoints else 0

    def _read_verdicts(self, id: str) -> dict[int, _Verdict]:
        return {
            number: _parse_verdict(text)
            for number, node in sorted(self._cluster_state.node_table.nodes.items())
            if node.present and (text := node.attributes.get(_VERDICT + id))
        }

    def _is_watched(self, id: str, holder: int) -> bool:
        """Return whether this node can expect an answer from the virtual IP *id*."""
        if (endpoint := self._endpoints.get(id)) is None:
            return False
        verdicts = self._read_verdicts(id).items()  # those from before this node has joined
        self._proven |= {v.endpoint for node, v in verdicts if v.holder != str(node)}
        if _endpoint_key(self._find_endpoint(id)) in self._proven:
            return True
        if holder != self._cluster_state.me or len(endpoint.ports) > 1:
            return False
        records = map(
            self._cluster_state.node_table.nodes[holder].history.newest, endpoint.resources
        )
        return any(record and record.agent in DATABASE_AGENTS for record in records)

    def _format_verdict(self, id: str, probe: _Probe) -> str:
        closed_port = min(probe.streams.values(), default="")
        return f"{probe.holder} {_endpoint_key(self._find_endpoint(id))} {closed_port}".strip()

    def _report(self, id: str, attributes: dict[str, str], now: Now) -> list[Effect]:
        self._reported.add(id)
        return self._own_report.send(attributes, now)

    def _report_health(self, id: str, holder: int, now: Now) -> list[Effect]:
        health = self._judge(id) if holder == self._cluster_state.me else AgentHealth()
        line, fields = health.attribute_values()
        return self._report(id, {PREFIX + id: line, FIELDS_PREFIX + id: fields}, now)

    def _judge(self, id: str) -> AgentHealth:
        """Return the health of the virtual IP *id* on this node."""
        state = self._cluster_state
        endpoint = self._endpoints[id]
        if not all(map(state.node_table.nodes[state.me].history.is_running, endpoint.resources)):
            return AgentHealth()  # the status already has a better reason
        verdicts = {n: v for n, v in self._read_verdicts(id).items() if v.holder == str(state.me)}
        # The holder's own connection passes no firewall, so it counts only if there is no other.
        verdicts = {n: v for n, v in verdicts.items() if n != state.me} or verdicts
        ports = [verdict.closed_port for verdict in verdicts.values()]
        if not (ports and all(ports)):
            return AgentHealth()
        nodes = listed([state.name_of(node) for node in verdicts])
        return critical(
            f"{endpoint.address} does not answer on port {ports[0]}, tried from {nodes}",
            "check the firewall and the addresses that the server listens on",
        )

    def _on_stream(self, event: StreamEvent, now: Now) -> list[Effect]:
        if not isinstance(event, StreamOpened):
            return []
        effects: list[Effect] = [CloseStream(event.stream)]

        for id, probe in list(self._probes.items()):
            is_optional = probe.optional_streams.pop(event.stream, None) is not None
            if not is_optional and probe.streams.pop(event.stream, None) is None:
                continue
            # If the address has moved in the meantime, it is unknown which node has answered.
            if probe.streams or self._find_holder(id) != probe.holder:
                continue

            is_own = probe.holder == self._cluster_state.me
            if self._endpoints[id].optional_ports and not (is_own or probe.optional_streams):
                self._proven.add(_endpoint_key(_with_optional_ports(self._endpoints[id])))

            attributes = {_VERDICT + id: "" if is_own else self._format_verdict(id, probe)}
            if not (is_own or probe.has_reached):
                attributes[REACHED] = f"{id} {probe.holder} {now.ms}"

            probe.attempts = 0
            probe.has_reached = True
            probe.due_ms = now.ms + INTERVAL_MS
            effects += self._report(id, attributes, now)
        return effects
