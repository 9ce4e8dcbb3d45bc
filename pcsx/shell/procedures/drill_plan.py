"""Plan a failover drill: which service moves to which node, and with which constraints.

Each move is first simulated with the scheduler, so the plan skips moves that constraints forbid or
that would stop another service. A service's *home* is the node that it is running on before the
drill. *wall* is the wall-clock time at which rules are evaluated.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.edit.procedures import with_drill_scores, without_drill_scores
from pcsx.errors import Failed, unknown
from pcsx.pe.model import Clone, Resource, Role
from pcsx.pe.output.report import is_disabled
from pcsx.pe.read.working_set import working_set
from pcsx.readiness.parts import requires_failover
from pcsx.shell.preview.placement import settled
from pcsx.text.listing import listed

MOVE: Final = "move"
RETURN: Final = "return"
FENCE: Final = "fence"
_SECOND_CHOICE: Final = "900000"
"""The score for the node that a service leaves, so that a failed start sends it back there."""

type Places = Mapping[str, tuple[str, ...]]
"""By service id, the nodes on which all of its members are running, or on which it is promoted."""


class DrillStep(NamedTuple):
    """One step: move *services* to *node*, return them to it, or fence it while they run there.

    The drill moves only the first service; the others follow it because of their constraints.
    """

    action: str
    node: str
    services: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """Return the step as an imperative phrase, such as "move web to n2"."""
        if self.action == FENCE:
            return f"fence {self.node}"
        first, *others = self.services
        companions = f" with {listed(others)}" if others else ""
        return f"{self.action} {first}{companions} to {self.node}"


class DrillPlan(NamedTuple):
    """The *steps* of a drill. After each step, all services return to their *homes*."""

    homes: Mapping[str, str]
    steps: Sequence[DrillStep]
    left_out: Sequence[str]
    """A sentence for each move or service that the drill skips."""


class Scores(NamedTuple):
    """The scores of temporary location constraints for a service in *role*, by node."""

    role: str
    by_node: Mapping[str, str]


def places_of(cib: Cib, wall: datetime) -> Places:
    """Return the current nodes of each service that a drill can move."""
    return {
        service.id: _active_nodes(service)
        for service in _movable_services(working_set(cib, wall).resources)
    }


def _movable_services(resources: Sequence[Resource]) -> Iterator[Resource]:
    """Yield the resources that a drill can move.

    This excludes fence devices, remote node connections and non-promotable clones, as well as
    resources that are disabled, unmanaged or deleted.
    """
    for resource in resources:
        members = [
            member
            for member in resource.primitives()
            if not (member.is_fence_device or member.is_connection)
        ]
        is_plain_clone = isinstance(resource, Clone) and not resource.promotable
        is_enabled = any(member.managed and not is_disabled(member) for member in members)
        if is_enabled and not is_plain_clone and not resource.removed:
            yield resource


def _active_nodes(service: Resource) -> tuple[str, ...]:
    members = [member for member in service.primitives() if not is_disabled(member)]
    if isinstance(service, Clone):
        members = [member for member in members if member.role is Role.PROMOTED]
    if any(member.failed or not member.active for member in members):
        return ()
    return tuple(
        sorted({node.name for member in members for node in member.active if not node.is_bundle})
    )


def plan_drill(
    cib: Cib, wall: datetime, *, named: Collection[str], fenced: Sequence[str], moves: bool = True
) -> DrillPlan:
    """Plan a drill that moves the *named* services (default: all), then fences *fenced*.

    If *moves* is false, the plan consists of the fencing only.
    """
    cib = without_drill_scores(cib)
    work = working_set(cib, wall)
    places = places_of(cib, wall)
    homes = {id: nodes[0] for id, nodes in places.items() if len(nodes) == 1}
    topmost_by_id = {part.base_id: top for top in work.resources for part in top.walk()}

    _require_movable(named, topmost_by_id, homes)

    steps: list[DrillStep] = []
    left_out: list[str] = []
    if moves:
        if named:
            chosen = [topmost_by_id[id].id for id in named]
        else:
            exempt = [id for id in places if not requires_failover(topmost_by_id[id])]
            chosen = [id for id in places if id not in exempt]
            left_out = [f"{id} has pcsx-reserve=false" for id in exempt]

        nodes = [node.name for node in work.nodes if node.online and not node.is_bundle]
        steps, impossible = _plan_moves(cib, wall, chosen, homes, nodes)
        left_out += impossible

    for node in fenced:
        steps.append(DrillStep(FENCE, node, tuple(id for id in homes if homes[id] == node)))
    return DrillPlan(homes, steps, left_out)


def _require_movable(
    named: Collection[str], topmost_by_id: dict[str, Resource], homes: dict[str, str]
) -> None:
    """Raise `Failed` if one of the *named* services does not exist or cannot be moved."""
    for id in named:
        if id not in topmost_by_id:
            raise Failed(*unknown("resource", id, topmost_by_id))
        if topmost_by_id[id].id not in homes:
            raise Failed(
                f"{id} cannot be moved, because it is unmanaged or is not running on exactly one "
                "node",
                f"pcsx why {id}",
            )


def _plan_moves(
    cib: Cib, wall: datetime, chosen: list[str], homes: dict[str, str], nodes: list[str]
) -> tuple[list[DrillStep], list[str]]:
    """Return the steps that take each chosen service to each node, and why some are left out."""
    steps: list[DrillStep] = []
    left_out: list[str] = []
    reasons: dict[tuple[str, str], str] = {}

    # A move takes colocated services along, which then need no move of their own to that node.
    covered = set(homes.items())
    for id in dict.fromkeys(chosen):
        if id not in homes:
            left_out.append(f"{id} is not running on exactly one node")
            continue

        for node in (name for name in nodes if (id, name) not in covered):
            outcome = _simulate_move(cib, wall, id, node)
            if isinstance(outcome, str):
                reasons[id, node] = outcome
                continue

            _, after = outcome
            moved = [service for service, home in homes.items() if after[service] != (home,)]
            steps.append(DrillStep(MOVE, node, tuple(dict.fromkeys([id, *moved]))))
            covered.update((service, target) for service in moved for target in after[service])

    left_out += [text for key, text in reasons.items() if key not in covered]
    return steps, left_out


def scores_for(cib: Cib, wall: datetime, id: str, node: str) -> Scores | str:
    """Return the least restrictive scores that move *id* to *node*, or the reason why none do."""
    outcome = _simulate_move(without_drill_scores(cib), wall, id, node)
    return outcome if isinstance(outcome, str) else outcome[0]


def _simulate_move(cib: Cib, wall: datetime, id: str, node: str) -> tuple[Scores, Places] | str:
    """Return the first scores that move *id* to *node* and their result, or why none work."""
    before = places_of(cib, wall)
    why = f"{id} cannot run on {node}"
    for scores in _candidate_scores(cib, wall, id, node, before.get(id, ())):
        after = places_of(settled(with_drill_scores(cib, id, *scores), wall), wall)
        if after.get(id) == (node,):
            stopped = [service for service, nodes in before.items() if nodes and not after[service]]
            if not stopped:
                return scores, after
            why = f"moving {id} to {node} would stop {listed(stopped)}"
    return why


def _candidate_scores(
    cib: Cib, wall: datetime, id: str, node: str, sources: Sequence[str]
) -> Iterator[Scores]:
    """Yield the scores to try for moving *id* from *sources* to *node*, least restrictive first."""
    work = working_set(cib, wall)
    bans = {other.name: "-INFINITY" for other in work.nodes if other.name != node}
    sources = [source for source in sources if source != node]
    if isinstance(work.by_id.get(id), Clone):
        # Use only bans, because a positive score could promote a replica that its agent has not
        # offered for promotion.
        yield Scores("Promoted", dict.fromkeys(sources, "-INFINITY"))
        yield Scores("Promoted", bans)
    else:
        yield Scores("Started", dict.fromkeys(sources, _SECOND_CHOICE) | {node: "INFINITY"})
        yield Scores("Started", bans | {node: "INFINITY"})


def next_return(
    plan: DrillPlan, after: DrillStep, places: Places, returned: Collection[str]
) -> DrillStep | None:
    """Return the next step that moves services home *after* a step, or None if none is left.

    Services in *returned* have already had their attempt.
    """
    ids = dict.fromkeys([*after.services, *plan.homes])
    away = [id for id in ids if id in places and places[id] != (plan.homes[id],)]
    first = next((id for id in away if id not in returned), None)
    if first is None:
        return None
    return DrillStep(RETURN, plan.homes[first], tuple(dict.fromkeys([first, *away])))
