"""The one judge of whether other machines can reach a virtual IP.

The members probe each endpoint (`daemon/readiness/reach_probes.py`), and publish a `ReachResult`.
`judge_reach` combines these with the `ReachRecord` in the log, which outlasts moves and restarts.
The status, failover readiness, moves, drills and recipes all read its verdict.

A port is *known* once another node than the holder has connected to it. From then on it must
answer. Any other port may be a wrong guess, or open only to the clients' network.
"""

from collections.abc import Collection, Iterable, Mapping
from enum import IntEnum
from typing import Final, NamedTuple

from pcsx.common.lean import dataclass
from pcsx.common.readiness_model import Endpoint, ReachState

ANY_PORT: Final = 0
"""Stands for the address itself, if its services have no known TCP port."""

RETRY_S: Final = 2
"""The time limit of an attempt, and the interval while attempts fail."""
BRIEF_S: Final = 6
"""How long an address may be silent once it has answered, or while its holder gets an answer."""
_START_S: Final = 30
"""How long a server may need after its start to open its ports."""
_LASTING_S: Final = 60
"""By then, a holder that has died has left the cluster, and any other has renewed its result."""
SLOW_MOVE_S: Final = 120
"""How long a provider or a routing protocol may need to deliver an address to another node."""


class Silence(IntEnum):
    """For how long a node's attempts have failed."""

    NONE = 0
    BRIEF = 1
    LONG = 2
    LASTING = 3


class ReachResult(NamedTuple):
    """One node's latest attempt to reach the virtual IP *address* on the node *holder*."""

    holder: int
    address: str
    open_ports: tuple[int, ...] = ()
    silence: Silence = Silence.NONE
    has_reached: bool = False
    """Whether an attempt has succeeded since the services last started."""
    known_ports: tuple[int, ...] = ()
    """The known ports, for as long as the log does not have them."""


@dataclass(frozen=True, slots=True)
class ReachRecord:
    """The lasting evidence about an *address*. One without a *resource* deletes the record."""

    address: str
    resource: str = ""
    route: str = ""
    """The `Endpoint.route` with which the failures occurred."""
    known_ports: tuple[int, ...] = ()
    failed_nodes: tuple[int, ...] = ()
    """The nodes on which it was unreachable when it last ran there."""


class Observations(NamedTuple):
    """What the members currently report about a virtual IP."""

    holder: int
    """The only node that has it, or 0."""
    is_running: bool
    """Whether all resources of the endpoint are running there."""
    standbys: Collection[int]
    """The other online nodes that may run it, and can probe it."""
    results: Mapping[int, ReachResult]


class ReachVerdict(NamedTuple):
    """The *state* of a virtual IP on its holder, and the *record* that the log should have."""

    state: ReachState
    record: ReachRecord
    closed_port: int = ANY_PORT
    tried_from: tuple[int, ...] = ()
    is_outage: bool = False
    """Whether a port is closed that must be open."""
    is_blocked: bool = False
    """Whether it has worked before, and since its last start answers only its own holder."""


def probed_ports(endpoint: Endpoint) -> tuple[int, ...]:
    """Return all ports of *endpoint* that the nodes try."""
    return (*endpoint.ports, *endpoint.optional_ports) or (ANY_PORT,)


def is_success(open_ports: Collection[int], known_ports: Collection[int]) -> bool:
    """Return whether an attempt that has found *open_ports* has reached the service."""
    return bool(open_ports) and all(port in open_ports for port in known_ports)


def rate_silence(endpoint: Endpoint, misses: int, *, has_reached: bool) -> Silence:
    """Return what *misses* failed attempts in a row mean."""
    silent_s = misses * RETRY_S
    if has_reached and silent_s >= _LASTING_S:
        return Silence.LASTING
    if has_reached:
        return Silence.LONG if silent_s >= BRIEF_S else Silence.NONE
    if endpoint.is_slow:
        return Silence.LONG if silent_s >= SLOW_MOVE_S else Silence.NONE
    if silent_s >= _START_S:
        return Silence.LONG
    return Silence.BRIEF if silent_s >= BRIEF_S else Silence.NONE


