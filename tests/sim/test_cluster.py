"""Laws of whole clusters, each shown once, slowly enough to be read."""

from __future__ import annotations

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
from tests.sim.cluster_support import cluster
from tests.sim.faults import Faults
from tests.sim.judge import Judge, Violation
from tests.sim.swarm.generator import draw
from tests.sim.swarm.workloads import holds, write_note
from tests.sim.trouble import Scene


def runs(made: Cluster, resource: str) -> bool:
    return len(made.active(resource)) == 1


@pytest.mark.parametrize("count", [1, 3, 5])
def test_a_cluster_forms_and_starts_what_it_should(count: int):
    made = cluster(count=count)
    made.until(made.at_rest, 10_000)
    assert runs(made, "vip") and made.active("vip") == made.active("web")
    assert len(made.active("sentry")) == count


def test_a_lost_node_is_fenced_before_anything_of_it_runs_elsewhere():
    made = cluster()
    made.until(made.at_rest, 10_000)
    (where,) = made.active("vip")
    others = tuple(id for id in made.machines if f"n{id}" != where)
    made.partition((int(where[1:]),), others)
    made.until(lambda: made.active("vip") not in ([where], []), 20_000)
    assert [(name, action) for _, name, action in made.judge.fencings] == [(where, "reboot")]
    started = next(
        line for line in made.story if "executor vip start ok" in line and where not in line
    )
    assert made.judge.fencings[0][0] < int(started.split()[0])


def test_a_node_with_a_link_that_is_one_way_does_not_have_the_others_gather_for_ever():
    made = cluster(count=4)
    made.until(made.at_rest, 10_000)
    made.power_off(4)
    made.run(5000)
    before = len(made.story)
    made.network.deaf = {(2, 4)}
    made.boot(4)
    made.run(20_000)
    assert sum("n1 ring view" in line for line in made.story[before:]) <= 2


def test_a_node_that_a_person_fences_is_fenced_once():
    made = cluster()
    made.until(made.at_rest, 10_000)
    node = made.machines[1].node
    assert node is not None and node.member is not None
    leader = node.member.cluster_state.leader
    target = next(id for id in made.machines if id != leader)
    call = made.ask(leader, Fence(f"n{target}", "off", 60_000))
    made.run(10_000)
    assert call.ok is not None
    assert [(name, action) for _, name, action in made.judge.fencings] == [(f"n{target}", "off")]
    assert f"n{target}" not in made.active("vip") + made.active("sentry")


def test_a_minority_stops_nothing_elsewhere_and_fences_nobody():
    made = cluster(count=5)
    made.until(made.at_rest, 10_000)
    made.partition((1, 2), (3, 4, 5))
    made.run(30_000)
    assert {name for _, name, _ in made.judge.fencings} <= {"n1", "n2"}


def test_standard_recovers_within_five_seconds_and_fast_within_two():
    for profile, limit_ms in (("standard", 5000), ("fast", 2000)):
        made = cluster(profile=profile)
        made.until(made.at_rest, 10_000)
        (where,) = made.active("vip")
        made.power_off(int(where[1:]))
        assert made.until(lambda made=made: runs(made, "web"), 20_000, 10) < limit_ms


def test_acknowledged_writes_survive_the_loss_of_power_everywhere():
    made = cluster()
    made.until(made.at_rest, 10_000)
    scene = Scene(made, Random(7))
    calls = []
    for number in range(30):
        calls.append(write_note(scene, number))
        made.run(3)
    for id in made.machines:
        made.power_off(id)
    assert any(call is not None and call.ok for call in calls)
    made.boot()
    made.until(made.at_rest, 60_000)
    made.judge.final(holds)


def test_a_daemon_that_died_and_comes_back_stops_nothing():
    made = cluster()
    made.until(made.at_rest, 10_000)
    (where,) = made.active("vip")
    id = int(where[1:])
    made.kill(id)
    made.at(1000, lambda: made.boot(id))
    made.run(20_000)
    assert made.active("vip") == [where]
    assert made.judge.fencings == []
    assert not any("executor vip stop" in line for line in made.story)


