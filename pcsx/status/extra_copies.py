"""Detect *extra copies*: services running or promoted where the cluster did not put them.

`search_probes` lists the probes that look for them, which `daemon/status/copy_search.py` sends.
`extra_copy_problems` describes the results for the status.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import ExtraCopy, Status, StatusPrimitive, leaves
from pcsx.pe.assign.initial_scores import prepare_scores
from pcsx.pe.health.checks import is_checker
from pcsx.pe.model import Role
from pcsx.pe.probing.reprobe_scopes import SEARCH
from pcsx.pe.probing.reprobes import ProbeTarget, probe_actions, probe_targets
from pcsx.pe.read.working_set import read_constraints, working_set
from pcsx.pe.recursion import deep_recursion
from pcsx.pe.transition import GraphAction

SKIPPED: Final = "copies"
"""The word in `pcsx-skip-checks` that exempts a resource from the search."""


def search_probes(cib: Cib, wall: datetime) -> list[GraphAction]:
    """Return a probe for each managed service on each node where it is stopped or unpromoted."""
    with deep_recursion():
        work = working_set(cib, wall)
        read_constraints(work)
        prepare_scores(work)
        targets = [target for target in probe_targets(work) if _is_worth_probing(target)]
        return list(probe_actions(work, targets, SEARCH, first_id=1))


def _is_worth_probing(target: ProbeTarget) -> bool:
    rsc, node = target
    skipped = rsc.meta.get("pcsx-skip-checks", "").replace(",", " ").split()
    if node.in_maintenance or is_checker(rsc) or SKIPPED in skipped:
        return False
    return node not in rsc.active or (rsc.top.promotable and rsc.role != Role.PROMOTED)


def extra_copy_problems(status: Status) -> Iterator[Problem]:
    """Yield a problem for each extra copy in *status*."""
    copies = status["cluster"].get("extra_copies", ())
    if not copies:
        return
    instances: dict[str, list[StatusPrimitive]] = {}
    for primitive in leaves(status["resources"]):
        for name in {primitive["id"], primitive["id"].partition(":")[0]}:
            instances.setdefault(name, []).append(primitive)
    in_maintenance = {node["name"] for node in status["nodes"] if node["maintenance"]}
    for copy in copies:
        candidates = instances.get(copy["resource"], [])
        # An unmanaged resource may run anywhere. It is probed again when its maintenance ends.
        if any(rsc["managed"] for rsc in candidates) and copy["node"] not in in_maintenance:
            yield from _problem_of(copy, candidates)


def _problem_of(copy: ExtraCopy, instances: Sequence[StatusPrimitive]) -> Iterator[Problem]:
    name = copy["resource"]
    node = copy["node"]
    role = copy["role"]
    id = name.partition(":")[0]
    kind = kinds.STARTED_BY_HAND
    elsewhere = sorted({other for rsc in instances for other in rsc["nodes"]} - {node})

    if any(rsc["pending"] == "migrate_to" for rsc in instances):
        return  # during a live migration, it appears on the target before that is recorded

    if all(rsc["disabled"] for rsc in instances):
        text = (
            f"{name} is disabled, but is running on {node}. Refresh the resource so that the "
            "cluster stops it."
        )
    elif role == Role.PROMOTED.label:
        primaries = sorted(
            primary for rsc in instances if rsc["role"] == role for primary in rsc["nodes"]
        )
        beside = f" in addition to the primary on {', '.join(primaries)}" if primaries else ""
        text = (
            f"{name} is promoted on {node}{beside}, although the cluster did not promote it. Back "
            f"up any data that was written on {node}, then demote or stop that instance."
        )
        kind = kinds.EXTRA_COPY
    elif name != instances[0]["id"]:  # an anonymous clone is designed to run on several nodes
        text = f"{name} is running on {node}, although the cluster did not start it there."
        kind = kinds.EXTRA_INSTANCE
    elif elsewhere:
        text = (
            f"A second instance of {name} is running on {node}, in addition to the one on "
            f"{', '.join(elsewhere)}. Stop it on {node} and repeat the check, or refresh {id} so "
            "that the cluster recovers it."
        )
        kind = kinds.EXTRA_COPY
    else:
        text = (
            f"{name} is running on {node}, although the cluster did not start it, so it could be "
            "started a second time."
        )
    yield new_problem(kind, text, nodes=[node], resources=[id])
