"""The loss of each node is planned once the cluster is idle, and used if nothing else changed."""

from dataclasses import replace
from datetime import timedelta

from pcsx.cib.changes.planning_updates import UpdateWriter
from pcsx.cib.state.status import NodeStateRecord, ResourceHistory, Situation
from pcsx.pe.incremental.loss_plans import LossPlans
from tests.pe import small
from tests.pe.small import NOON

STATES = tuple(
    NodeStateRecord(id, f"n{id}", in_ccm=True, online=True, join="member", expected="member")
    for id in "123"
)
RESTING = Situation(small.cluster(""), STATES, (("have_quorum", "1"),))
LATER = NOON + timedelta(seconds=30)


def lost(id: str, situation: Situation = RESTING) -> Situation:
    states = tuple(
        replace(state, in_ccm=False, online=False, join="down") if state.id == id else state
        for state in situation.states
    )
    return replace(situation, states=states)


class Observer:
    """Plans that are told each situation as the worker is."""

    def __init__(self, resting: Situation = RESTING, *, fences: bool = True) -> None:
        self.plans: LossPlans[str] = LossPlans()
        self._written = UpdateWriter()
        self.tell(resting)
        self.plans.mark_idle()
        while (loss := self.plans.next_unplanned_loss()) is not None:
            until_s = LATER.timestamp() if loss.state.id == "3" else None
            self.plans.store_plan(loss, NOON, until_s, f"without n{loss.state.id}", fences=fences)

    def tell(self, situation: Situation) -> None:
        for part in self._written.parts(situation):
            self.plans.record_change(part)


def test_the_plan_for_the_lost_node_is_ready():
    for id in "123":
        observer = Observer()
        observer.tell(lost(id))
        assert observer.plans.find_plan(NOON) == f"without n{id}"


def test_the_plan_for_a_loss_serves_after_the_fencing_only_if_it_fences_the_node():
    history = (ResourceHistory("db", ("ocf", "pcsx", "dummy"), ()),)
    running = replace(STATES[0], attributes=(("pingd", "1"),), resources=history)
    down = NodeStateRecord("1", "n1", in_ccm=False, online=False, join="down", expected="down")
    left = replace(down, resources=history)
    for state, fences, plan in (
        (down, True, "without n1"),
        (down, False, None),
        (left, True, None),
    ):
        observer = Observer(replace(RESTING, states=(running, *STATES[1:])), fences=fences)
        observer.tell(replace(RESTING, states=(state, *STATES[1:])))
        assert observer.plans.find_plan(NOON) == plan


def test_no_plan_is_ready_if_anything_else_has_changed_too():
    failed = replace(RESTING.states[1], attributes=(("fail-count-db#monitor_10000", "1"),))
    for situation in (
        RESTING,
        lost("1", lost("2")),
        lost("1", replace(RESTING, attributes=(("have_quorum", "0"),))),
        lost("1", replace(RESTING, configuration=small.cluster(small.primitive("a")))),
        lost("1", replace(RESTING, states=(STATES[0], failed, STATES[2]))),
    ):
        observer = Observer()
        observer.tell(situation)
        assert observer.plans.find_plan(NOON) is None


def test_the_plan_for_a_loss_is_not_used_when_a_node_changes_otherwise():
    here = STATES[1]
    for changed in (
        replace(here, attributes=(("pingd", "1000"),)),
        replace(here, in_ccm=False, online=False, join="down", attributes=(("pingd", "1"),)),
        replace(here, join="pending", online=False),
        replace(here, expected="down"),
    ):
        observer = Observer()
        observer.tell(replace(RESTING, states=(STATES[0], changed, STATES[2])))
        assert observer.plans.find_plan(NOON) is None


def test_a_plan_is_ready_only_while_it_is_valid():
    observer = Observer()
    observer.tell(lost("3"))
    assert observer.plans.find_plan(NOON - timedelta(seconds=1)) is None
    assert observer.plans.find_plan(LATER - timedelta(seconds=1)) == "without n3"
    assert observer.plans.find_plan(LATER) is None


def test_plans_are_made_only_while_the_cluster_is_idle():
    observer = Observer()
    observer.tell(lost("1"))
    assert observer.plans.next_unplanned_loss() is None
    observer.plans.mark_busy()
    observer.tell(RESTING)
    assert observer.plans.next_unplanned_loss() is None
    observer.plans.mark_idle()
    assert observer.plans.next_unplanned_loss() is not None