@pytest.mark.parametrize("seed", range(1, 9))
@pytest.mark.sample(3)
def test_a_node_that_joins_and_has_not_heard_of_the_leader_yet_stops_nothing(seed: int):
    made = cluster(seed, 5)
    made.until(made.at_rest, 30_000)
    made.faults = Faults(delay_ms=(50, 110))
    made.power_off(5)
    made.kill(1)
    made.run(5000 + 37 * seed % 1500)
    made.boot(1)
    made.run(100 + 61 * seed % 900)
    made.power_on(5)
    made.run(5000)
    assert not [line for line in made.story if " stop ok " in line]


def test_what_a_probe_finds_running_is_started_nowhere_else():
    # The engine would choose n1 if it did not know: the service must be found on n3 first.
    wishes = "".join(
        f'<rsc_location id="{id}" rsc="db" node="{node}" score="{score}"/>'
        for id, node, score in (("first", "n3", 100), ("then", "n1", 50))
    )
    made = cluster(constraints=wishes)
    made.until(made.at_rest, 10_000)
    assert made.active("db") == ["n3"]
    gone = made.commit(
        1, lambda tree: tree.find(".//constraints").remove(tree.find(".//*[@id='first']"))
    )
    made.run(1)
    made.kill(3)
    made.at(1000, lambda: made.boot(3))
    before = len(made.story)
    made.until(made.at_rest, 10_000)
    assert gone.ok is not None
    did = [line.split("executor ")[1] for line in made.story[before:] if "executor db st" in line]
    assert [words.split()[1] for words in did] == ["stop", "start"]


def test_what_a_lost_life_was_told_to_do_is_waited_for_no_longer():
    made = cluster(constraints='<rsc_location id="l" rsc="db" node="n3" score="100"/>')
    made.until(made.at_rest, 10_000)
    made.faults.agent_ms = (3000, 3000)
    made.commit(1, lambda tree: tree.find(".//rsc_location").set("node", "n1"))
    made.run(200)
    made.kill(3)
    made.at(800, lambda: made.boot(3))
    made.faults.agent_ms = (5, 60)
    made.run(1000)
    made.until(made.at_rest, 10_000)
    assert made.active("db") == ["n1"]


def test_sigterm_hands_resources_over_then_leaves():
    made = cluster()
    made.until(made.at_rest, 10_000)
    (where,) = made.active("vip")
    machine = made.machines[int(where[1:])]
    made._node(machine, events.Terminate())
    made.run(10_000)
    assert machine.quits == [0]
    assert made.active("vip") not in ([], [where])
    assert made.judge.fencings == []


def test_a_stop_under_way_is_waited_for_though_the_view_changes_and_its_node_leaves():
    made = cluster(constraints='<rsc_location id="l" rsc="db" node="n3" score="100"/>')
    made.until(made.at_rest, 10_000)
    made.faults.agent_ms = (8000, 8000)
    made._node(made.machines[3], events.Terminate())
    made.run(300)
    made.faults.agent_ms = (5, 60)
    made.kill(2)
    made.at(500, lambda: made.boot(2))
    made.run(5000)
    assert made.active("db") == ["n3"] and made.machines[3].is_up
    made.run(10_000)
    assert made.machines[3].quits == [0]
    assert made.active("db") not in ([], ["n3"])


def test_sigterm_in_maintenance_mode_stops_nothing():
    made = cluster(properties=(("maintenance-mode", "true"),))
    made.run(5000)
    made.machines[1].services["vip"] = "started"
    made._node(made.machines[1], events.Terminate())
    made.run(5000)
    assert made.machines[1].quits == [0]
    assert made.machines[1].services["vip"] == "started"


