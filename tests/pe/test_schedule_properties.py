"""Properties of every scheduler decision, checked on random clusters from fixed seeds."""

import os
import subprocess
import sys
from graphlib import TopologicalSorter

import pytest

from pcsx.cib.document import Cib
from pcsx.pe.model import Primitive
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import schedule
from pcsx.pe.simulation.simulate import carry_out
from pcsx.pe.transition import GraphAction, Transition
from tests.pe.schedule_support import RICH, random_cib
from tests.pe.small import NOON

# Seeds from RICH on generate clusters that use every feature of the configuration.
SEEDS = (*range(130), *range(RICH, RICH + 30))
MORE_SEEDS = (*range(300), *range(RICH, RICH + 60))
"""For properties that apply to only some of the random clusters."""

_UNRECORDED_TASKS = ("cancel", "clear_failcount", "delete", "do_shutdown", "lrm_delete")
"""Actions that the simulation does not record in the CIB, so they can be scheduled again."""

_PRINT_DIGEST_OF_TRANSITIONS = """
from hashlib import sha256
from pcsx.pe.schedule import schedule
from pcsx.pe.transition_json import encode_transition
from tests.pe.small import NOON
from tests.pe.schedule_support import RICH, random_cib
whole = sha256()
for seed in (*range(30), *range(RICH, RICH + 10)):
    whole.update(encode_transition(schedule(random_cib(seed), NOON)).encode())
print(whole.hexdigest())
"""


@pytest.mark.parametrize("seed", SEEDS)
def test_transition_has_no_cycle(seed: int) -> None:
    plan = schedule(random_cib(seed), NOON)

    # The inputs of an action are the ids of the actions that it waits for.
    present = {action.id for action in plan.actions}
    assert all(present.issuperset(action.inputs) for action in plan.actions)

    # This raises CycleError if there is a cycle.
    TopologicalSorter({action.id: action.inputs for action in plan.actions}).prepare()


@pytest.mark.parametrize("seed", SEEDS)
def test_no_resource_or_clone_instance_is_started_twice(seed: int) -> None:
    plan = schedule(random_cib(seed), NOON)
    starts = [
        action.instance or action.resource
        for action in plan.actions
        if action.task == "start" and action.kind == "rsc_op"
    ]
    assert len(starts) == len(set(starts))


def _predecessors(plan: Transition, action: GraphAction) -> list[GraphAction]:
    """Return the actions that *action* waits for, directly or indirectly."""
    by_id = {other.id: other for other in plan.actions}
    earlier: set[int] = set()
    unvisited = [action.id]
    while unvisited:
        inputs = [i for i in by_id[unvisited.pop()].inputs if i not in earlier]
        earlier.update(inputs)
        unvisited += inputs
    return [by_id[id] for id in earlier]


def _starts(plan: Transition) -> list[GraphAction]:
    return [action for action in plan.actions if action.task == "start" and action.kind == "rsc_op"]


def _cloned_primitives(cib: Cib) -> set[str]:
    """Return the ids of the primitives in clones and bundles, which can run on several nodes."""
    return {inner.get("id", "") for inner in cib.tree.iterfind(".//clone//primitive")} | {
        inner.get("id", "") for inner in cib.tree.iterfind(".//bundle//primitive")
    }


def test_running_resource_is_stopped_before_it_starts_elsewhere() -> None:
    checked = 0
    for seed in MORE_SEEDS:
        cib = random_cib(seed)
        plan = schedule(cib, NOON)
        work = working_set(cib, NOON)
        cloned = _cloned_primitives(cib)
        for start in _starts(plan):
            rsc = work.by_id.get(start.resource or "")
            if not isinstance(rsc, Primitive) or rsc.id in cloned:
                continue

            # On each node where it is active, it must first be stopped, or the node be fenced.
            predecessors = _predecessors(plan, start)
            for node in rsc.active:
                stops_or_fencing = [
                    action
                    for action in predecessors
                    if (action.task in ("stop", "stonith") and action.node == node.name)
                    and (action.task == "stonith" or action.resource == rsc.id)
                ]
                assert stops_or_fencing, (seed, rsc.id, node.name)
                checked += 1

    assert checked > 100, "too few random clusters exercise this property"


def _resources_of_lost_nodes(cib: Cib) -> set[str]:
    """Return the uncloned resources that were started on a node that left unexpectedly."""
    path = "status/node_state[@in_ccm='false'][@expected='member']/lrm/lrm_resources/lrm_resource"
    return {
        record.get("id", "")
        for record in cib.tree.iterfind(path)
        if record.find("lrm_rsc_op[@operation='start']") is not None
    } - _cloned_primitives(cib)


def test_resource_of_a_lost_node_starts_after_the_fencing() -> None:
    checked = 0
    for seed in MORE_SEEDS:
        cib = random_cib(seed)
        lost_resources = _resources_of_lost_nodes(cib)
        plan = schedule(cib, NOON) if lost_resources else Transition()
        for start in _starts(plan):
            if start.resource in lost_resources:
                predecessors = _predecessors(plan, start)
                assert any(action.task == "stonith" for action in predecessors), seed
                checked += 1

    assert checked > 10, "too few random clusters exercise this property"


@pytest.mark.parametrize("seed", SEEDS)
def test_executed_transitions_soon_leave_nothing_to_do(seed: int) -> None:
    cib = random_cib(seed)

    # Simulate several transitions: a probe can find a resource that must be moved, and a recurring
    # monitor is scheduled only after the probe.
    for _ in range(4):
        plan = schedule(cib, NOON)
        done = carry_out(cib, plan, wall=NOON)
        assert done.complete
        cib = done.cib

    remaining = [action for action in schedule(cib, NOON).actions if action.kind != "pseudo_event"]
    assert [action.key for action in remaining if action.task not in _UNRECORDED_TASKS] == []


def test_the_same_input_gives_the_same_bytes_whatever_the_hash_seed() -> None:
    digests = {
        subprocess.run(
            [sys.executable, "-c", _PRINT_DIGEST_OF_TRANSITIONS],
            env={**os.environ, "PYTHONHASHSEED": seed},
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        for seed in ("0", "1", "77")
    }
    assert len(digests) == 1
