"""Basic behaviour of simulated clusters, with one short scenario for each guarantee."""

from copy import deepcopy
from random import Random

import pytest

from pcsx.daemon import events
from pcsx.daemon.controller.controller import Controller
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.protocol import Fence, GroupJoin, GroupSend, KeyRotate, LockAcquire
from pcsx.ring.port import Damage
from pcsx.values import earlier
from tests.sim.chaos import RESOURCES, Chaos
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import Scene
from tests.sim.cluster_support import create_cluster
from tests.sim.faults import Faults
from tests.sim.judge import Judge, Violation
from tests.sim.swarm.generator import draw
from tests.sim.swarm.workloads import holds, write_note


def runs(cluster: Cluster, resource: str) -> bool:
    return len(cluster.active(resource)) == 1


@pytest.mark.parametrize("count", [1, 3, 5])
def test_a_cluster_forms_and_starts_what_it_should(count: int):
    cluster = create_cluster(count=count)
    cluster.until(cluster.at_rest, 10_000)
    assert runs(cluster, "vip") and cluster.active("vip") == cluster.active("web")
    assert len(cluster.active("sentry")) == count


def test_a_lost_node_is_fenced_before_anything_of_it_runs_elsewhere():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 10_000)
    (where,) = cluster.active("vip")
    others = tuple(id for id in cluster.machines if f"n{id}" != where)
    cluster.partition((int(where[1:]),), others)
    cluster.until(lambda: cluster.active("vip") not in ([where], []), 20_000)
    assert [(name, action) for _, name, action in cluster.judge.fencings] == [(where, "reboot")]
    started = next(
        line for line in cluster.trace if "executor vip start ok" in line and where not in line
    )
    assert cluster.judge.fencings[0][0] < int(started.split()[0])


def test_a_node_with_a_link_that_is_one_way_does_not_have_the_others_gather_for_ever():
    cluster = create_cluster(count=4)
    cluster.until(cluster.at_rest, 10_000)
    cluster.power_off(4)
    cluster.run(5000)
    before = len(cluster.trace)
    cluster.network.deaf = {(2, 4)}
    cluster.boot(4)
    cluster.run(20_000)
    assert sum("n1 ring view" in line for line in cluster.trace[before:]) <= 2


def test_a_node_that_a_person_fences_is_fenced_once():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 10_000)
    node = cluster.machines[1].node
    assert node is not None and node.member is not None
    leader = node.member.cluster_state.leader
    target = next(id for id in cluster.machines if id != leader)
    call = cluster.ask(leader, Fence(f"n{target}", "off", 60_000))
    cluster.run(10_000)
    assert call.ok is not None
    assert [(name, action) for _, name, action in cluster.judge.fencings] == [(f"n{target}", "off")]
    assert f"n{target}" not in cluster.active("vip") + cluster.active("sentry")


def test_a_minority_stops_nothing_elsewhere_and_fences_nobody():
    cluster = create_cluster(count=5)
    cluster.until(cluster.at_rest, 10_000)
    cluster.partition((1, 2), (3, 4, 5))
    cluster.run(30_000)
    assert {name for _, name, _ in cluster.judge.fencings} <= {"n1", "n2"}


def test_standard_recovers_within_five_seconds_and_fast_within_two():
    for profile, limit_ms in (("standard", 5000), ("fast", 2000)):
        cluster = create_cluster(profile=profile)
        cluster.until(cluster.at_rest, 10_000)
        (where,) = cluster.active("vip")
        cluster.power_off(int(where[1:]))
        assert cluster.until(lambda cluster=cluster: runs(cluster, "web"), 20_000, 10) < limit_ms


def test_acknowledged_writes_survive_the_loss_of_power_everywhere():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 10_000)
    scene = Scene(cluster, Random(7))
    calls = []
    for number in range(30):
        calls.append(write_note(scene, number))
        cluster.run(3)
    for id in cluster.machines:
        cluster.power_off(id)
    assert any(call is not None and call.ok for call in calls)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    cluster.judge.final(holds)


