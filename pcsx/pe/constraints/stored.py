"""Store orders between actions that may not exist yet; `apply.py` links the actions later.

Each order also stores the additional orders that apply if a move becomes a live migration.
"""

from typing import Final

from pcsx.pe.flags import ORDERED, UNLESS_FIRST_MIGRATES
from pcsx.pe.model import Action, Ordering, Resource, WorkingSet

_START: Final = "start"
_STOP: Final = "stop"


def order(
    work: WorkingSet,
    first: Resource,
    first_task: str,
    then: Resource,
    then_task: str,
    kind: int,
    *,
    origin: str = "",
) -> None:
    """Order actions of *first* for *first_task* before actions of *then* for *then_task*."""
    work.orderings.append(Ordering((first, first_task), (then, then_task), kind, origin=origin))
    if first is not then and (first.allow_migrate or then.allow_migrate):
        _order_migrations(work, first, first_task, then, then_task, origin)


def order_before_action(
    work: WorkingSet, first: Resource, first_task: str, then: Action, kind: int, *, origin: str = ""
) -> None:
    """Order actions of *first* for *first_task* before the action *then*."""
    _store(
        work,
        Ordering((first, first_task), (then.rsc, then.task), kind, then_action=then, origin=origin),
    )


def order_after_action(
    work: WorkingSet, first: Action, then: Resource, then_task: str, kind: int, *, origin: str = ""
) -> None:
    """Order the action *first* before actions of *then* for *then_task*."""
    _store(
        work,
        Ordering(
            (first.rsc, first.task), (then, then_task), kind, first_action=first, origin=origin
        ),
    )


def order_actions(work: WorkingSet, first: Action, then: Action, kind: int) -> None:
    """Order one action before another when the stored orders are applied."""
    _store(
        work,
        Ordering(
            (first.rsc, first.task),
            (then.rsc, then.task),
            kind,
            first_action=first,
            then_action=then,
        ),
    )


def _store(work: WorkingSet, ordering: Ordering) -> None:
    """Store an order that has an action on one side, and the orders it implies for migrations."""
    work.orderings.append(ordering)
    first = ordering.first_rsc
    then = ordering.then_rsc
    if first is None or then is None or first is then or not then.allow_migrate:
        return
    _order_migrations(
        work,
        first,
        first_task=ordering.first_task,
        then=then,
        then_task=ordering.then_task,
        origin=ordering.origin,
    )


def is_ancestor(ancestor: Resource, rsc: Resource) -> bool:
    """Return whether *rsc* is in *ancestor*, directly or indirectly."""
    parent = rsc.parent
    while parent is not None:
        if parent is ancestor:
            return True
        parent = parent.parent
    return False


def _order_migrations(
    work: WorkingSet, first: Resource, first_task: str, then: Resource, then_task: str, origin: str
) -> None:
    """Add the orders that apply if starts or stops become live migrations."""
    if is_ancestor(first, then) or is_ancestor(then, first):
        return
    if not then.allow_migrate:
        return

    ending = {
        (_STOP, _STOP): UNLESS_FIRST_MIGRATES if first.allow_migrate else 0,
        ("demote", _STOP): 0,
    }
    added: list[tuple[str, str, int]] = []
    if (first_task, then_task) == (_START, _START):
        if first.allow_migrate:
            added.append(("migrate_from", "migrate_to", ORDERED))
        added.append(
            (_START, "migrate_to", ORDERED | (UNLESS_FIRST_MIGRATES if first.allow_migrate else 0))
        )
    elif (first_task, then_task) == ("promote", _START):
        added.append(("promote", "migrate_to", ORDERED))
    elif (first_task, then_task) in ending:
        kind = ORDERED | ending[first_task, then_task]
        added.append((first_task, "migrate_to", kind))
        if then.partial_target is not None:
            added.append((first_task, "migrate_from", kind))

    for added_first, added_then, kind in added:
        work.orderings.append(
            Ordering((first, added_first), (then, added_then), kind, origin=origin)
        )
