"""Process groups across bridges see messages and membership changes in one order."""

from collections import deque
from random import Random

import pytest

from pcsx.corosync.processes import (
    Activated,
    Configuration,
    Delivered,
    MembersChanged,
    ProcessChange,
    ProcessGroups,
    SendToBridges,
    is_for_members,
)


class Ring:
    """Bridges of some nodes; each side of a split has an order of its own.

    Unless *all_hear*, nodes without programs get no messages that are only for members.
    """

    def __init__(self, count, chance=None, all_hear=True):
        self.chance = chance or Random(0)
        self.all_hear = all_hear
        self.bridges = {node: ProcessGroups(node) for node in range(1, count + 1)}
        self.keys = dict.fromkeys(self.bridges, 1)
        self.received = {node: [] for node in self.bridges}
        self.sides = []
        self.queues = {}
        self.epoch = 0
        self.split([set(self.bridges)])

    def split(self, sides):
        """Begin views of *sides*. What was not delivered by then is sent anew by its senders."""
        old = self.sides
        queues = self.queues
        self.sides = [frozenset(side) for side in sides if side]
        self.queues = {side: deque() for side in self.sides}
        for side in self.sides:
            for was in old:
                near = was & side
                queue = queues[was]
                upto = self.chance.randint(0, len(queue)) if near else 0
                for at, (bridge, message) in enumerate(list(queue)):
                    if at < upto:
                        self.hand(near, bridge, message)
                    elif bridge[0] in near:
                        self.queues[side].append((bridge, message))
        for side in self.sides:
            self.epoch += 1
            near = {node: next((was & side for was in old if node in was), {node}) for node in side}
            for node in sorted(side):
                self.take(node, self.bridges[node].configure(self.view(side), near[node]))

    def view(self, side):
        bridges = frozenset((node, self.keys[node]) for node in side)
        return Configuration(self.epoch, min(side), tuple(sorted(side)), bridges)

    def restart(self, node):
        """End the bridge of *node*, with its programs, and start another."""
        self.keys[node] += 1
        self.bridges[node] = ProcessGroups(node)
        self.received[node] = []
        (side,) = [side for side in self.sides if node in side]
        kept = [(key, text) for key, text in self.queues[side] if key[0] != node]
        self.queues[side] = deque(kept)
        for each in sorted(side):
            self.take(each, self.bridges[each].configure(self.view(side)))

    def take(self, node, effects):
        for effect in effects:
            if isinstance(effect, SendToBridges):
                (side,) = [side for side in self.sides if node in side]
                self.queues[side].append(((node, self.keys[node]), effect.message))
            else:
                self.received[node].append(effect)

    def deliver(self, side, count=10**6):
        queue = self.queues[side]
        while queue and count:
            count -= 1
            bridge, message = queue.popleft()
            self.hand(side, bridge, message)

    def hand(self, nodes, bridge, message):
        for node in sorted(nodes):
            if self.all_hear or not is_for_members(message) or self.has_programs(node):
                self.take(node, self.bridges[node].receive(bridge, message))

    def has_programs(self, node):
        """Return whether a program of *node* is in a group, joins one or leaves one."""
        bridge = self.bridges[node]
        here = {member[0] for members in bridge.groups.values() for member in members}
        return node in here or bool(bridge._announced)

    def rest(self):
        for side in self.sides:
            self.deliver(side)


def test_all_processes_get_the_same_order():
    ring = Ring(3)
    ring.rest()
    ring.take(1, ring.bridges[1].join(b"g", 11))
    ring.take(2, ring.bridges[2].join(b"g", 22))
    ring.take(2, ring.bridges[2].send(b"g", 22, b"x" * 2_000_000))
    ring.take(1, ring.bridges[1].leave(b"g", 11, died=False))
    ring.rest()
    assert ring.received[1] == ring.received[2] == ring.received[3]
    joined, second, heard, left = ring.received[3][-4:]
    assert joined.members == ((1, 11),) and second.members == ((1, 11), (2, 22))
    assert heard == Delivered(b"g", (2, 22), b"x" * 2_000_000)
    assert (left.left, left.reason) == (((1, 11),), ProcessChange.LEAVE)