def test_the_same_seed_gives_the_same_run():
    first, second = (Chaos(draw(11, ["2-nodes", "ban"])).run() for _ in range(2))
    assert first.digest() == second.digest()


@pytest.mark.parametrize("law", ["S7", "S1"])
def test_recovery_without_fencing_is_caught(law: str, monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: whoever is away counts as off. Nothing is over, then two run."""
    if law == "S1":
        monkeypatch.setattr(Judge, "_is_recovered_in_time", lambda *_: None)
    # The ownership record would prevent both.
    monkeypatch.setattr(Controller, "_take_evidence", lambda *_: None)
    honest = ClusterState.is_clean_down

    def careless(cluster_state: ClusterState, id: int) -> bool:
        node = cluster_state.node_table.nodes.get(id)
        return honest(cluster_state, id) or (node is not None and not node.present)

    monkeypatch.setattr(ClusterState, "is_clean_down", careless)
    made = cluster(properties=(("no-quorum-policy", "freeze"),))
    made.until(made.at_rest, 10_000)
    (where,) = made.active("vip")
    lost = int(where[1:])
    made.partition((lost,), tuple(id for id in made.machines if id != lost))
    with pytest.raises(Violation, match=law):
        made.run(30_000)


def test_an_acknowledgement_before_the_disk_is_caught(monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: what is asked for counts as synced at once."""
    monkeypatch.setattr(Cluster, "_persist", _acknowledge_at_once)
    with pytest.raises((Violation, AssertionError)):
        for seed in range(20):
            made = cluster(seed)
            made.until(made.at_rest, 10_000)
            scene = Scene(made, Random(seed))
            for number in range(10):
                write_note(scene, number)
                made.run(3)
            for id in made.machines:
                made.power_off(id)
            made.boot()
            made.until(made.at_rest, 60_000)
            made.judge.final(holds)


def _acknowledge_at_once(self: Cluster, machine: object, order: object) -> None:
    machine.pending.append(order)  # type: ignore[attr-defined]
    done = events.DiskPersisted(order.ticket)  # type: ignore[attr-defined]
    self._later(machine, 0, lambda: self._node(machine, done))  # type: ignore[arg-type]
    self._later(machine, 60, lambda: _sync(machine, order))  # type: ignore[arg-type]


def _sync(machine: object, order: object) -> None:
    if order in machine.pending:  # type: ignore[attr-defined]
        machine.pending.remove(order)  # type: ignore[attr-defined]
        machine.disk.write(order)  # type: ignore[attr-defined]


def test_the_key_changes_under_load_without_a_change_of_view():
    made = cluster(faults=Faults(loss=0.02))
    made.until(made.at_rest, 20_000)
    scenes = [
        m.node.member.cluster_state for m in made.machines.values() if m.node and m.node.member
    ]
    before = {cluster_state.view for cluster_state in scenes}

    rotating = made.ask(2, KeyRotate())
    for number in range(40):
        made.commit(1 + number % 3, lambda tree, at=number: tree.set("crm_feature_set", f"3.{at}"))
        made.run(500)

    assert rotating.ok is not None
    assert {cluster_state.view for cluster_state in scenes} == before
    keys = {machine.disk.keys for machine in made.machines.values()}
    assert len(keys) == 1 and len(keys.pop()) == 1
    assert not scenes[0].ledger.trust.overlaps


def test_a_lock_of_a_lost_node_is_given_on_only_once_that_is_fenced():
    made = cluster()
    made.until(made.at_rest, 10_000)
    first = made.ask(3, LockAcquire("x"))
    made.until(lambda: bool(first.replies), 5_000)
    second = made.ask(1, LockAcquire("x"))
    made.run(500)
    assert not second.replies

    made.power_off(3)
    made.until(lambda: bool(second.replies), 60_000)

    tokens = [call.replies[0]["progress"]["token"] for call in (first, second)]
    assert tokens[0] < tokens[1]
    assert [(name, action) for _, name, action in made.judge.fencings] == [("n3", "reboot")]


def test_members_of_a_group_see_the_same_messages_in_the_same_order():
    made = cluster(faults=Faults(loss=0.05))
    made.until(made.at_rest, 20_000)
    watchers = [made.ask(id, GroupJoin("g")) for id in (1, 2, 3)]
    made.until(lambda: all(len(each.replies) for each in watchers), 5_000)
    made.run(500)
    senders = list(made.calls)[-3:]
    for number in range(30):
        client = senders[number % 3]
        machine = made.machines[made.calls[client].machine]
        made.ask_as(machine.id, client[0], GroupSend("g", b"%d" % number))
    made.run(3_000)

    heard = [
        [reply["progress"]["message"] for reply in each.replies if "message" in reply["progress"]]
        for each in watchers
    ]
    assert len(heard[0]) == 30
    assert heard[0] == heard[1] == heard[2]


def test_messages_to_a_group_take_the_shortcut_and_hide_no_deadline_of_the_ring():
    made = cluster()
    made.until(made.at_rest, 20_000)
    watcher = made.ask(2, GroupJoin("g"))
    made.until(lambda: bool(watcher.replies), 5_000)
    client, _ = list(made.calls)[-1]
    quiet = 0
    for number in range(100):
        made.ask_as(2, client, GroupSend("g", b"%d" % number))
        made.run(7)
        for machine in made.machines.values():
            assert machine.node is not None and machine.node.member is not None
            member = machine.node.member
            quiet += machine.node.shortcut.groups is not None
            log_due_ms = member.ring.log.deadline_ms
            due_ms = earlier(log_due_ms, member.ring._quorum_until_ms)
            assert member.ring.deadline_ms == earlier(member.ring.views.deadline_ms, due_ms)
    assert quiet > 200
    assert len(watcher.replies) == 101


def test_a_node_restored_from_an_old_backup_votes_for_nothing_until_it_has_the_log_anew():
    made = Cluster(11, 3, resources=RESOURCES)
    made.boot()
    made.until(made.at_rest, 40_000)
    backup = deepcopy(made.machines[3].disk)
    for _ in range(3):
        made.power_off(3)
        made.run(500)
        made.boot(3)
        made.until(made.at_rest, 60_000)
    call = made.commit(1, lambda tree: tree.set("remote-tls-port", "0"))
    made.until(lambda: call.done, 10_000)
    made.power_off(3)
    made.machines[3].disk = backup
    made.judge.restored(made.machines[3])
    made.boot(3)
    made.until(made.at_rest, 120_000)
    story = "\n".join(made.story)
    assert "other nodes have seen a newer state of this node" in story
    assert "copying the replicated log from the leader" in story
    node = made.machines[3].node
    assert node is not None and node.member is not None
    assert node.member.boot.counter > 1 << 16
    assert made.machines[3].disk.damage is Damage.CLEAN


def test_what_no_message_carries_is_refused_in_words_and_ends_nobody():
    made = cluster()
    made.until(made.at_rest, 40_000)
    leader = made.machines[1].node.member.cluster_state.leader  # type: ignore[union-attr]
    follower = next(id for id in made.machines if id != leader)
    noise = Random(1).randbytes(1_500_000)
    for id in (leader, follower):
        joined = made.ask(id, GroupJoin("g"))
        made.until(lambda c=joined: bool(c.replies), 10_000)  # type: ignore[misc]
        sent = made.ask_as(id, made._clients, GroupSend("g", noise))
        changed = made.commit(id, lambda tree: tree.set("validate-with", noise.hex()))
        made.until(lambda c=sent, d=changed: c.done and d.done, 10_000)  # type: ignore[misc]
        assert "the message is too large" in str(sent.replies[-1]["error"])
        assert "error" in changed.replies[-1]
    assert all(machine.is_up for machine in made.machines.values())
