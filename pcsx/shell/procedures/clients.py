"""Probe virtual IPs from other nodes, because a firewall can hide a service that is healthy."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime

from pcsx.cib.resources.health_checks import Check, ConfiguredCheck
from pcsx.readiness.endpoints import ClientPort, client_ports
from pcsx.shell.nodes.checks import CheckResult, try_on_node
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.session import ProcedureSession


class ClientAccess:
    """The ports that answered before a change. Only these are required afterwards."""

    def __init__(self, session: ProcedureSession) -> None:
        self._session = session
        self._was_reachable: dict[ClientPort, bool] = {}

    def record_ports(self, services: Collection[str]) -> None:
        """Probe the ports of *services*. Call this before the change."""
        for port, hosts in client_ports(self._session.cib(), datetime.now(UTC)).items():
            if not port.services.isdisjoint(services) and port not in self._was_reachable:
                result = self._probe(port, hosts)
                self._was_reachable[port] = bool(result and result.holds)

    def find_blocked(self, services: Collection[str]) -> Blocker | None:
        """Return a port of *services* that other nodes can no longer reach."""
        # Start from the current ports, because the change may have removed some on purpose.
        for port, hosts in client_ports(self._session.cib(), datetime.now(UTC)).items():
            if self._was_reachable.get(port) and not port.services.isdisjoint(services):
                result = self._probe(port, hosts)
                if result and result.holds is False:
                    text = f"{port.check.label} on {hosts[0]} is unreachable from {result.node}"
                    return Blocker(f"{text} ({result.answer})")
        return None

    def _probe(self, port: ClientPort, hosts: Collection[str]) -> CheckResult | None:
        result = probe_from_other_nodes(self._session, port.check, hosts)
        if result is None or result.holds is None:
            what = f"whether clients can reach {', '.join(sorted(port.services))}"
            self._session.warn_unchecked(
                what, result.answer if result else "no other node is online"
            )
        return result


def probe_from_other_nodes(
    session: ProcedureSession, check: Check, hosts: Collection[str]
) -> CheckResult | None:
    """Return the best result of *check* on other nodes than *hosts*, or None if there are none."""
    nodes = (node for node in session.status()["nodes"] if node["name"] not in hosts)
    best = None
    # Three are enough, because each may have to wait for a timeout.
    for node in [node for node in nodes if node["online"] and node["type"] == "member"][:3]:
        result = try_on_node(session.run, ConfiguredCheck("", "", check), node["name"])
        if result.holds:
            return result
        best = best if best and result.holds is None else result
    return best