def test_a_daemon_that_died_and_comes_back_stops_nothing():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 10_000)
    (where,) = cluster.active("vip")
    id = int(where[1:])
    cluster.kill(id)
    cluster.at(1000, lambda: cluster.boot(id))
    cluster.run(20_000)
    assert cluster.active("vip") == [where]
    assert cluster.judge.fencings == []
    assert not any("executor vip stop" in line for line in cluster.trace)


@pytest.mark.parametrize("seed", range(1, 9))
@pytest.mark.sample(3)
def test_a_node_that_joins_and_has_not_heard_of_the_leader_yet_stops_nothing(seed: int):
    cluster = create_cluster(seed, 5)
    cluster.until(cluster.at_rest, 30_000)
    cluster.faults = Faults(delay_ms=(50, 110))
    cluster.power_off(5)
    cluster.kill(1)
    cluster.run(5000 + 37 * seed % 1500)
    cluster.boot(1)
    cluster.run(100 + 61 * seed % 900)
    cluster.power_on(5)
    cluster.run(5000)
    assert not [line for line in cluster.trace if " stop ok " in line]


def test_resource_that_a_probe_finds_running_is_started_nowhere_else():
    # The engine would choose n1 if it did not know: the service must be found on n3 first.
    locations = "".join(
        f'<rsc_location id="{id}" rsc="db" node="{node}" score="{score}"/>'
        for id, node, score in (("first", "n3", 100), ("then", "n1", 50))
    )
    cluster = create_cluster(constraints=locations)
    cluster.until(cluster.at_rest, 10_000)
    assert cluster.active("db") == ["n3"]
    gone = cluster.commit(
        1, lambda tree: tree.find(".//constraints").remove(tree.find(".//*[@id='first']"))
    )
    cluster.run(1)
    cluster.kill(3)
    cluster.at(1000, lambda: cluster.boot(3))
    before = len(cluster.trace)
    cluster.until(cluster.at_rest, 10_000)
    assert gone.ok is not None
    did = [
        line.split("executor ")[1] for line in cluster.trace[before:] if "executor db st" in line
    ]
    assert [words.split()[1] for words in did] == ["stop", "start"]


def test_orders_to_a_lost_boot_are_no_longer_awaited():
    cluster = create_cluster(constraints='<rsc_location id="l" rsc="db" node="n3" score="100"/>')
    cluster.until(cluster.at_rest, 10_000)
    cluster.faults.agent_ms = (3000, 3000)
    cluster.commit(1, lambda tree: tree.find(".//rsc_location").set("node", "n1"))
    cluster.run(200)
    cluster.kill(3)
    cluster.at(800, lambda: cluster.boot(3))
    cluster.faults.agent_ms = (5, 60)
    cluster.run(1000)
    cluster.until(cluster.at_rest, 10_000)
    assert cluster.active("db") == ["n1"]


def test_sigterm_hands_resources_over_then_leaves():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 10_000)
    (where,) = cluster.active("vip")
    machine = cluster.machines[int(where[1:])]
    cluster._step_node(machine, events.Terminate())
    cluster.run(10_000)
    assert machine.quits == [0]
    assert cluster.active("vip") not in ([], [where])
    assert cluster.judge.fencings == []


def test_a_stop_under_way_is_waited_for_though_the_view_changes_and_its_node_leaves():
    cluster = create_cluster(constraints='<rsc_location id="l" rsc="db" node="n3" score="100"/>')
    cluster.until(cluster.at_rest, 10_000)
    cluster.faults.agent_ms = (8000, 8000)
    cluster._step_node(cluster.machines[3], events.Terminate())
    cluster.run(300)
    cluster.faults.agent_ms = (5, 60)
    cluster.kill(2)
    cluster.at(500, lambda: cluster.boot(2))
    cluster.run(5000)
    assert cluster.active("db") == ["n3"] and cluster.machines[3].is_up
    cluster.run(10_000)
    assert cluster.machines[3].quits == [0]
    assert cluster.active("db") not in ([], ["n3"])


