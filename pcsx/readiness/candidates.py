"""Determine the nodes on which the configuration allows each resource to run.

Standby mode and failures are ignored, because they are temporary. The DC's failover forecast and
each node's readiness checks both use this, so they agree on which node must check which service.
"""

from datetime import datetime

from pcsx.cib.document import Cib
from pcsx.pe.assign.initial_scores import apply_location
from pcsx.pe.constraints.dependencies import dependency_relations, transitive_dependencies
from pcsx.pe.model import Node, Primitive
from pcsx.pe.read.working_set import read_constraints, working_set
from pcsx.pe.simulation.whatif import without_histories


class Candidates:
    """The resources of *cib* with their location constraints applied and their history ignored."""

    def __init__(self, cib: Cib, wall: datetime) -> None:
        self.work = work = working_set(without_histories(cib), wall)
        read_constraints(work)
        for location in reversed(work.locations):
            apply_location(location, location.rsc)
        self._ordered_before, self._colocated_with = dependency_relations(work)
        self.primitives: dict[str, Primitive] = {}
        """The first instance of each primitive, by its configured id."""
        for top in work.resources:
            for primitive in top.primitives():
                self.primitives.setdefault(primitive.base_id, primitive)

    def allowed_nodes(self, primitive: Primitive) -> list[Node]:
        """Return the nodes that allow *primitive* and every resource that it is colocated with."""
        colocated = self.colocated(primitive)
        return [
            node
            for node in self.work.nodes
            if all(partner.allowed.get(node, -1) >= 0 for partner in colocated)
        ]

    def colocated(self, primitive: Primitive) -> list[Primitive]:
        """Return *primitive*, and the resources on whose node it must run."""
        return [primitive, *transitive_dependencies(primitive, self._colocated_with)]

    def prerequisites(self, primitive: Primitive) -> list[Primitive]:
        """Return the resources that start before *primitive*."""
        return transitive_dependencies(primitive, self._ordered_before)
