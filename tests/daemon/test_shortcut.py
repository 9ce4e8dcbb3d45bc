"""The fast path for group messages changes nothing that a client can see."""

from random import Random

import pytest

from pcsx.daemon import events, node
from pcsx.daemon.group_shortcut import GroupShortcut
from pcsx.daemon.member.member import Member
from pcsx.daemon.services.interface import UNORDERED_MAX
from pcsx.daemon.state.compression import PACK_FROM
from pcsx.group_wire import NO_ANSWER
from pcsx.protocol import GroupJoin, GroupLeave, GroupSend, StoreSet
from pcsx.ring.port import FromHeart
from pcsx.values import earlier
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Call, Cluster
from tests.sim.faults import Faults


def start_cluster(seed: int = 1) -> Cluster:
    cluster = Cluster(seed, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def talk(seed: int) -> list[list[dict]]:
    """Return all replies to clients that join, leave, send and end at random."""
    cluster = start_cluster(seed)
    chance = Random(seed)
    cluster.faults = Faults(loss=0.02 * (seed % 2), duplicate=0.02)
    clients = []
    for id in (1, 1, 2, 2, 3):
        cluster.ask(id, GroupJoin("a"))
        clients.append((id, cluster._clients))
    for number in range(600):
        id, client = chance.choice(clients)
        group = chance.choice("aaab")
        draw = chance.random()
        if draw < 0.05:
            cluster.ask_as(id, client, chance.choice((GroupJoin, GroupJoin, GroupLeave))(group))
        elif draw < 0.06:
            cluster.ask_as(id, client, StoreSet("view.shared.x", "str", str(number)))
        elif draw < 0.07:
            cluster.deliver(cluster.machines[id], events.ClientGone(client))
            clients.remove((id, client))
            cluster.ask(id, GroupJoin("a"))
            clients.append((id, cluster._clients))
        else:
            size = chance.choices((0, 200, 3000, PACK_FROM - 30, PACK_FROM), (5, 20, 5, 1, 1))[0]
            text = b"%d" % number + bytes(size)
            cluster.ask_as(id, client, GroupSend(group, text, safe=draw > 0.97))
        if number == 500:
            cluster.power_off(1 + seed % 3)
            clients = [each for each in clients if each[0] != 1 + seed % 3]
        cluster.run(chance.choice((0, 0, 1, 1, 3, 30)))
    cluster.run(10_000)
    return [
        [{key: value for key, value in reply.items() if key != "id"} for reply in call.replies]
        for call in cluster.calls.values()
    ]


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.sample(3)
def test_clients_get_the_same_replies_with_and_without_it(seed, monkeypatch):
    taken = []
    step = GroupShortcut.step

    def counted(*arguments):
        effects = step(*arguments)
        taken.extend(effects or ())
        return effects

    monkeypatch.setattr(GroupShortcut, "step", counted)
    short = talk(seed)
    assert len(taken) > 300
    monkeypatch.setattr(node, "Shortcut", lambda *_: None)
    assert talk(seed) == short


def sender(cluster: Cluster, id: int, caller: events.Caller):
    """Return a function that sends to a group as *caller*, once the shortcut is in use."""
    cluster.ask(id, GroupJoin("g"))
    client = cluster._clients
    machine = cluster.machines[id]

    def send() -> Call:
        number = len(cluster.calls) + 2
        request = GroupSend("g", b"x")
        call = cluster.calls[client, number] = Call(id, request.to_json())
        cluster._step_node(machine, events.Requested(client, number, request, caller))
        return call

    for _ in range(3):
        cluster.run(100)
        send()
    assert machine.node.shortcut.groups is not None
    return send


def test_access_lists_apply_to_the_next_message():
    cluster = start_cluster()
    send = sender(cluster, 2, events.Caller(1000, 1000, 7, "app"))

    def enable(tree) -> None:
        options = tree.find("configuration/crm_config")
        pairs = options.makeelement("cluster_property_set", {"id": "acl"})
        pair = {"id": "acl-on", "name": "enable-acl", "value": "true"}
        pairs.append(pairs.makeelement("nvpair", pair))
        options.append(pairs)

    before = send()
    change = cluster.commit(1, enable)
    cluster.run(1000)
    assert before.ok and change.ok
    assert cluster.machines[2].node.shortcut.groups is not None
    assert send().replies[0]["error"]["code"] == "not-authorised"


def test_messages_beyond_the_bound_are_refused():
    cluster = start_cluster()
    send = sender(cluster, 2, events.Caller(0, 0, 1, "root"))
    cluster.run(100)
    calls = [send() for _ in range(UNORDERED_MAX + 1)]
    assert "too many messages" in calls.pop().replies[0]["error"]["message"]
    cluster.run(1000)
    assert all(call.ok for call in calls)


def test_safe_large_and_misdirected_messages_are_left_to_the_long_way():
    cluster = start_cluster()
    root = events.Caller(0, 0, 1, "root")
    sender(cluster, 2, root)
    brain = cluster.machines[2].node
    for request in (
        GroupSend("g", b"x", safe=True),
        GroupSend("other", b"x"),
        GroupSend("g", bytes(PACK_FROM)),
    ):
        event = events.Requested(cluster._clients, NO_ANSWER, request, root)
        assert brain.shortcut.groups.step(event, brain.life_cycle.now.ms, False) is None


def test_its_deadline_is_that_of_the_whole_node():
    cluster = start_cluster()
    send = sender(cluster, 2, events.Caller(0, 0, 1, "root"))
    for turn in range(200):
        if turn < 100:
            send()
        cluster.run(7 if turn < 100 else 310)
        for brain in (machine.node for machine in cluster.machines.values()):
            due_ms = earlier(brain._own_deadline_ms(), brain.member.deadline_ms)
            assert brain.shortcut.deadline_ms == due_ms


def test_rounds_of_an_idle_cluster_reach_no_part(monkeypatch):
    cluster = start_cluster()
    long_way = []
    step = Member.step
    cluster.run(5000)
    monkeypatch.setattr(Member, "step", lambda *given: long_way.append(given[1]) or step(*given))
    cluster.run(20_000)
    assert not [event for event in long_way if isinstance(event, FromHeart)]
    assert len(long_way) < 30


def test_a_node_without_groups_makes_none():
    cluster = start_cluster()
    cluster.run(2000)
    assert all(machine.node.shortcut.groups is None for machine in cluster.machines.values())
