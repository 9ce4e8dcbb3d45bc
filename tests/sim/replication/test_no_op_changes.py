"""Only a node that knows the newest configuration answers that there is nothing to change."""

import pytest

from pcsx.protocol import QuorumUpdate, TicketSet, Tool
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster, set_property

ON = ("--name", "maintenance-mode", "--update", "true")
AGENT = (("OCF_RESOURCE_INSTANCE", "db"),)


def in_maintenance() -> Cluster:
    cluster = Cluster(3, 3, resources=RESOURCES, properties=(("maintenance-mode", "true"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.faults.fence_fails = 1.0
    return cluster


def leader_of(cluster: Cluster) -> int:
    return cluster.machines[1].node.member.cluster_state.leader


def answered(cluster: Cluster, id: int, request):
    call = cluster.ask(id, request)
    cluster.until(lambda: call.done, 30_000)
    return call


def succeeds(call) -> bool:
    return call.ok is not None and not call.ok.get("status")


@pytest.fixture(scope="module")
def cut_off() -> Cluster:
    cluster = in_maintenance()
    cluster.partition((1, 2), (3,))
    cluster.run(12_000)
    return cluster


@pytest.mark.parametrize(
    "line",
    [
        "maintenance on",
        "property set maintenance-mode=true",
        "property set maintenance-mode=true --dry-run --exit-code",
        "resource enable db",
        "resource delete gone --idempotent",
        "undo",
    ],
)
def test_a_node_without_quorum_refuses_a_change_that_its_copy_has_already(cut_off, typed, line):
    ran = typed(cut_off, 3, line)
    assert ran.status == 7 and "Nothing" not in ran.err, ran.err


def test_a_node_without_quorum_shows_its_copy_and_warns_where_that_lacks_something(cut_off, typed):
    assert "maintenance-mode" in typed(cut_off, 3, "property config").out
    ran = typed(cut_off, 3, "resource config gone")
    assert ran.status == 1 and "may be out of date" in ran.err
    assert typed(cut_off, 1, "maintenance on").status == 0


def test_only_a_new_value_of_an_attribute_runs_the_scheduler():
    cluster = in_maintenance()
    leader = cluster.machines[leader_of(cluster)].node.member
    node = leader.me % 3 + 1

    def transition_after(*values):
        for value in values:
            cluster.ask(node, Tool("crm_attribute", ("-n", "score", "-l", "reboot", "-v", value)))
        cluster.run(3000)
        assert leader.cluster_state.node_table.nodes[node].attributes["score"] == values[-1]
        return leader.controller.number

    assert transition_after("5") == transition_after("5") < transition_after("6", "5")


def test_a_tool_needs_quorum_to_change_nothing_unless_an_agent_calls_it(cut_off):
    assert not succeeds(answered(cut_off, 3, Tool("crm_attribute", ON)))
    assert succeeds(answered(cut_off, 1, Tool("crm_attribute", ON)))
    assert succeeds(answered(cut_off, 3, Tool("crm_attribute", ON, AGENT)))


@pytest.mark.parametrize("by", ["shell", "tool"])
def test_a_node_that_lags_makes_the_change_that_its_old_copy_has(typed, by):
    cluster = in_maintenance()
    leader = leader_of(cluster)
    slow = next(id for id in cluster.machines if id != leader)
    cluster.pause(slow, 300)
    off = cluster.commit(leader, lambda tree: set_property(tree, "maintenance-mode", "false"))
    cluster.until(lambda: off.done, 250, 1)
    if by == "shell":
        assert typed(cluster, slow, "maintenance on").status == 0
    else:
        assert succeeds(answered(cluster, slow, Tool("crm_attribute", ON)))
    assert cluster.machines[leader].node.member.shutdown.is_maintenance


def test_a_change_waits_for_an_election_even_if_it_changes_nothing(typed):
    cluster = in_maintenance()
    leader = leader_of(cluster)
    cluster.power_off(leader)
    assert typed(cluster, leader % 3 + 1, "maintenance on").status == 0


def test_a_leader_whose_lease_is_over_does_not_answer_that_nothing_changed():
    cluster = in_maintenance()
    leader = leader_of(cluster)
    cluster.partition((leader,), tuple(id for id in cluster.machines if id != leader))
    log = cluster.machines[leader].node.member.ring.log
    log.role.rounds.lease_until_ms = 0
    requests = (TicketSet("t", forgotten=True), QuorumUpdate((("votes.n1", "1"),)))
    calls = [cluster.ask(leader, request) for request in requests]
    calls.append(cluster.commit(leader, lambda tree: None))
    cluster.until(lambda: all(call.done for call in calls), 30_000)
    assert [call.replies[-1]["error"]["code"] for call in calls] == ["no-quorum"] * 3


@pytest.mark.parametrize("is_cut_off", [False, True])
def test_a_change_that_repeats_an_open_one_ends_as_that_one_does(is_cut_off):
    cluster = in_maintenance()
    leader = leader_of(cluster)
    if is_cut_off:
        cluster.partition((leader,), tuple(id for id in cluster.machines if id != leader))
    calls = [cluster.commit(leader, lambda tree: set_property(tree, "a", "1")) for _ in range(2)]
    cluster.until(lambda: all(call.done for call in calls), 30_000)
    assert [call.ok is None for call in calls] == [is_cut_off] * 2


def test_a_node_whose_disk_failed_does_not_answer_by_its_old_copy(typed):
    cluster = in_maintenance()
    cluster.machines[3].disk.failing = "No space left on device"
    assert typed(cluster, 1, "maintenance off").status == 0
    cluster.run(500)
    assert typed(cluster, 3, "maintenance on").status == 7
