"""Ban resources from nodes where health checks keep failing, but only if another node is left.

When a dependency is down, a health check fails on one node after another. Ordinary bans would then
stop a service that still does part of its work, and keep it stopped after the dependency is back.
"""

from pcsx.pe.assign.partners import needs_of
from pcsx.pe.explain.notes import note
from pcsx.pe.health.checks import has_failed_checks_too_often
from pcsx.pe.model import Node, Primitive, Resource, WorkingSet
from pcsx.pe.read.failures import fail_count, has_fail_counts
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, ban


def apply_check_failures(work: WorkingSet) -> None:
    """Ban resources from nodes where their checks failed too often. Call it after other bans."""
    nodes_with_failures = [node for node in work.nodes if has_fail_counts(node)]
    if not nodes_with_failures:
        return

    for top in work.resources:
        for rsc in top.primitives():
            if failed := [
                n for n in nodes_with_failures if has_failed_checks_too_often(work, rsc, n)
            ]:
                _ban_unless_last_node(work, rsc, failed)


def _ban_unless_last_node(work: WorkingSet, rsc: Primitive, failed: list[Node]) -> None:
    partners = [partner for partner, _ in needs_of((rsc, False))]
    has_other_node = any(
        node.available and all(_might_run_on(partner, node) for partner in partners)
        for node in work.nodes
        if node not in failed
    )
    for node in failed:
        count = fail_count(work, rsc, node, launched=True)
        if has_other_node:
            note(work, Why.FAILED_TOO_OFTEN, rsc, node, count, rsc.migration_threshold)
            ban(rsc.anonymous_clone or rsc, node)
        else:
            note(work, Why.CHECK_FAILURES_WAIVED, rsc, node, count)


def _might_run_on(rsc: Resource, node: Node) -> bool:
    """Return false only if *rsc* certainly cannot run on *node*.

    In case of doubt the answer is true, so that doubt never blocks a failover.
    """
    if rsc.children:
        return any(_might_run_on(child, node) for child in rsc.children)
    return rsc.allowed.get(node, NEVER if rsc.parent is None else 0) > NEVER