def test_node_without_programs_needs_no_messages_for_members():
    ring = Ring(2, all_hear=False)
    ring.rest()
    ring.take(1, ring.bridges[1].join(b"g", 11))
    ring.take(1, ring.bridges[1].send(b"g", 11, b"x"))
    ring.rest()
    assert ring.received[1] == [*ring.received[2], Delivered(b"g", (1, 11), b"x")]


def test_node_that_returns_at_once_is_reported_as_lost_and_new():
    ring = Ring(3)
    ring.rest()
    for node in (1, 2, 3):
        ring.take(node, ring.bridges[node].join(b"g", node))
    ring.rest()
    ring.split([{1, 2}, {3}])
    ring.split([{1, 2, 3}])
    ring.rest()
    lost, come, active = ring.received[1][-3:]
    assert (lost.left, lost.reason) == (((3, 3),), ProcessChange.NODE_DOWN)
    assert (come.joined, come.reason) == (((3, 3),), ProcessChange.NODE_UP)
    assert isinstance(active, Activated)
    changes = [each for each in ring.received[3] if isinstance(each, MembersChanged)]
    assert ((1, 1), (2, 2)) in [each.left for each in changes]
    assert all(len(bridge.groups[b"g"]) == 3 for bridge in ring.bridges.values())


@pytest.mark.parametrize("seed", range(60))
def test_processes_in_one_view_agree(seed):
    ring = lived(seed)
    _check_logs(ring)
    alone = lived(seed, all_hear=False)
    for node, received in alone.received.items():
        assert list(_sent_to_programs(node, received)) == list(
            _sent_to_programs(node, ring.received[node])
        )


def lived(seed, all_hear=True):
    """Return a ring after a random life; see `Ring` for *all_hear*."""
    chance = Random(seed)
    ring = Ring(4, chance, all_hear)
    ring.rest()
    programs = {node: set() for node in ring.bridges}
    for step in range(60):
        node = chance.randint(1, 4)
        bridge = ring.bridges[node]
        pid = 10 * node + chance.randint(0, 1)
        match chance.choice("jjlsssssxrd"):
            case "j" if pid not in programs[node]:
                programs[node].add(pid)
                ring.take(node, bridge.join(b"g", pid))
            case "l" if pid in programs[node]:
                programs[node].discard(pid)
                ring.take(node, bridge.leave(b"g", pid, died=chance.random() < 0.5))
            case "s" if pid in programs[node]:
                size = 2_000_000 if step % 7 == 0 else 0  # some messages have several parts
                ring.take(node, bridge.send(b"g", pid, b"%d" % step + bytes(size)))
            case "x":
                here = {each for each in ring.bridges if chance.random() < 0.6}
                ring.split([here, set(ring.bridges) - here])
            case "r":
                programs[node] = set()
                ring.restart(node)
            case "d":
                ring.deliver(chance.choice(ring.sides), chance.randint(1, 6))
        for side in ring.sides:
            if chance.random() < 0.3:
                ring.deliver(side)
    ring.split([set(ring.bridges)])
    ring.rest()
    wanted = {(node, pid) for node, pids in programs.items() for pid in pids}
    for bridge in ring.bridges.values():
        assert bridge.settled and bridge.groups.get(b"g", set()) == wanted
    return ring


def _sent_to_programs(node, received):
    """Yield what programs of *node* get to know: messages only while one of them is a member."""
    here = set()
    for effect in received:
        if isinstance(effect, MembersChanged):
            here = {member for member in effect.members if member[0] == node}
        if here or not isinstance(effect, Delivered):
            yield effect


def _check_logs(ring):
    """Each member sees changes that fit those before, and messages of members alone."""
    for received in ring.received.values():
        members = set()
        for effect in received:
            if isinstance(effect, MembersChanged):
                assert not members & set(effect.joined) and members >= set(effect.left)
                members = (members | set(effect.joined)) - set(effect.left)
                assert members == set(effect.members)
            elif isinstance(effect, Delivered):
                assert effect.sender in members
