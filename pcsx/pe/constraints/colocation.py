"""Colocations: from constraints, from resource sets, and implied by groups and containers."""

from dataclasses import field
from itertools import pairwise, takewhile
from typing import Final

from pcsx.cib.objects.constraints import ColocationConstraint
from pcsx.common.lean import dataclass
from pcsx.pe.assign.colocated import link
from pcsx.pe.constraints.names import resolve_each_name, resolve_name, resolved_sets
from pcsx.pe.constraints.stored import order
from pcsx.pe.flags import ANTI_COLOCATION
from pcsx.pe.model import (
    Bundle,
    Colocation,
    Node,
    Primitive,
    Resource,
    ResourceGroup,
    Role,
    WorkingSet,
)
from pcsx.pe.read.meta import role_of
from pcsx.pe.scores import NEVER
from pcsx.values import INFINITY, parse_bool, score_of

CONNECTION_SCORE: Final = 10_000
"""Score of a bundle's connection for the node of its container.

It is below INFINITY, so that the container may run on a remote node.
"""


@dataclass(slots=True)
class _ColocationSet:
    """One side of a colocation. Each entry is a name and its resource (None if unknown)."""

    entries: list[tuple[str | None, Resource | None]]
    role: Role = Role.UNKNOWN
    sequential: bool = True
    score: int | None = None
    ordering: str = "group"
    as_dependent: list[Resource] = field(init=False)
    as_primary: list[Resource] = field(init=False)
    """The resources that represent the set as dependent and as primary."""

    def __post_init__(self) -> None:
        first = self.entries
        last = self.entries
        if self.sequential:
            first = first[:1]
            last = last[-1:]
        self.as_dependent = [rsc for _, rsc in first if rsc]
        self.as_primary = [rsc for _, rsc in last if rsc]

    def known(self) -> list[tuple[str | None, Resource]]:
        """Return the entries before the first unknown name. The rest of the set is ignored."""
        known = takewhile(lambda entry: entry[1] is not None, self.entries)
        return [(name, rsc) for name, rsc in known if rsc is not None]


def read(work: WorkingSet, constraint: ColocationConstraint) -> None:
    """Create the colocations that *constraint* defines."""
    score = score_of(constraint.score)
    if constraint.sets:
        _read_sets(work, constraint, score)
        return

    dependent = _read_side(work, constraint, constraint.rsc, constraint.rsc_role)
    primary = _read_side(work, constraint, constraint.with_rsc, constraint.with_rsc_role)
    if dependent is None or primary is None or score == 0:
        return

    if not dependent.sequential and not primary.sequential:
        work.notices.append(
            f"Colocation constraint {constraint.id} is ignored, because only one of its two "
            "resources can be a template or tag."
        )
        return

    _colocate_sets(
        work,
        constraint,
        dependents=dependent,
        primaries=primary,
        score=score,
        attribute=constraint.node_attribute,
    )


def _read_side(
    work: WorkingSet,
    constraint: ColocationConstraint,
    name: str | None,
    role_text: str | None,
) -> _ColocationSet | None:
    """Return the resources on one side of *constraint*, or None if there are none."""
    role = _role(work, constraint, role_text)
    if role is None:
        return None
    rsc = resolve_name(work, name)
    if rsc is not None:
        return _ColocationSet([(name, rsc)], role)
    entries = resolve_each_name(work, (name,))
    if not any(rsc for _, rsc in entries):
        work.notices.append(
            f"Colocation constraint {constraint.id} is ignored, because resource {name} does not "
            "exist."
        )
        return None
    return _ColocationSet(entries, role, sequential=False)


def _role(work: WorkingSet, constraint: ColocationConstraint, text: str | None) -> Role | None:
    """Return the role *text*: UNKNOWN means any role, None an invalid one."""
    if not text:
        return Role.UNKNOWN
    role = role_of(text)
    if role is None:
        work.notices.append(
            f"Colocation constraint {constraint.id} is ignored, because the role {text} is invalid."
        )
    return Role.UNKNOWN if role == Role.STARTED else role


def _read_sets(work: WorkingSet, constraint: ColocationConstraint, score: int) -> None:
    previous: _ColocationSet | None = None
    for config in resolved_sets(work, constraint.sets):
        role = _role(work, constraint, config.role)
        if role is None:
            continue

        current = _ColocationSet(
            resolve_each_name(work, [ref.id for ref in config.resources]),
            role,
            sequential=parse_bool(config.sequential or "true") is not False,
            score=None if config.score is None else score_of(config.score),
            ordering=config.ordering or "group",
        )

        _colocate_within_set(work, constraint, current, score)
        if previous is not None and score:
            _colocate_sets(
                work,
                constraint,
                dependents=previous,
                primaries=current,
                score=score,
                attribute=None,
            )

        previous = current


def _colocate_within_set(
    work: WorkingSet,
    constraint: ColocationConstraint,
    resource_set: _ColocationSet,
    default: int,
) -> None:
    """Create the colocations within a set: each resource with the previous one, or all apart.

    With a negative score, each resource avoids the entries before the one with its own id. A clone
    that is listed by the name of its inner resource has another id, so it avoids all entries,
    including itself.
    """
    score = default if resource_set.score is None else resource_set.score
    if not score or not resource_set.sequential:
        return

    entries = resource_set.known()
    if score < 0:
        for _, rsc in entries:
            for name, other in entries:
                if name == rsc.id:
                    break
                _add_explicit(
                    work,
                    constraint,
                    dependent=(rsc, resource_set.role),
                    primary=(other, resource_set.role),
                    score=score,
                    attribute=None,
                )
        return

    resources = [rsc for _, rsc in entries]
    if resource_set.ordering != "group":
        resources.reverse()
    for previous, rsc in pairwise(resources):
        _add_explicit(
            work,
            constraint,
            dependent=(rsc, resource_set.role),
            primary=(previous, resource_set.role),
            score=score,
            attribute=None,
        )


