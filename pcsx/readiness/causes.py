"""Find the root cause of a service staying down in a scheduled plan.

The cause may be another resource, such as a dependency that has failed or is banned.
"""

from typing import Final, NamedTuple

from pcsx.pe.explain.hints import first_reason
from pcsx.pe.explain.why import Explainer, StatementCode, is_start_blocked
from pcsx.pe.model import Node, Primitive
from pcsx.pe.reasons import Why
from pcsx.text.listing import listed

FAILURES: Final = (Why.FAILED_TOO_OFTEN, Why.FAILED_HERE, Why.FAILED_STOP, Why.NOT_INSTALLED)
"""The scheduler's reasons for keeping a resource off a node on which it has failed."""


class Cause(NamedTuple):
    """The *resource* at fault, the reason *why*, and the command to run *next*."""

    resource: str
    why: str
    next: str
    lacks_memory: bool = False


def find_cause(explainer: Explainer, stopped: Primitive) -> Cause:
    """Return why the plan that *explainer* describes does not start the primitive *stopped*."""
    chain = _dependency_chain(explainer, stopped)
    suspects = [
        *dict.fromkeys(member for dependency in chain for member in dependency.top.primitives())
    ]
    nodes = [node for node in explainer.work.nodes if node.available and not node.is_bundle]

    cause = (
        _blame_local_data(explainer, suspects, nodes)
        or _blame_exclusions(explainer, suspects, nodes)
        or _blame_memory(explainer, suspects)
    )
    if cause:
        return cause

    root = chain[-1]
    return Cause(root.base_id, _scheduler_reason(explainer, root), f"pcsx why {root.base_id}")


def _blame_local_data(
    explainer: Explainer, suspects: list[Primitive], nodes: list[Node]
) -> Cause | None:
    """Return the cause if the data of a suspect is on none of the available *nodes*."""
    for suspect in suspects:
        reasons = explainer.applicable_reasons(suspect)
        holders = [reason.facts[0] for reason in reasons if reason.why is Why.DATA_ELSEWHERE]
        if holders and all(node.name != holders[0] for node in nodes):
            id = suspect.base_id
            return Cause(id, f"{id} needs its local data on {holders[0]}", f"pcsx why {id}")
    return None


def _blame_exclusions(
    explainer: Explainer, suspects: list[Primitive], nodes: list[Node]
) -> Cause | None:
    """Return the cause if failures or bans keep the suspects off the available *nodes*."""
    nodes_by_exclusion: dict[tuple[str, str], list[str]] = {}
    for node in nodes:
        exclusions = (_find_exclusion(explainer, suspect, node) for suspect in suspects)
        if exclusion := next(filter(None, exclusions), None):
            nodes_by_exclusion.setdefault(exclusion, []).append(node.name)

    texts = [
        f"location constraint {location} bans {id} from {listed(names)}"
        if location
        else f"{id} has failed on {listed(names)}"
        for (id, location), names in nodes_by_exclusion.items()
    ]

    # A failure is reported even if there are other causes, since it must be cleaned up first.
    for id, location in nodes_by_exclusion:
        if not location:
            return Cause(id, listed(texts), f"pcsx resource cleanup {id}")

    # Bans are reported only if they cover every available node.
    if not nodes or sum(map(len, nodes_by_exclusion.values())) < len(nodes):
        return None
    id, location = next(iter(nodes_by_exclusion))
    verb = "resource clear" if location.startswith(f"cli-ban-{id}-on-") else "why"
    return Cause(id, listed(texts), f"pcsx {verb} {id}")


def _blame_memory(explainer: Explainer, suspects: list[Primitive]) -> Cause | None:
    for suspect in suspects:
        if suspect.assigned is None and any(
            reason.why is Why.NO_MEMORY for reason in explainer.applicable_reasons(suspect)
        ):
            # The reason does not name the guest, so that all guests are listed in one warning.
            why = "the other hosts do not have enough memory available"
            return Cause(suspect.base_id, why, "pcsx node utilization", lacks_memory=True)
    return None


def _dependency_chain(explainer: Explainer, stopped: Primitive) -> list[Primitive]:
    """Return *stopped*, followed by the chain of stopped resources that it depends on."""
    chain = [stopped]
    while True:
        needed = (
            primitive
            for id in explainer.explain(chain[-1]).rests_on
            for primitive in explainer.find_primitives(id)
            if primitive not in chain
            and (primitive.assigned is None or is_start_blocked(primitive))
        )
        if (dependency := next(needed, None)) is None:
            return chain
        chain.append(dependency)


def _find_exclusion(
    explainer: Explainer, primitive: Primitive, node: Node
) -> tuple[str, str] | None:
    """Return what excludes *primitive* from *node*, as (resource id, location constraint id).

    The constraint id is empty if the cause is a failure on that node.
    """
    for reason in explainer.applicable_reasons(primitive):
        if reason.node != node.name:
            continue
        if reason.why in FAILURES:
            return primitive.base_id, ""
        # The facts of a location reason are the constraint's id and its score.
        if reason.why in (Why.LOCATION, Why.LOCATION_RULE) and reason.facts[1] == "-INFINITY":
            return reason.resource.partition(":")[0], str(reason.facts[0])
    return None


def _scheduler_reason(explainer: Explainer, primitive: Primitive) -> str:
    if primitive.assigned is None:
        # An unassigned resource is also described as waiting for the healthy resources that start
        # before it. That is not the cause, so report the reason for each node instead.
        explanation = explainer.explain(primitive)
        waits = (StatementCode.CANNOT_START, StatementCode.WAITING)
        if all(statement.code in waits for statement in explanation.statements):
            online = {node.name for node in explainer.work.nodes if node.online}
            by_reason: dict[str, list[str]] = {}
            for per_node in explanation.nodes:
                if per_node.texts and per_node.node in online:
                    by_reason.setdefault(per_node.texts[0], []).append(per_node.node)
            texts = [f"on {listed(names)}, {text}" for text, names in by_reason.items()]
            return f"no node can run {primitive.base_id} ({'; '.join(texts[:3]) or 'none is left'})"
    return first_reason(explainer, primitive, only_online=True).text or "no other node can run it"