def test_sigterm_in_maintenance_mode_stops_nothing():
    cluster = create_cluster(properties=(("maintenance-mode", "true"),))
    cluster.run(5000)
    cluster.machines[1].services["vip"] = "started"
    cluster._step_node(cluster.machines[1], events.Terminate())
    cluster.run(5000)
    assert cluster.machines[1].quits == [0]
    assert cluster.machines[1].services["vip"] == "started"


def test_the_same_seed_gives_the_same_run():
    first, second = (Chaos(draw(11, ["2-nodes", "ban"])).run() for _ in range(2))
    assert first.digest() == second.digest()


@pytest.mark.parametrize("invariant", ["S7", "S1"])
def test_recovery_without_fencing_is_caught(invariant: str, monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: whoever is away counts as off. Nothing is over, then two run."""
    if invariant == "S1":
        monkeypatch.setattr(Judge, "_is_recovered_in_time", lambda *_: None)
    # The ownership record would prevent both.
    monkeypatch.setattr(Controller, "_take_evidence", lambda *_: None)
    honest = ClusterState.is_clean_down

    def careless(cluster_state: ClusterState, id: int) -> bool:
        node = cluster_state.node_table.nodes.get(id)
        return honest(cluster_state, id) or (node is not None and not node.present)

    monkeypatch.setattr(ClusterState, "is_clean_down", careless)
    cluster = create_cluster(properties=(("no-quorum-policy", "freeze"),))
    cluster.until(cluster.at_rest, 10_000)
    (where,) = cluster.active("vip")
    lost = int(where[1:])
    cluster.partition((lost,), tuple(id for id in cluster.machines if id != lost))
    with pytest.raises(Violation, match=invariant):
        cluster.run(30_000)


def test_an_acknowledgement_before_the_disk_is_caught(monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: what is asked for counts as synced at once."""
    monkeypatch.setattr(Cluster, "_persist", _acknowledge_at_once)
    with pytest.raises((Violation, AssertionError)):
        for seed in range(20):
            cluster = create_cluster(seed)
            cluster.until(cluster.at_rest, 10_000)
            scene = Scene(cluster, Random(seed))
            for number in range(10):
                write_note(scene, number)
                cluster.run(3)
            for id in cluster.machines:
                cluster.power_off(id)
            cluster.boot()
            cluster.until(cluster.at_rest, 60_000)
            cluster.judge.final(holds)


def _acknowledge_at_once(self: Cluster, machine: object, order: object) -> None:
    machine.pending.append(order)  # type: ignore[attr-defined]
    done = events.DiskPersisted(order.ticket)  # type: ignore[attr-defined]
    self._schedule_call(machine, 0, lambda: self._step_node(machine, done))  # type: ignore[arg-type]
    self._schedule_call(machine, 60, lambda: _sync(machine, order))  # type: ignore[arg-type]


def _sync(machine: object, order: object) -> None:
    if order in machine.pending:  # type: ignore[attr-defined]
        machine.pending.remove(order)  # type: ignore[attr-defined]
        machine.disk.write(order)  # type: ignore[attr-defined]


def test_the_key_changes_under_load_without_a_change_of_view():
    cluster = create_cluster(faults=Faults(loss=0.02))
    cluster.until(cluster.at_rest, 20_000)
    scenes = [
        m.node.member.cluster_state for m in cluster.machines.values() if m.node and m.node.member
    ]
    before = {cluster_state.view for cluster_state in scenes}

    rotating = cluster.ask(2, KeyRotate())
    for number in range(40):
        cluster.commit(
            1 + number % 3, lambda tree, at=number: tree.set("crm_feature_set", f"3.{at}")
        )
        cluster.run(500)

    assert rotating.ok is not None
    assert {cluster_state.view for cluster_state in scenes} == before
    keys = {machine.disk.keys for machine in cluster.machines.values()}
    assert len(keys) == 1 and len(keys.pop()) == 1
    assert not scenes[0].ledger.trust.overlaps


def test_a_lock_of_a_lost_node_is_given_on_only_once_that_is_fenced():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 10_000)
    first = cluster.ask(3, LockAcquire("x"))
    cluster.until(lambda: bool(first.replies), 5_000)
    second = cluster.ask(1, LockAcquire("x"))
    cluster.run(500)
    assert not second.replies

    cluster.power_off(3)
    cluster.until(lambda: bool(second.replies), 60_000)

    tokens = [call.replies[0]["progress"]["token"] for call in (first, second)]
    assert tokens[0] < tokens[1]
    assert [(name, action) for _, name, action in cluster.judge.fencings] == [("n3", "reboot")]


