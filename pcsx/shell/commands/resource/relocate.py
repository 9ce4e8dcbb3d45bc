"""`resource relocate`: move resources to the nodes where they would run without stickiness.

A simulation without stickiness shows what would move. Temporary constraints then move these
resources.
"""

from datetime import UTC, datetime

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import moves, read
from pcsx.errors import Failed
from pcsx.shell.change.after_wait import nodes_running
from pcsx.shell.change.temporary import temporary_change
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.change.impact.planner import PlannedOperation
lazy from pcsx.shell.change.outage_guard import guard_operation
lazy from pcsx.shell.output.running import nodes_of
lazy from pcsx.shell.preview.placement import settled
lazy from pcsx.shell.procedures.rollback import verified

PREFIX = "pcs-relocate-"


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    relocate = CommandGroup(
        "relocate",
        "Move resources to the nodes where they would run without stickiness.",
        intent=Intent.MOVES,
    )
    relocate.verb("show", intent=Intent.READS)(show)
    relocate.verb("dry-run", usage="[ID]...", intent=Intent.READS)(dry_run)
    relocate.verb("run", usage="[ID]...")(relocate_now)
    relocate.verb("clear", intent=Intent.DELETES)(clear)
    level.add_command(relocate)


def planned_moves(cib: Cib, ids: list[str]) -> dict[str, tuple[str, str]]:
    """Return the source and target node of each resource that would move without stickiness."""
    for id in ids:
        read.require_resource(cib, id)
    top_level = [
        str(element.get("id"))
        for element in cib.tree.iterfind("configuration/resources/*")
        if element.tag in ("primitive", "group")
    ]
    after = settled(moves.without_stickiness(cib), datetime.now(UTC))
    relocations = {}
    for id in top_level:
        current = nodes_of(cib, id)
        preferred = nodes_of(after, id)
        if (not ids or id in ids) and len(current) == len(preferred) == 1 and current != preferred:
            relocations[id] = (current[0], preferred[0])
    return relocations


def _print(run: Run, relocations: dict[str, tuple[str, str]]) -> None:
    run.give([{"resource": id, "from": a, "to": b} for id, (a, b) in relocations.items()])
    for id, (source, target) in relocations.items():
        run.print(f"{id}: {source} -> {target}")
    if not relocations:
        run.print("Nothing would move.")


def show(run: Run, words: list[str]) -> None:
    """Show which resources would move if they had no stickiness, and to which nodes.

    \b
    Example:
        pcsx resource relocate show
    """
    _print(run, planned_moves(run.cib(), []))


def dry_run(run: Run, words: list[str]) -> None:
    """Show which resources `relocate run` would move, without moving them.

    \b
    Example:
        pcsx resource relocate dry-run web
    """
    _print(run, planned_moves(run.cib(), words))


def relocate_now(run: Run, words: list[str]) -> None:
    """Move some or all resources to the nodes where they would run without stickiness.

    \b
    Example:
        pcsx resource relocate run
    """
    relocations = planned_moves(run.cib(), words)
    _print(run, relocations)

    def add_constraints(base: Cib) -> Cib:
        for id, (_, target) in relocations.items():
            base = moves.relocate(base, PREFIX, id, target)
        return base

    if relocations and run.is_live:
        guard_operation(run, PlannedOperation(add_constraints(run.cib())))
    if run.flag("dry-run") or not relocations:
        run.mark_changed_if(bool(relocations))
        return
    run.live_only("it waits for the resources to move; use relocate dry-run instead")
    with verified(run), temporary_change(run, add_constraints, run.wait_s or WAIT_S):
        run.settle()
    run.settle()
    unmoved = [id for id, (_, target) in relocations.items() if nodes_running(run, id) != [target]]
    if unmoved:
        raise Failed(
            f"these resources did not move: {', '.join(unmoved)}", f"pcsx why {unmoved[0]}"
        )


def clear(run: Run, words: list[str]) -> None:
    """Remove the constraints left behind by an interrupted `relocate run`.

    \b
    Example:
        pcsx resource relocate clear
    """
    removed: list[str] = []

    def change(base: Cib) -> Cib:
        cleared, ids = moves.clear_relocated(base, PREFIX)
        removed[:] = ids
        return cleared

    run.change(change)
    for id in removed:
        run.note(f"Removing constraint: {id}", code="removed", subject=id)