def judge_reach(
    id: str, endpoint: Endpoint, stored: ReachRecord | None, seen: Observations
) -> ReachVerdict:
    """Judge the virtual IP *id*, of which the log has the record *stored*."""
    stored = stored or ReachRecord(endpoint.address)
    results = {
        node: result for node, result in seen.results.items() if result.address == endpoint.address
    }

    known = {port for result in results.values() for port in result.known_ports}
    known.update(stored.known_ports)
    known.intersection_update(probed_ports(endpoint))

    # A failure says nothing about another way of moving the address.
    is_comparable = stored.route == endpoint.route and not endpoint.is_clients_only
    failed_nodes = set(stored.failed_nodes if is_comparable else ())

    # A result from before a move says nothing about the new holder.
    others = {node: result for node, result in results.items() if result.holder == seen.holder}
    # The holder's own connection passes no router and no firewall.
    own = others.pop(seen.holder, ReachResult(seen.holder, endpoint.address))
    is_listening = is_success(own.open_ports, known)

    # A node that only votes may be outside the clients' network, so its silence alone is no fault.
    if known:
        others = {
            node: result
            for node, result in others.items()
            if node in seen.standbys or result.has_reached
        }
    open_ports = {port for result in others.values() for port in result.open_ports}
    open_ports.intersection_update(probed_ports(endpoint))  # the ports may have just changed

    state = _choose_state(endpoint, seen, others, is_success(open_ports, known), is_listening)
    is_blocked = False
    if state == "reached":
        failed_nodes.discard(seen.holder)
    elif state in ("missed", "lost"):
        # If it has worked here, the server or the whole node may just have crashed. That is no
        # fault of the network, and the holder's last result does not show it yet.
        has_worked = any(result.has_reached for result in others.values())
        is_lasting = all(result.silence is Silence.LASTING for result in others.values())
        if not has_worked or (is_listening and is_lasting):
            failed_nodes.add(seen.holder)
        # A server that is still starting would be no faster on another node.
        is_blocked = bool(known) and is_listening and not has_worked

    record = ReachRecord(
        endpoint.address, id, endpoint.route, tuple(sorted(known)), tuple(sorted(failed_nodes))
    )
    expected = known or probed_ports(endpoint)

    if state == "lost" and known:
        closed_port = min(known - open_ports)
        return ReachVerdict(
            state, record, closed_port, tuple(others), is_outage=True, is_blocked=is_blocked
        )

    must_listen = endpoint.is_port_certain or bool(known and state == "unprobed")
    if must_listen and own.silence >= Silence.LONG and state not in ("idle", "reached"):
        closed_port = min(set(expected).difference(own.open_ports), default=ANY_PORT)
        return ReachVerdict(state, record, closed_port, (seen.holder,), is_outage=True)

    closed_port = min(set(expected) - open_ports, default=ANY_PORT)
    return ReachVerdict(state, record, closed_port, tuple(others), is_blocked=is_blocked)


def unreachable_by_node(records: Iterable[ReachRecord]) -> dict[int, list[str]]:
    """Return the virtual IPs that will fail on each node, although they have worked on another."""
    resources: dict[int, list[str]] = {}
    for record in records:
        if record.known_ports:
            for node in record.failed_nodes:
                resources.setdefault(node, []).append(record.resource)
    return resources


def _choose_state(
    endpoint: Endpoint,
    seen: Observations,
    others: Mapping[int, ReachResult],
    is_reached: bool,
    is_listening: bool,
) -> ReachState:
    if not seen.is_running:
        return "idle"
    if endpoint.is_clients_only:
        return "unprobed"
    if is_reached:
        return "reached"
    if not (others or seen.standbys):
        return "unprobed"

    # One node that is still hopeful is enough, because the fault may be the other prober's.
    silence = min((result.silence for result in others.values()), default=Silence.NONE)
    if silence >= Silence.LONG:
        return "lost"
    return "missed" if silence is Silence.BRIEF and is_listening else "trying"