def test_members_of_a_group_see_the_same_messages_in_the_same_order():
    cluster = create_cluster(faults=Faults(loss=0.05))
    cluster.until(cluster.at_rest, 20_000)
    watchers = [cluster.ask(id, GroupJoin("g")) for id in (1, 2, 3)]
    cluster.until(lambda: all(len(each.replies) for each in watchers), 5_000)
    cluster.run(500)
    senders = list(cluster.calls)[-3:]
    for number in range(30):
        client = senders[number % 3]
        machine = cluster.machines[cluster.calls[client].machine]
        cluster.ask_as(machine.id, client[0], GroupSend("g", b"%d" % number))
    cluster.run(3_000)

    heard = [
        [reply["progress"]["message"] for reply in each.replies if "message" in reply["progress"]]
        for each in watchers
    ]
    assert len(heard[0]) == 30
    assert heard[0] == heard[1] == heard[2]


def test_messages_to_a_group_take_the_shortcut_and_hide_no_deadline_of_the_ring():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 20_000)
    watcher = cluster.ask(2, GroupJoin("g"))
    cluster.until(lambda: bool(watcher.replies), 5_000)
    client, _ = list(cluster.calls)[-1]
    quiet = 0
    for number in range(100):
        cluster.ask_as(2, client, GroupSend("g", b"%d" % number))
        cluster.run(7)
        for machine in cluster.machines.values():
            assert machine.node is not None and machine.node.member is not None
            member = machine.node.member
            quiet += machine.node.shortcut.groups is not None
            log_due_ms = member.ring.log.deadline_ms
            due_ms = earlier(log_due_ms, member.ring._quorum_until_ms)
            assert member.ring.deadline_ms == earlier(member.ring.views.deadline_ms, due_ms)
    assert quiet > 200
    assert len(watcher.replies) == 101


def test_node_restored_from_an_old_backup_does_not_vote_until_it_has_copied_the_log():
    cluster = Cluster(11, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    backup = deepcopy(cluster.machines[3].disk)
    for _ in range(3):
        cluster.power_off(3)
        cluster.run(500)
        cluster.boot(3)
        cluster.until(cluster.at_rest, 60_000)
    call = cluster.commit(1, lambda tree: tree.set("remote-tls-port", "0"))
    cluster.until(lambda: call.done, 10_000)
    cluster.power_off(3)
    cluster.machines[3].disk = backup
    cluster.judge.restored(cluster.machines[3])
    cluster.boot(3)
    cluster.until(cluster.at_rest, 120_000)
    trace = "\n".join(cluster.trace)
    assert "other nodes have seen a newer state of this node" in trace
    assert "copying the replicated log from the leader" in trace
    node = cluster.machines[3].node
    assert node is not None and node.member is not None
    assert node.member.boot.counter > 1 << 16
    assert cluster.machines[3].disk.damage is Damage.CLEAN


def test_oversized_request_is_rejected():
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 40_000)
    leader = cluster.machines[1].node.member.cluster_state.leader  # type: ignore[union-attr]
    follower = next(id for id in cluster.machines if id != leader)
    noise = Random(1).randbytes(1_500_000)
    for id in (leader, follower):
        joined = cluster.ask(id, GroupJoin("g"))
        cluster.until(lambda c=joined: bool(c.replies), 10_000)  # type: ignore[misc]
        sent = cluster.ask_as(id, cluster._clients, GroupSend("g", noise))
        changed = cluster.commit(id, lambda tree: tree.set("validate-with", noise.hex()))
        cluster.until(lambda c=sent, d=changed: c.done and d.done, 10_000)  # type: ignore[misc]
        assert "the message is too large" in str(sent.replies[-1]["error"])
        assert "error" in changed.replies[-1]
    assert all(machine.is_up for machine in cluster.machines.values())