def _colocate_sets(
    work: WorkingSet,
    constraint: ColocationConstraint,
    dependents: _ColocationSet,
    primaries: _ColocationSet,
    score: int,
    attribute: str | None,
) -> None:
    for dependent in dependents.as_dependent:
        for primary in primaries.as_primary:
            _add_explicit(
                work,
                constraint,
                dependent=(dependent, dependents.role),
                primary=(primary, primaries.role),
                score=score,
                attribute=attribute,
            )


def _add_explicit(
    work: WorkingSet,
    constraint: ColocationConstraint,
    dependent: tuple[Resource, Role],
    primary: tuple[Resource, Role],
    score: int,
    attribute: str | None,
) -> None:
    """Create one configured colocation."""
    colocation = Colocation(constraint.id or "", score, dependent[0], primary[0])
    colocation.dependent_role = dependent[1]
    colocation.primary_role = primary[1]
    colocation.attribute = attribute or "#uname"
    influence = parse_bool(constraint.influence) if constraint.influence else None
    colocation.influence = dependent[0].critical if influence is None else influence
    colocation.explicit = True
    _add(work, colocation)


def _add(work: WorkingSet, colocation: Colocation) -> None:
    work.colocations.append(colocation)
    link(colocation)
    if colocation.score <= NEVER:
        dependent = (colocation.dependent, colocation.dependent_role)
        primary = (colocation.primary, colocation.primary_role)
        _order_anti_colocation(work, dependent, primary, colocation.id)
        _order_anti_colocation(work, primary, dependent, colocation.id)


def _order_anti_colocation(
    work: WorkingSet, first: tuple[Resource, Role], then: tuple[Resource, Role], origin: str
) -> None:
    """Order two resources that must not be together: one leaves a node before the other comes."""
    match first[1]:
        case Role.PROMOTED:
            leaving_tasks = ["demote"]
        case Role.UNPROMOTED:
            leaving_tasks = ["stop", "promote"]
        case _:
            leaving_tasks = ["stop"]
    match then[1]:
        case Role.PROMOTED:
            arriving_tasks = ["promote"]
        case Role.UNPROMOTED:
            arriving_tasks = ["start", "demote"]
        case _:
            arriving_tasks = ["start"]
    for leave in leaving_tasks:
        for arrive in arriving_tasks:
            order(work, first[0], leave, then[0], arrive, ANTI_COLOCATION, origin=origin)


# --- Implied colocations --------------------------------------------------------------------------


def add_implicit_colocations(work: WorkingSet, rsc: Resource) -> None:
    """Create the colocations that follow from the kind of *rsc*, and the bans that they need."""
    if isinstance(rsc, Primitive):
        _imply_for_primitive(work, rsc)
        return
    if isinstance(rsc, ResourceGroup):
        _imply_for_group(work, rsc)
        return
    for child in rsc.children:
        add_implicit_colocations(work, child)
    if isinstance(rsc, Bundle):
        for replica in rsc.replicas:
            if replica.ip is not None:
                _add_implicit(work, replica.ip, replica.container, INFINITY)


def _imply_for_group(work: WorkingSet, group: ResourceGroup) -> None:
    previous: Resource | None = None
    for member in group.children:
        add_implicit_colocations(work, member)
        if previous is not None and group.collocated:
            _add_implicit(work, member, previous, INFINITY, influence=member.critical)
        previous = member


def _imply_for_primitive(work: WorkingSet, rsc: Primitive) -> None:
    if not rsc.managed:
        return

    launcher = rsc.launcher
    if rsc.is_connection or rsc.is_fence_device:
        _ban_from_remote(rsc)
    if launcher is None:
        return

    in_bundle = launcher.parent is not None and isinstance(launcher.parent, Bundle)
    if rsc.is_connection:
        if not in_bundle:
            _ban_from_remote(launcher)
        _add_implicit(work, rsc, launcher, CONNECTION_SCORE if in_bundle else INFINITY)
        return

    guest_node = node_within(launcher)
    if guest_node is None:
        _add_implicit(work, rsc, launcher, INFINITY)
        return
    for node in rsc.allowed:
        if node is not guest_node:
            rsc.allowed[node] = NEVER


def node_within(launcher: Primitive) -> Node | None:
    """Return the node behind *launcher* or behind a connection in it; None if there is none."""
    for connection in (launcher, *launcher.launched):
        if connection.is_connection and connection.connects is not None:
            return connection.connects
    return None


def _ban_from_remote(rsc: Resource) -> None:
    for node in rsc.allowed:
        if node.connection is not None:
            rsc.allowed[node] = NEVER


def _add_implicit(
    work: WorkingSet, dependent: Resource, primary: Resource, score: int, *, influence: bool = True
) -> None:
    colocation = Colocation(f"{dependent.id}-with-{primary.id}", score, dependent, primary)
    colocation.influence = influence
    _add(work, colocation)
