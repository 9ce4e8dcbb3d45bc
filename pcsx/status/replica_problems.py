"""The problems of replicated services, by what their instances report (`ReplicaState`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import StatusPrimitive
from pcsx.text.listing import listed


def replica_problems(primitives: Iterable[StatusPrimitive]) -> Iterator[Problem]:
    """Report the instances that do not serve or are behind, and data that has only one copy."""
    instances: dict[str, dict[str, StatusPrimitive]] = {}
    for primitive in primitives:
        for node in primitive["nodes"][:1]:
            instances.setdefault(primitive["id"].partition(":")[0], {})[node] = primitive
    for id, by_node in instances.items():
        if any("replica" in instance for instance in by_node.values()):
            yield from _find_problems(id, by_node)


def _find_problems(id: str, instances: Mapping[str, StatusPrimitive]) -> Iterator[Problem]:
    def problem(kind: kinds.ProblemKind, text: str, nodes: list[str]) -> Problem:
        return new_problem(kind, text, nodes=nodes, resources=[id])

    def nodes_where(key: str, value: bool) -> list[str]:
        return [node for node, rsc in instances.items() if rsc.get("replica", {}).get(key) is value]

    # An instance whose own message has a severity is already listed, with a better reason.
    severities = {node: instance.get("health_severity") for node, instance in instances.items()}
    primaries = [node for node, instance in instances.items() if instance["role"] == "Promoted"]
    # An outdated report cannot cause this: whichever instance joined last counts all the others.
    sizes = [size for rsc in instances.values() if (size := rsc.get("replica", {}).get("members"))]
    if len(sizes) > max(sizes, default=0):
        text = f"{id} is split: not all of its servers receive each other's commits."
        yield problem(kinds.REPLICAS_SPLIT, text, primaries)
    idle = nodes_where("serves", False)
    # A primary that sends its data to a joining instance usually still accepts writes.
    is_changing = any(instance["pending"] for instance in instances.values())
    if primaries and {*primaries} <= {*idle} and not is_changing:
        if all(severities[node] != "critical" for node in primaries):
            yield problem(
                kinds.NOT_SERVING, f"{id} is not serving on {listed(primaries)}.", primaries
            )
    elif unlisted := [node for node in idle if not severities[node]]:
        yield problem(
            kinds.REPLICA_DEGRADED, f"{id} is not serving on {listed(unlisted)}.", unlisted
        )
    current = nodes_where("is_current", True)
    excluded = nodes_where("is_excluded", True)
    stale = [node for node in nodes_where("is_current", False) if node not in excluded]
    # A node that has just returned reports nothing until its instance has started.
    if len(current) == 1 and (stale or current == nodes_where("is_only_copy", True)):
        text = f"{id} has only one up-to-date copy of its data, on {current[0]}."
        yield problem(kinds.REPLICA_DEGRADED, text, stale or current)
    elif unlisted := [node for node in stale if not severities[node] and node not in idle]:
        yield problem(
            kinds.REPLICA_DEGRADED, f"{id} is not up to date on {listed(unlisted)}.", unlisted
        )
