"""Finish the live migration of a protected resource whose transition was cut off halfway.

Only its remaining steps are scheduled. All else that concerns the resource, the resources connected
to it and the shutdown of its two nodes waits for the next transition. Planned together with them, a
move would restart the resource, and a dependency could be restarted underneath it.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from pcsx.pe.actions.base import key_of, new_action
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.transition import Transition
from pcsx.pe.transitions.describe import StepDescriber


class UnfinishedMigration(NamedTuple):
    """A migration that lacks the stop on its source and, unless confirmed, `migrate_from`."""

    rsc: Primitive
    source: Node
    target: Node
    is_confirmed: bool


def find(work: WorkingSet) -> Iterator[UnfinishedMigration]:
    """Yield the migrations that can be finished now. Call it before the actions are created."""
    if not work.quorate:
        return

    for rsc in work.protected:
        if rsc.pending_task or rsc.failed or not rsc.managed or rsc in work.failed_migrations:
            continue
        if rsc.partial_source is not None and rsc.partial_target is not None:
            migration = UnfinishedMigration(rsc, rsc.partial_source, rsc.partial_target, False)
        elif len(rsc.dangling) == len(rsc.active) == 1:
            migration = UnfinishedMigration(rsc, rsc.dangling[0], rsc.active[0], True)
        else:
            continue
        if _accepts_orders(migration.source) and _accepts_orders(migration.target):
            yield migration


def _accepts_orders(node: Node) -> bool:
    return node.online and not (node.unclean or node.pending or node.in_maintenance)


def waiting_resources(
    work: WorkingSet, migrations: Iterable[UnfinishedMigration]
) -> Iterator[tuple[str, str]]:
    """Yield (resource, node) for both ends of *migrations*, so that other actions wait."""
    for rsc, source, target, _ in migrations:
        if rsc.kept_on is None:  # otherwise it has this note already
            note(work, Why.MIGRATION_UNFINISHED, rsc, target)
        yield from ((rsc.id, source.name), (rsc.id, target.name))


def with_remaining_steps(
    work: WorkingSet, transition: Transition, migrations: Iterable[UnfinishedMigration]
) -> Transition:
    """Return *transition* with the steps that finish *migrations*."""
    steps = list(transition.actions)
    describer = StepDescriber(work)
    for rsc, source, target, is_confirmed in migrations:
        inputs: tuple[int, ...] = ()
        if not is_confirmed:
            task = "migrate_from"
            arrival = new_action(work, rsc, key_of(rsc, task), task, target, required=True)
            arrival.meta |= {"migrate_source": source.name, "migrate_target": target.name}
            steps.append(describer.step(arrival, len(steps) + 1, ()))
            inputs = (len(steps),)
        stop = new_action(work, rsc, key_of(rsc, "stop"), "stop", source, required=True)
        steps.append(describer.step(stop, len(steps) + 1, inputs))
    return replace(transition, actions=tuple(steps))
