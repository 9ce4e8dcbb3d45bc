"""Guard an operation that is more than one edit, or that stops a node, as a whole."""

from collections.abc import Collection, Iterable
from dataclasses import replace
from functools import reduce

from pcsx.cib.document import Cib
from pcsx.errors import PcsxError
from pcsx.shell.core.run import Run
lazy from pcsx.change.impact.findings import FindingRules
lazy from pcsx.change.impact.guard import check_operation
lazy from pcsx.change.impact.planner import PlannedOperation
lazy from pcsx.change.impact.rehearsal import Place
lazy from pcsx.cib.changes.patch import merge
lazy from pcsx.cib.edit.nodes import without_core_node
lazy from pcsx.review import Review
lazy from pcsx.shell.core.review_facts import pending_change


def guard_operation(
    run: Run,
    operation: PlannedOperation,
    *,
    target: str = "",
    evacuates: bool = False,
    restarts: Iterable[Place] = (),
) -> None:
    """Print the warnings about *operation*, or raise `Refused`. See also `FindingRules`."""
    if not run.is_live:  # a dry run on a file lists the actions instead
        return
    base = run.cib()
    rules = FindingRules(target, evacuates, frozenset(restarts))

    def guard(present: Cib, planned: PlannedOperation) -> None:
        review = Review(pending_change(run, present, planned.new))
        review.add_impact(check_operation(review.change, planned, rules))
        run.judge(finding for finding in review.findings if finding not in run.findings)
        run.record_guard(is_unchecked=bool(review.unchecked))

    def guard_again(present: Cib) -> None:
        if present.version.epoch != base.version.epoch:
            temporary = operation.temporary and merge(base, operation.temporary, present)
            new = merge(base, operation.new, present)
            guard(present, replace(operation, new=new, temporary=temporary))

    guard(base, operation)
    if not (operation.stopping or operation.fenced):  # a node leaves without a commit
        run.guard_next_commit(guard_again)


def guard_departure(
    run: Run,
    nodes: Collection[str],
    *,
    is_fenced: bool = False,
    is_removed: bool = False,
) -> None:
    """Guard the stop, the fencing or the removal of *nodes*."""
    try:
        cib = run.cib()
    except PcsxError as error:  # a node must be able to stop, however broken the cluster is
        run.warn(f"the effect on the services is unknown ({error})", code="not-checked")
        return
    if is_fenced:
        guard_operation(run, PlannedOperation(cib, fenced=tuple(nodes)))
    elif is_removed:
        # With fewer nodes, clones have fewer instances, which can change where services run.
        new = reduce(without_core_node, nodes, cib)
        guard_operation(run, PlannedOperation(new, temporary=cib, stopping=tuple(nodes)))
    else:
        guard_operation(run, PlannedOperation(cib, stopping=tuple(nodes)))
