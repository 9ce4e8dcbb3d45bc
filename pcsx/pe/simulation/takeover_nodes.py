"""Find the nodes that could take over a resource, in order of preference.

This simulates putting its node in standby, then the node that it moves to, and so on. Each step is
one scheduler run.
"""

from collections.abc import Collection
from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.resources.health_checks import FAILS, configured
from pcsx.pe.explain.why import is_start_blocked
from pcsx.pe.health.checks import has_failed_checks_too_often
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events, with_bans

NODES_MAX: Final = 4
"""The maximum number of nodes to find, since each costs a scheduler run."""


class TakeoverFinder:
    """Schedules *cib* at the time *wall*, avoiding each (resource, node) in *unfit*."""

    def __init__(
        self, cib: Cib, wall: datetime, unfit: Collection[tuple[str, str]], *, sanitized: bool
    ) -> None:
        self._cib = with_bans(cib, unfit) if unfit else cib
        self._wall = wall
        self._sanitized = sanitized
        self._plans: dict[tuple[str, ...], WorkingSet] = {}

    def find_nodes(self, id: str, current: str) -> list[str]:
        """Return the nodes that the primitive *id* would move to from *current*, best first."""
        nodes = [current]
        while len(nodes) <= NODES_MAX:
            plan = self._plan_without(tuple(nodes))
            rsc = plan.by_id.get(id)
            if not isinstance(rsc, Primitive) or rsc.assigned is None or rsc.assigned.name in nodes:
                break
            if (
                rsc.next_role <= Role.STOPPED
                or is_start_blocked(rsc)
                or self._fails_checks(plan, rsc)
            ):
                break
            nodes.append(rsc.assigned.name)
        return nodes[1:]

    def _fails_checks(self, plan: WorkingSet, rsc: Primitive) -> bool:
        """Return whether *rsc* got its node only as a last resort, although checks fail there."""
        node = rsc.assigned
        assert node is not None
        checks = (entry.check for entry in configured(self._cib, rsc.top.id))
        network_checks = (
            check for check in checks if check.is_of_network and not check.is_warning_only
        )
        has_failing_network_check = any(
            node.attrs.get(check.attribute) == FAILS for check in network_checks
        )
        members = rsc.top.primitives()
        return has_failing_network_check or any(
            has_failed_checks_too_often(plan, member, node) for member in members
        )

    def _plan_without(self, nodes: tuple[str, ...]) -> WorkingSet:
        if nodes not in self._plans:
            events = InjectedEvents(attributes=tuple(f"standby=on@{node}" for node in nodes))
            cib = inject_events(self._cib, events, self._wall, start_is_fatal=True).cib
            self._plans[nodes] = working_set(cib, self._wall, sanitized=self._sanitized)
            decide(self._plans[nodes])
        return self._plans[nodes]
