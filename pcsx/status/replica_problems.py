"""The problems of replicated services, by what their instances report (`ReplicaState`)."""

from collections.abc import Iterable, Iterator, Mapping

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import StatusPrimitive
from pcsx.text.listing import listed

type _Instances = Mapping[str, StatusPrimitive]
"""The instances of one service, by node."""


def replica_problems(primitives: Iterable[StatusPrimitive]) -> Iterator[Problem]:
    """Report the instances that do not serve or are behind, and data that has only one copy."""
    instances: dict[str, dict[str, StatusPrimitive]] = {}
    for primitive in primitives:
        if primitive["nodes"]:
            id = primitive["id"].partition(":")[0]
            instances.setdefault(id, {})[primitive["nodes"][0]] = primitive

    for id, by_node in instances.items():
        if any("replica" in instance for instance in by_node.values()):
            yield from _serving_problems(id, by_node)
            yield from _data_problems(id, by_node)


def _report(kind: kinds.ProblemKind, id: str, text: str, nodes: list[str]) -> Problem:
    return new_problem(kind, f"{id} {text}.", nodes=nodes, resources=[id])


def _nodes_where(instances: _Instances, key: str, value: bool) -> list[str]:
    """Return the nodes whose instance reports *value* for the field *key* of its state."""
    return [node for node, rsc in instances.items() if rsc.get("replica", {}).get(key) is value]


def _unreported(instances: _Instances, nodes: list[str]) -> list[str]:
    """Drop the nodes whose own message has a severity. It is listed, with a better reason."""
    return [node for node in nodes if not instances[node].get("health_severity")]


def _serving_problems(id: str, instances: _Instances) -> Iterator[Problem]:
    primaries = [node for node, instance in instances.items() if instance["role"] == "Promoted"]

    # An outdated report cannot cause this: whichever instance joined last counts all the others.
    sizes = [size for rsc in instances.values() if (size := rsc.get("replica", {}).get("members"))]
    if len(sizes) > max(sizes, default=0):
        text = "is split: not all of its servers receive each other's commits"
        yield _report(kinds.REPLICAS_SPLIT, id, text, primaries)

    idle = _nodes_where(instances, "serves", False)
    # A primary that sends its data to a joining instance usually still accepts writes.
    is_changing = any(instance["pending"] for instance in instances.values())
    if primaries and set(primaries) <= set(idle) and not is_changing:
        if all(instances[node].get("health_severity") != "critical" for node in primaries):
            yield _report(
                kinds.NOT_SERVING, id, f"is not serving on {listed(primaries)}", primaries
            )
    elif nodes := _unreported(instances, idle):
        yield _report(kinds.REPLICA_DEGRADED, id, f"is not serving on {listed(nodes)}", nodes)


def _data_problems(id: str, instances: _Instances) -> Iterator[Problem]:
    current = _nodes_where(instances, "is_current", True)
    excluded = _nodes_where(instances, "is_excluded", True)
    stale = [node for node in _nodes_where(instances, "is_current", False) if node not in excluded]

    # A node that has just returned reports nothing until its instance has started.
    if len(current) == 1 and (stale or current == _nodes_where(instances, "is_only_copy", True)):
        text = f"has only one up-to-date copy of its data, on {current[0]}"
        yield _report(kinds.REPLICA_DEGRADED, id, text, stale or current)
        return

    idle = _nodes_where(instances, "serves", False)
    if nodes := [node for node in _unreported(instances, stale) if node not in idle]:
        yield _report(kinds.REPLICA_DEGRADED, id, f"is not up to date on {listed(nodes)}", nodes)
