"""Read order constraints from the CIB and store them as orders between actions (`stored.py`)."""

from dataclasses import replace
from itertools import pairwise
from typing import Final

from pcsx.cib.evaluate import truth_of
from pcsx.cib.objects.constraints import OrderConstraint, ResourceRef, ResourceSet
from pcsx.common.lean import dataclass
from pcsx.pe.actions.base import node_pseudo_action
from pcsx.pe.constraints.names import members, resolve_name
from pcsx.pe.constraints.stored import order, order_after_action, order_before_action
from pcsx.pe.flags import (
    ASYMMETRIC,
    COUNTED,
    FIRST_BLOCKS_THEN,
    FIRST_FORCES_THEN_IN,
    FIRST_IMPLIES_THEN,
    MIN_RUNNABLE,
    ORDERED,
    SERIALIZED,
    THEN_IMPLIES_FIRST,
)
from pcsx.pe.model import Action, Clone, Resource, WorkingSet
from pcsx.values import parse_bool, score_of

_MANDATORY: Final = "Mandatory"
_OPTIONAL: Final = "Optional"
_SERIALIZE: Final = "Serialize"
_INVERSE: Final = {
    "start": "stop",
    "stop": "start",
    "promote": "demote",
    "demote": "promote",
    "running": "stopped",
    "stopped": "running",
    "promoted": "demoted",
    "demoted": "promoted",
}
_STARTING_TASKS: Final = frozenset(("start", "promote", "running", "promoted", "migrate_from"))


@dataclass(frozen=True, slots=True)
class _OrderOptions:
    """The options of an order constraint or of one of its resource sets."""

    id: str
    kind: str
    symmetric: bool

    def forward(self, action: str) -> int:
        """Return the flags of the order whose first action is *action*."""
        if self.kind == _OPTIONAL:
            return ORDERED
        if self.kind == _SERIALIZE:
            return SERIALIZED
        if not self.symmetric:
            return ORDERED | ASYMMETRIC
        return (
            ORDERED | FIRST_IMPLIES_THEN | (FIRST_BLOCKS_THEN if action in _STARTING_TASKS else 0)
        )

    @property
    def backward(self) -> int:
        """Return the flags of the inverse order."""
        return ORDERED if self.kind == _OPTIONAL else ORDERED | THEN_IMPLIES_FIRST


def read(work: WorkingSet, constraint: OrderConstraint) -> None:
    """Store the orders that *constraint* defines. Add a notice for each error in it."""
    if not constraint.id:
        work.notices.append("Ignoring an order constraint without an id")
        return
    expanded = _expand_tags(work, constraint)
    if expanded is None:
        return
    if expanded.sets:
        _read_sets(work, expanded)
    else:
        _read_simple(work, expanded)


def _order_options(
    work: WorkingSet, constraint: OrderConstraint, resource_set: ResourceSet | None = None
) -> _OrderOptions:
    """Return the options of *constraint*, or of one of its sets."""
    kind = constraint.kind
    score = constraint.score
    symmetrical = constraint.symmetrical
    if resource_set is not None:
        if resource_set.kind is not None or resource_set.score is not None:
            kind = resource_set.kind
            score = resource_set.score
        if resource_set.symmetrical is not None:
            symmetrical = resource_set.symmetrical

    name = _MANDATORY
    if kind in (_MANDATORY, _OPTIONAL, _SERIALIZE):
        name = kind
    elif kind is not None:
        work.notices.append(f"{constraint.id}: {kind} is not a valid order kind; using Mandatory")
    elif score is not None and (score_of(score) or 0) == 0:
        name = _OPTIONAL

    parsed = parse_bool(symmetrical) if symmetrical is not None else None
    symmetric = name != _SERIALIZE and parsed is not False
    return _OrderOptions(constraint.id or "", name, symmetric)


