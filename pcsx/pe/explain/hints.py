"""Give a one-sentence reason for each resource that should be running but is not, for the status.

This is the first reason that `pcsx why` would give. It takes a scheduler run, so it is computed
only if a resource is stopped, and only for small clusters. Larger ones use the reasons that the DC
has precomputed for failover readiness.
"""

from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.common.problems import StopCode
from pcsx.pe.constraints.dependencies import dependency_relations, transitive_dependencies
from pcsx.pe.explain.why import Explainer, NodeVerdict, StatementCode, is_start_blocked
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.pe.read.working_set import read_constraints, working_set
from pcsx.pe.schedule import decide
from pcsx.text.listing import listed

_SIZE_MAX: Final = 4000
"""The maximum of primitives times nodes. Up to this size, scheduling takes well under a second."""
_NODES_MAX: Final = 3
_MAY_EXCUSE: Final = "configuration/constraints/rsc_ticket | configuration//*[@name='target-role']"

_STOP_CODES: Final[dict[StatementCode, StopCode]] = {
    StatementCode.FAILED: "failed",
    StatementCode.SUSPENDED: "suspended",
}


class StopReason(NamedTuple):
    """Why a resource is stopped."""

    text: str
    code: StopCode
    brief: str = ""
    """The text without times, and with the nodes grouped by reason; empty if it is the same."""


def hints(cib: Cib, wall: datetime, parsed: WorkingSet) -> dict[str, StopReason]:
    """Return the reason for each unexpectedly stopped primitive, by id.

    *parsed* is the working set of *cib* before scheduling.
    """
    primitives = [primitive for top in parsed.resources for primitive in top.primitives()]
    if not (
        is_small(parsed) and parsed.cib.states and any(map(_is_unexpectedly_stopped, primitives))
    ):
        return {}
    work = working_set(cib, wall)
    decide(work)
    return reasons_of_idle(work, len(primitives))


def is_small(work: WorkingSet) -> bool:
    """Return whether the cluster is small enough to run the scheduler for each status request."""
    return sum(1 for top in work.resources for _ in top.primitives()) * len(work.nodes) <= _SIZE_MAX


def reasons_of_idle(work: WorkingSet, limit: int) -> dict[str, StopReason]:
    """Return the reasons for up to *limit* stopped primitives in the scheduled *work*, by id."""
    primitives = (primitive for top in work.resources for primitive in top.primitives())
    stuck = [
        primitive
        for primitive in primitives
        if _is_unexpectedly_stopped(primitive) and _cannot_run(primitive)
    ][:limit]
    if not stuck:
        return {}
    explainer = Explainer(work)
    reasons = {primitive.id: first_reason(explainer, primitive) for primitive in stuck}
    return {id: reason for id, reason in reasons.items() if reason.text}


def not_meant_to_run(cib: Cib, wall: datetime) -> set[str]:
    """Return the configured ids of the primitives that are intentionally stopped at this site.

    They depend on a ticket that is not granted here, must run with a resource that is disabled, or
    `stop-all-resources` is set.
    """
    stops_all = cluster_options(cib).stop_all
    if not stops_all and not cib.tree.xpath(_MAY_EXCUSE):
        return set()
    work = working_set(cib, wall)
    read_constraints(work)
    without_ticket = {
        primitive.base_id
        for top in work.resources
        for rsc in top.walk()
        if stops_all
        or any(
            not dependency.ticket.granted or dependency.ticket.standby for dependency in rsc.tickets
        )
        for primitive in rsc.primitives()
    }
    before, beside = dependency_relations(work)
    primitives = [primitive for top in work.resources for primitive in top.primitives()]
    disabled = {rsc.base_id for rsc in primitives if rsc.target_role == Role.STOPPED}

    def is_excused(primitive: Primitive) -> bool:
        needed = {rsc.base_id for rsc in transitive_dependencies(primitive, before)}
        if not without_ticket.isdisjoint({primitive.base_id, *needed}):
            return True
        # An order alone may be optional, and then it does not explain the stop.
        partners = transitive_dependencies(primitive, beside) if needed & disabled else ()
        return any(rsc.base_id in needed & disabled for rsc in partners)

    return {rsc.base_id for rsc in primitives if (without_ticket or disabled) and is_excused(rsc)}


def _is_unexpectedly_stopped(primitive: Primitive) -> bool:
    """Return whether *primitive* is stopped although it should run."""
    wanted = primitive.managed and not primitive.removed and primitive.target_role != Role.STOPPED
    return wanted and not primitive.active and not primitive.pending_task


def _cannot_run(primitive: Primitive) -> bool:
    clone = primitive.anonymous_clone
    if clone is not None and any(
        instance.assigned or instance.active for instance in clone.primitives()
    ):
        return False  # the clone is running, just not on all nodes
    return (
        primitive.assigned is None
        or primitive.next_role <= Role.STOPPED
        or is_start_blocked(primitive)
    )


def first_reason(
    explainer: Explainer, primitive: Primitive, *, only_online: bool = False
) -> StopReason:
    """Return why *primitive* is stopped. *only_online* leaves out nodes that are offline."""
    explanation = explainer.explain(primitive)
    no_causes = (StatementCode.NOT_PROMOTED, StatementCode.RETRY)
    if causes := [c for c in explanation.statements if c.code not in no_causes]:
        cause = next((c for c in causes if c.code is StatementCode.WAITING), causes[0])
        reason = StopReason(cause.text.removesuffix("."), _STOP_CODES.get(cause.code, "other"))
    else:
        offline = {node.name for node in explainer.work.nodes if only_online and not node.online}
        reason = _join_node_reasons(
            [row for row in explanation.nodes if row.statements and row.node not in offline]
        )
    retries = (c.text for c in explanation.statements if c.code is StatementCode.RETRY)
    if retry := next(retries, "").removesuffix("."):
        brief = reason.brief and f"{reason.brief}. {retry}"
        return reason._replace(text=f"{reason.text}. {retry}", brief=brief)
    return reason


def _join_node_reasons(rows: list[NodeVerdict]) -> StopReason:
    """Return the first reason of each of the first few nodes."""
    failures = {row.statements[0].undated for row in rows}

    # If all nodes have the same failure, it is stated once.
    if len(rows) > 1 and len(failures) == 1 and (failure := failures.pop()):
        nodes = listed([row.node for row in rows]) if len(rows) <= _NODES_MAX else "every node"
        return StopReason(f"on {nodes}, it {failure}", "failed")

    reasons = {row.node: row.statements[0] for row in rows[:_NODES_MAX]}
    more = ", …" if len(rows) > _NODES_MAX else ""
    text = "; ".join(f"{node}: {reason.text}" for node, reason in reasons.items()) + more

    # The brief form groups the nodes that have the same reason.
    grouped: dict[str, list[str]] = {}
    for node, reason in reasons.items():
        ending = more if node == next(reversed(reasons)) else ""
        grouped.setdefault((reason.undated or reason.text) + ending, []).append(node)
    brief = "; ".join(f"{', '.join(nodes)}: {reason}" for reason, nodes in grouped.items())
    has_failed = any(reason.code is StatementCode.FAILED for reason in reasons.values())
    return StopReason(text, "failed" if has_failed else "other", brief if brief != text else "")
