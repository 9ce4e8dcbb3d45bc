"""Verify that the services still serve their clients after they have been moved or changed.

A service can pass every check on its own node while a firewall hides it, or while it blocks all
writes. Only what worked before is required afterwards, so an existing fault rolls nothing back.
"""

from __future__ import annotations

import time
from collections.abc import Collection
from datetime import UTC, datetime

from pcsx.cib.checks import Check, ConfiguredCheck
from pcsx.readiness.verification import ClientPort, client_ports, misses_replica
from pcsx.shell.nodes.checks import CheckResult, try_on_node
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.session import RETRY_TIMEOUT_S, SHORT_WAIT_S, ProcedureSession, require
from pcsx.status.agent_health import health_problems
from pcsx.status.model import leaves


class ClientAccess:
    """What worked for the clients before a change."""

    def __init__(self, session: ProcedureSession) -> None:
        self._session, self._cib_before = session, session.cib()
        self._critical_before = self._critical_reports()
        self._was_reachable: dict[ClientPort, bool] = {}

    def record_ports(self, services: Collection[str] | None = None) -> None:
        """Probe the ports of *services*, by default of all. Call this before the change."""
        for port, hosts in client_ports(self._session.cib(), datetime.now(UTC)).items():
            is_wanted = services is None or not port.services.isdisjoint(services)
            if is_wanted and port not in self._was_reachable:
                result = probe_from_other_nodes(self._session, port.check, hosts)
                self._was_reachable[port] = bool(result and result.holds)

    def require_unchanged(self, limit_s: float = RETRY_TIMEOUT_S) -> None:
        """Raise `Failed` unless all that worked before works again within *limit_s*."""
        until_s = time.monotonic() + min(limit_s, RETRY_TIMEOUT_S)
        has_reports = any("health" in rsc for rsc in leaves(self._session.status()["resources"]))
        if has_reports and misses_replica(self._cib_before, self._session.cib(), datetime.now(UTC)):
            time.sleep(min(SHORT_WAIT_S, limit_s))  # the agent notices it only at its next monitor
        require(lambda: self._find_critical() or self.find_blocked(), until_s - time.monotonic())

    def find_blocked(self, service: str = "") -> Blocker | None:
        """Return a port of *service*, by default of any, that other nodes can no longer reach."""
        # Start from the current ports, because the change may have removed some on purpose.
        for port, hosts in client_ports(self._session.cib(), datetime.now(UTC)).items():
            if self._was_reachable.get(port) and service in ("", *port.services):
                result = probe_from_other_nodes(self._session, port.check, hosts)
                if result and result.holds is False:
                    text = f"{port.check.label} on {hosts[0]} is unreachable from {result.node}"
                    return Blocker(f"{text} ({result.answer})")
        return None

    def _find_critical(self) -> Blocker | None:
        reports = self._critical_reports()
        return next((reports[id] for id in reports if id not in self._critical_before), None)

    def _critical_reports(self) -> dict[str, Blocker]:
        problems = health_problems(leaves(self._session.status()["resources"]))
        critical = (problem for problem in problems if problem["severity"] == "critical")
        return {p["resources"][0]: Blocker(p["text"], p["next"]) for p in critical}


def probe_from_other_nodes(
    session: ProcedureSession, check: Check, hosts: Collection[str]
) -> CheckResult | None:
    """Return the best result of *check* on other nodes than *hosts*, or None if there are none."""
    nodes, best = (node for node in session.status()["nodes"] if node["name"] not in hosts), None
    # Three are enough, because each may have to wait for a timeout.
    for node in [node for node in nodes if node["online"] and node["type"] == "member"][:3]:
        result = try_on_node(session.run, ConfiguredCheck("", "", check), node["name"])
        if result.holds:
            return result
        best = best if best and result.holds is None else result
    return best