def _read_simple(work: WorkingSet, constraint: OrderConstraint) -> None:
    if not constraint.first or not constraint.then:
        work.notices.append(f"Ignoring {constraint.id}: both 'first' and 'then' are required")
        return

    first = resolve_name(work, constraint.first)
    then = resolve_name(work, constraint.then)
    for rsc, name in ((first, constraint.first), (then, constraint.then)):
        if rsc is None:
            work.notices.append(f"Ignoring {constraint.id}: resource {name} does not exist")
    if first is None or then is None:
        return

    options = _order_options(work, constraint)
    first_action = (constraint.first_action or "start").lower()
    then_action = (constraint.then_action or first_action).lower()
    needed = _needed_instances(first, constraint)
    if needed:
        assert isinstance(first, Clone)
        _order_after_min_instances(work, options, first, first_action, then, then_action, needed)
    else:
        order(
            work,
            first,
            first_action,
            then,
            then_action,
            options.forward(first_action),
            origin=options.id,
        )

    _order_inverse(work, options, first, first_action, then, then_action)


def _order_inverse(
    work: WorkingSet,
    options: _OrderOptions,
    first: Resource,
    first_action: str,
    then: Resource,
    then_action: str,
) -> None:
    """Store the inverse order: *then* is undone before *first*."""
    if not options.symmetric:
        return
    undo_then = _INVERSE.get(then_action)
    undo_first = _INVERSE.get(first_action)
    if undo_then is None or undo_first is None:
        work.notices.append(
            f"{options.id}: the order '{first_action} then {then_action}' cannot be applied in "
            "reverse"
        )
        return
    order(work, then, undo_then, first, undo_first, options.backward, origin=options.id)


def _needed_instances(first: Resource, constraint: OrderConstraint) -> int:
    """Return how many instances of *first* are enough, or 0 if all that start are required."""
    if not isinstance(first, Clone):
        return 0
    if "clone-min" in first.meta:
        return first.clone_min
    if constraint.require_all is not None and parse_bool(constraint.require_all) is False:
        return 1
    return 0


def _order_after_min_instances(
    work: WorkingSet,
    options: _OrderOptions,
    first: Clone,
    first_action: str,
    then: Resource,
    then_action: str,
    needed: int,
) -> None:
    threshold = _threshold_action(work, f"clone-one-or-more:{options.id}", needed)
    for instance in first.children:
        order_before_action(
            work,
            instance,
            first_action,
            threshold,
            MIN_RUNNABLE | FIRST_FORCES_THEN_IN,
            origin=options.id,
        )
    kind = options.forward(first_action) | FIRST_BLOCKS_THEN
    order_after_action(work, threshold, then, then_action, kind, origin=options.id)


def _threshold_action(work: WorkingSet, name: str, needed: int) -> Action:
    """Return a pseudo action that can run after at least *needed* of its inputs."""
    threshold = node_pseudo_action(work, name, required=False)
    threshold.flags |= COUNTED
    threshold.needs = needed
    return threshold


# --- Sets -----------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _OrderSet:
    """A resource set with its resources."""

    id: str
    action: str
    members: tuple[Resource, ...]
    sequential: bool | None
    require_all: bool

    def ends(self, *, last: bool) -> tuple[Resource, ...]:
        """Return the members that represent the set in an order with another set."""
        if not self.sequential or not self.members:
            return self.members
        return (self.members[-1] if last else self.members[0],)


def _read_sets(work: WorkingSet, constraint: OrderConstraint) -> None:
    previous: _OrderSet | None = None
    for configured in constraint.sets:
        resource_set = configured
        if configured.id_ref is not None:
            referred = work.cib.find(ResourceSet, configured.id_ref)
            if referred is None:
                work.notices.append(
                    f"{constraint.id}: resource set {configured.id_ref} does not exist"
                )
                return
            resource_set = referred

        current = _find_set(work, constraint, resource_set)
        if current is None:
            return

        _order_within(work, _order_options(work, constraint, resource_set), current)
        if previous is not None:
            options = _order_options(work, constraint)
            _order_between(work, options, previous, current, options.forward(previous.action))
            if options.symmetric:
                _order_sets_inverse(work, options, previous, current)

        previous = current


def _find_set(
    work: WorkingSet, constraint: OrderConstraint, resource_set: ResourceSet
) -> _OrderSet | None:
    resources = []
    for ref in resource_set.resources:
        rsc = resolve_name(work, ref.id or "")
        if rsc is None:
            work.notices.append(f"{constraint.id}: resource {ref.id} does not exist")
            return None
        resources.append(rsc)
    return _OrderSet(
        resource_set.id or "",
        (resource_set.action or "start").lower(),
        tuple(resources),
        parse_bool(resource_set.sequential) if resource_set.sequential is not None else None,
        truth_of(resource_set.require_all, default=True),
    )


