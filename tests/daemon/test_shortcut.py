"""The shortcut of groups' messages changes nothing that a client can see."""

from __future__ import annotations

from random import Random

import pytest

from pcsx.common.group_wire import NO_ANSWER
from pcsx.daemon import events, node
from pcsx.daemon.group_shortcut import GroupShortcut
from pcsx.daemon.member.member import Member
from pcsx.daemon.services.interface import UNORDERED_MAX
from pcsx.daemon.state.compression import PACK_FROM
from pcsx.protocol import GroupJoin, GroupLeave, GroupSend, StoreSet
from pcsx.values import earlier
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Call, Cluster
from tests.sim.faults import Faults


def cluster(seed: int = 1) -> Cluster:
    made = Cluster(seed, 3, resources=RESOURCES)
    made.boot()
    made.until(made.at_rest, 40_000)
    return made


def talk(seed: int) -> list[list[dict]]:
    """Return all replies to clients that join, leave, send and end at random."""
    made = cluster(seed)
    chance = Random(seed)
    made.faults = Faults(loss=0.02 * (seed % 2), duplicate=0.02)
    clients = []
    for id in (1, 1, 2, 2, 3):
        made.ask(id, GroupJoin("a"))
        clients.append((id, made._clients))
    for number in range(600):
        id, client = chance.choice(clients)
        group = chance.choice("aaab")
        draw = chance.random()
        if draw < 0.05:
            made.ask_as(id, client, chance.choice((GroupJoin, GroupJoin, GroupLeave))(group))
        elif draw < 0.06:
            made.ask_as(id, client, StoreSet("view.shared.x", "str", str(number)))
        elif draw < 0.07:
            made.hand(made.machines[id], events.ClientGone(client))
            clients.remove((id, client))
            made.ask(id, GroupJoin("a"))
            clients.append((id, made._clients))
        else:
            size = chance.choices((0, 200, 3000, PACK_FROM - 30, PACK_FROM), (5, 20, 5, 1, 1))[0]
            text = b"%d" % number + bytes(size)
            made.ask_as(id, client, GroupSend(group, text, safe=draw > 0.97))
        if number == 500:
            made.power_off(1 + seed % 3)
            clients = [each for each in clients if each[0] != 1 + seed % 3]
        made.run(chance.choice((0, 0, 1, 1, 3, 30)))
    made.run(10_000)
    return [
        [{key: value for key, value in reply.items() if key != "id"} for reply in call.replies]
        for call in made.calls.values()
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


def sender(made: Cluster, id: int, caller: events.Caller):
    """Return a function that sends to a group as *caller*, once the shortcut is in use."""
    made.ask(id, GroupJoin("g"))
    client = made._clients
    machine = made.machines[id]

    def send() -> Call:
        number = len(made.calls) + 2
        request = GroupSend("g", b"x")
        call = made.calls[client, number] = Call(id, request.to_json())
        made._node(machine, events.Requested(client, number, request, caller))
        return call

    for _ in range(3):
        made.run(100)
        send()
    assert machine.node.shortcut.groups is not None
    return send


def test_access_lists_apply_to_the_next_message():
    made = cluster()
    send = sender(made, 2, events.Caller(1000, 1000, 7, "app"))

    def enable(tree) -> None:
        options = tree.find("configuration/crm_config")
        pairs = options.makeelement("cluster_property_set", {"id": "acl"})
        pair = {"id": "acl-on", "name": "enable-acl", "value": "true"}
        pairs.append(pairs.makeelement("nvpair", pair))
        options.append(pairs)

    before = send()
    change = made.commit(1, enable)
    made.run(1000)
    assert before.ok and change.ok
    assert made.machines[2].node.shortcut.groups is not None
    assert send().replies[0]["error"]["code"] == "not-authorised"


def test_messages_beyond_the_bound_are_refused():
    made = cluster()
    send = sender(made, 2, events.Caller(0, 0, 1, "root"))
    made.run(100)
    calls = [send() for _ in range(UNORDERED_MAX + 1)]
    assert "too many messages" in calls.pop().replies[0]["error"]["message"]
    made.run(1000)
    assert all(call.ok for call in calls)


def test_safe_large_and_misdirected_messages_are_left_to_the_long_way():
    made = cluster()
    root = events.Caller(0, 0, 1, "root")
    sender(made, 2, root)
    brain = made.machines[2].node
    for request in (
        GroupSend("g", b"x", safe=True),
        GroupSend("other", b"x"),
        GroupSend("g", bytes(PACK_FROM)),
    ):
        event = events.Requested(made._clients, NO_ANSWER, request, root)
        assert brain.shortcut.groups.step(event, brain.life_cycle.now.ms, False) is None


def test_its_deadline_is_that_of_the_whole_node():
    made = cluster()
    send = sender(made, 2, events.Caller(0, 0, 1, "root"))
    for turn in range(200):
        if turn < 100:
            send()
        made.run(7 if turn < 100 else 310)
        for brain in (machine.node for machine in made.machines.values()):
            due_ms = earlier(brain._own_deadline_ms(), brain.member.deadline_ms)
            assert brain.shortcut.deadline_ms == due_ms


def test_rounds_of_an_idle_cluster_reach_no_part(monkeypatch):
    made = cluster()
    long_way = []
    step = Member.step
    made.run(5000)
    monkeypatch.setattr(Member, "step", lambda *given: long_way.append(given[1]) or step(*given))
    made.run(20_000)
    assert not [event for event in long_way if isinstance(event, events.HeartSays)]
    assert len(long_way) < 30


def test_a_node_without_groups_makes_none():
    made = cluster()
    made.run(2000)
    assert all(machine.node.shortcut.groups is None for machine in made.machines.values())
