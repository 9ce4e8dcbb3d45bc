"""Bans for failed health checks, which apply only while the resource has another node.

A check fails on one node after the other when a dependency is down. Ordinary bans would then stop
a service that still does part of its work, and keep it stopped after the dependency is back.
"""

from __future__ import annotations

from pcsx.pe.assign.partners import needs_of
from pcsx.pe.checks import has_failed_checks_too_often
from pcsx.pe.model import Node, Primitive, Resource, WorkingSet
from pcsx.pe.notes import note
from pcsx.pe.read.failures import fail_count, names_failures
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, ban


def apply_check_failures(work: WorkingSet) -> None:
    """Ban resources from the nodes where their checks failed too often. Other bans are known."""
    suspects = [node for node in work.nodes if names_failures(node)]
    for top in work.resources if suspects else ():
        for rsc in top.primitives():
            if failed := [n for n in suspects if has_failed_checks_too_often(work, rsc, n)]:
                _apply(work, rsc, failed)


def _apply(work: WorkingSet, rsc: Primitive, failed: list[Node]) -> None:
    partners = [partner for partner, _ in needs_of((rsc, False))]
    has_other_node = any(
        node.available and all(_is_possible(partner, node) for partner in partners)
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


def _is_possible(rsc: Resource, node: Node) -> bool:
    """Return false only if *rsc* certainly cannot run on *node*: no doubt may stop a failover."""
    if rsc.children:
        return any(_is_possible(child, node) for child in rsc.children)
    return rsc.allowed.get(node, NEVER if rsc.parent is None else 0) > NEVER