def _order_within(work: WorkingSet, options: _OrderOptions, resource_set: _OrderSet) -> None:
    resources = resource_set.members
    action = resource_set.action
    kind = options.forward(action)
    if options.kind == _SERIALIZE:
        for position, first in enumerate(resources):
            for then in resources[position + 1 :]:
                order(work, first, action, then, action, kind, origin=options.id)
        return
    if resource_set.sequential is False:
        return
    neighbours = list(pairwise(resources))
    for first, then in neighbours:
        order(work, first, action, then, action, kind, origin=options.id)
    for first, then in neighbours:
        _order_inverse(work, options, first, first_action=action, then=then, then_action=action)


def _order_between(
    work: WorkingSet, options: _OrderOptions, first: _OrderSet, then: _OrderSet, kind: int
) -> None:
    """Order one set before the next. The last or first member represents a sequential set."""
    if not first.require_all and first.action not in ("stop", "demote"):
        threshold = _threshold_action(work, f"one-or-more:{first.id}", 1)
        for rsc in first.members:
            order_before_action(
                work,
                rsc,
                first.action,
                threshold,
                MIN_RUNNABLE | FIRST_FORCES_THEN_IN,
                origin=options.id,
            )
        for rsc in then.members:
            order_after_action(
                work, threshold, rsc, then.action, kind | FIRST_BLOCKS_THEN, origin=options.id
            )
        return
    for first_rsc in first.ends(last=True):
        for then_rsc in then.ends(last=False):
            order(work, first_rsc, first.action, then_rsc, then.action, kind, origin=options.id)


def _order_sets_inverse(
    work: WorkingSet, options: _OrderOptions, first: _OrderSet, then: _OrderSet
) -> None:
    undo_first = _INVERSE.get(first.action)
    undo_then = _INVERSE.get(then.action)
    if undo_first is None or undo_then is None:
        work.notices.append(
            f"{options.id}: the order '{first.action} then {then.action}' cannot be applied in "
            "reverse"
        )
        return

    before = replace(then, action=undo_then)
    if not before.require_all and undo_then not in ("stop", "demote"):
        _order_between(work, options, before, replace(first, action=undo_first), options.backward)
        return

    for then_rsc in before.ends(last=False):
        for first_rsc in first.ends(last=True):
            order(
                work,
                then_rsc,
                undo_then,
                first_rsc,
                undo_first,
                options.backward,
                origin=options.id,
            )


# --- Tags and templates ---------------------------------------------------------------------------


def _references(work: WorkingSet, name: str) -> list[str] | None:
    """Return the ids in the tag or template *name*; None if it is neither, or is a resource."""
    return None if resolve_name(work, name) is not None else members(work, name)


def _expand_tags(work: WorkingSet, constraint: OrderConstraint) -> OrderConstraint | None:
    """Return *constraint* with each tag or template replaced by its resources."""
    if constraint.sets:
        return replace(constraint, sets=tuple(_expand_set(work, s) for s in constraint.sets))

    if not constraint.first or not constraint.then:
        return constraint
    firsts = _references(work, constraint.first)
    thens = _references(work, constraint.then)
    if firsts is None and thens is None:
        return constraint

    return replace(
        constraint,
        first=None,
        then=None,
        first_action=None,
        then_action=None,
        require_all=None,
        sets=(
            _as_set(constraint.first, firsts, constraint.first_action),
            _as_set(constraint.then, thens, constraint.then_action),
        ),
    )


def _as_set(name: str, references: list[str] | None, action: str | None) -> ResourceSet:
    refs = tuple(ResourceRef(id=ref) for ref in references or [name])
    return ResourceSet(
        id=name,
        action=action,
        sequential=None if references is None else "false",
        resources=refs,
    )


def _expand_set(work: WorkingSet, resource_set: ResourceSet) -> ResourceSet:
    refs: list[ResourceRef] = []
    for ref in resource_set.resources:
        references = _references(work, ref.id or "")
        refs += [ref] if references is None else [ResourceRef(id=name) for name in references]
    return replace(resource_set, resources=tuple(refs))
