"""Status during a recovery shows the lost nodes, what the cluster waits for, and what to do."""

import re

from pcsx.common.status_model import leaves
from pcsx.daemon import events
from pcsx.daemon.requests.tools import facts_of
from pcsx.protocol import ConfirmFence
from pcsx.shell.output.status import screen
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.faults import Faults
from tests.sim.fencing.manual_confirmation_support import COVERS_NOBODY, DEVICE
from tests.sim.reporting.recovery_status_support import start_cluster, state, texts


def test_a_lost_node_is_shown_as_lost_with_the_time_until_takeover():
    cluster = start_cluster(stonith_enabled="false")
    (where,) = cluster.active("db")
    cluster.power_off(int(where[1:]))
    cluster.run(5000)
    for machine in cluster.members():
        shown = state(cluster, machine.id)
        assert f"Node {where} is lost; its services will start elsewhere in " in texts(shown)
        assert "maintenance" not in texts(shown) + shown["lines"]
        assert shown["counts"]["nodes_online"] == 2
        (node,) = [each for each in shown["nodes"] if each["name"] == where]
        assert (node["state"], node["online"], node["maintenance"]) == ("LOST", False, False)
        assert "(lost)" in shown["lines"]
    cluster.until(lambda: cluster.active("db") != [], 30_000)
    assert "is lost" not in texts(state(cluster, cluster.members()[0].id))


def test_a_node_that_is_waited_for_for_ever_is_reported_with_the_way_out():
    cluster = start_cluster(stonith_enabled="false", unfenced_takeover="never")
    (where,) = cluster.active("db")
    cluster.power_off(int(where[1:]))
    cluster.run(5000)
    assert f"[pcsx stonith confirm {where}]" in texts(state(cluster, cluster.members()[0].id))


def restart_without(cluster: Cluster, id: int) -> None:
    """Power all machines off, and all but *id* on again."""
    for machine in cluster.machines:
        cluster.power_off(machine)
    for machine in cluster.machines.keys() - {id}:
        cluster.boot(machine)
    cluster.run(10_000)


def test_a_node_that_has_not_come_online_is_shown_with_the_length_of_the_wait():
    cluster = start_cluster(stonith_enabled="false")
    restart_without(cluster, 1)
    for id in (2, 3):
        found = re.search(r"n1 has not come online.* a wait of (\d+) s", texts(state(cluster, id)))
        assert found, f"n{id} does not report the wait"
    cluster.run(int(found[1]) * 1000 - 12_000)
    assert not cluster.active("db")
    cluster.until(lambda: cluster.active("db") != [], 14_000)
    assert "has not come online" not in texts(state(cluster, 2))


def test_a_node_that_has_not_come_online_is_still_reported_as_offline():
    cluster = start_cluster(stonith_enabled="false")
    restart_without(cluster, 1)
    codes = {each["code"] for each in state(cluster, 2)["problems"] if each["nodes"] == ["n1"]}
    assert codes == {"node-lost", "node-offline"}


def test_a_node_that_must_come_online_first_is_shown_with_the_way_out():
    cluster = start_cluster(stonith_enabled="false", no_quorum_policy="freeze")
    restart_without(cluster, 1)
    for id in (2, 3):
        assert "might still be running services" in texts(state(cluster, id))
        assert "[pcsx stonith confirm n1]" in texts(state(cluster, id))
    cluster.ask(2, ConfirmFence("n1"))
    cluster.until(lambda: cluster.active("db") != [], 30_000)


def test_the_lost_partner_of_a_pair_without_fencing_is_shown_with_the_way_out():
    cluster = Cluster(1, 2, resources=RESOURCES, properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.power_off(2)
    cluster.run(10_000)
    shown = texts(state(cluster, 1))
    assert "might still be running services" in shown and "[pcsx stonith confirm n2]" in shown


def test_services_that_run_without_their_daemon_are_named():
    cluster = start_cluster()
    (where,) = cluster.active("db")
    cluster.commit(1, lambda tree: set_property(tree, "maintenance-mode", "true"))
    cluster.run(1000)
    cluster._step_node(cluster.machines[int(where[1:])], events.Terminate())
    cluster.run(3000)
    shown = state(cluster, cluster.members()[0].id)
    assert f"The daemon on {where} was stopped and left db" in texts(shown)
    (db,) = [each for each in leaves(shown["resources"]) if each["id"] == "db"]
    assert db["nodes"] == [where]


def test_nodes_that_no_fence_device_covers_are_named():
    covered = start_cluster()
    bare = start_cluster(RESOURCES.replace(DEVICE, COVERS_NOBODY))
    assert "No fence device covers" not in texts(state(covered, 1))
    assert "No fence device covers nodes n1, n2, n3" in texts(state(bare, 1))


def test_a_slow_action_is_named_with_its_time():
    cluster = start_cluster()
    (where,) = cluster.active("db")
    cluster.faults = Faults(agent_ms=(12_000, 12_000))
    cluster.power_off(int(where[1:]))
    cluster.run(12_000)
    dc = cluster.members()[0].node.member.cluster_state.leader
    early = state(cluster, dc)
    assert "Waiting for" not in texts(early)
    assert "Waiting for the start of db " in "".join(
        screen(early, signs={"warning": "!", "critical": "!"})
    )
    cluster.until(lambda: "Waiting for the start of db " in texts(state(cluster, dc)), 10_000, 500)
    assert max(map(int, re.findall(r"(\d+) of 20 s", texts(state(cluster, dc))))) == 10


def test_a_pair_without_fencing_is_warned_that_nothing_is_taken_over():
    for more, stays_down in ((), True), ((("unsafe-two-node", "true"),), False):
        properties = (("stonith-enabled", "false"), ("no-quorum-policy", "ignore"), *more)
        cluster = Cluster(1, 2, resources=RESOURCES, properties=properties)
        cluster.boot()
        cluster.until(cluster.at_rest, 40_000)
        assert ("services will not fail over" in texts(state(cluster, 1))) is stays_down


def test_sound_nodes_and_their_services_are_shown_through_every_change_of_the_view():
    cluster = start_cluster()
    (where,) = cluster.active("db")
    lost = next(id for id in (1, 2, 3) if f"n{id}" != where)
    sound = [id for id in (1, 2, 3) if id != lost]
    views = 0
    cluster.power_off(lost)
    for _ in range(30_000):
        cluster.run(1)
        for id in sound:
            member = cluster.machines[id].node.member
            if member.cluster_state.all_heard:
                continue
            views += 1
            nodes = {each["name"]: each for each in state(cluster, id)["nodes"]}
            assert {nodes[f"n{each}"]["state"] for each in sound} == {"online"}
            assert [one.node for one in facts_of(member).running() if one.resource == "db"] == [
                where
            ]
    assert views > 2 and len(cluster.members()) == 3
