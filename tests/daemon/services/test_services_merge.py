"""Members of a group get the same messages between two changes of its members, at a merge too."""

from random import Random

import pytest

from pcsx.daemon.services.services import Services
from pcsx.group_wire import Arrived
from pcsx.protocol import GroupJoin, GroupLeave, GroupSend
from pcsx.ring.port import ViewId
from pcsx.ring.transport.frames import Boot

NODES = (1, 2, 3, 4)


class Nodes:
    """The services of four nodes, with one client each. The test orders their messages."""

    def __init__(self):
        self.unordered = {id: [] for id in NODES}
        self.services = {
            id: Services(id, Boot(1, id), "n{}".format, self._sender(id)) for id in NODES
        }
        self.views = dict.fromkeys(NODES, (0, ()))
        self.members = dict.fromkeys(NODES, ())
        self.heard = {id: {} for id in NODES}
        """For each message that a client got: the members of the group at that moment."""
        self.sent = {}
        self.place = self.epoch = 0
        self.view(*NODES)
        for id in NODES:
            self.join(id)
        self.settle()

    def _sender(self, id):
        return lambda data, safe: self.unordered[id].append(data) or []

    def view(self, *nodes):
        self.epoch += 1
        before = dict(self.views)
        for id in nodes:
            together = [each for each in nodes if before[each] == before[id] and before[id][0]]
            self.views[id] = self.epoch, nodes
            self.services[id].view_begins(ViewId(self.epoch, nodes[0]), nodes, {id, *together})

    def join(self, id):
        def answer(line, last):
            if isinstance(line, Arrived):
                self.heard[id][line.payload.decode()] = self.members[id]
            elif "progress" in line:
                self.members[id] = tuple(
                    int(each["node"][1]) for each in line["progress"]["members"]
                )
            return []

        self.services[id].handle_request(1, 100, GroupJoin("g"), answer)

    def send(self, id):
        text = f"{id}-{len(self.sent)}"
        self.sent[text] = id
        self.services[id].handle_request(
            1, 100, GroupSend("g", text.encode()), lambda line, last: []
        )
        return text

    def order(self, sender):
        self.place += 1
        data = self.unordered[sender].pop(0)
        for id in self.views[sender][1]:
            self.services[id].receive(sender, data, self.place)

    def settle(self):
        for id in NODES:
            while self.unordered[id]:
                self.order(id)

    def split(self):
        self.view(1, 2)
        self.view(3, 4)
        self.settle()


def test_a_message_from_before_the_merge_stays_in_its_partition():
    nodes = Nodes()
    nodes.split()
    early = nodes.send(3)
    nodes.view(*NODES)
    late = nodes.send(1)
    nodes.settle()
    assert [nodes.heard[id].get(early) for id in NODES] == [None, None, (3, 4), (3, 4)]
    assert [nodes.heard[id].get(late) for id in NODES] == [NODES] * 4


def test_a_process_that_sends_and_leaves_at_a_merge_is_heard_by_its_partition():
    nodes = Nodes()
    nodes.split()
    last = nodes.send(3)
    nodes.services[3].handle_request(1, 100, GroupLeave("g"), lambda line, last: [])
    nodes.view(*NODES)
    nodes.settle()
    assert nodes.heard[4][last] == (3, 4)
    assert [nodes.members[id] for id in (1, 2, 4)] == [(1, 2, 4)] * 3


def test_a_node_that_was_in_another_view_meanwhile_leaves_and_joins_again():
    nodes = Nodes()
    nodes.view(4)
    nodes.view(*NODES)
    assert nodes.members == {1: (1, 2, 3), 2: (1, 2, 3), 3: (1, 2, 3), 4: (4,)}
    nodes.settle()
    assert nodes.members == dict.fromkeys(NODES, NODES)


@pytest.mark.parametrize("seed", range(40))
def test_each_member_gets_a_message_with_the_same_members_however_views_change(seed):
    chance = Random(seed)
    nodes = Nodes()
    for _ in range(12):
        mixed = chance.sample(NODES, 4)
        cut = chance.randrange(4)
        for part in filter(None, (mixed[:cut], mixed[cut:])):
            nodes.view(*sorted(part))
        for _ in range(chance.randrange(25)):
            id = chance.choice(NODES)
            if chance.random() < 0.3:
                nodes.send(id)
            elif nodes.unordered[id]:
                nodes.order(id)
    nodes.view(*NODES)
    nodes.settle()
    assert nodes.members == dict.fromkeys(NODES, NODES)
    for text, sender in nodes.sent.items():
        members = nodes.heard[sender][text]
        got = {id: nodes.heard[id][text] for id in NODES if text in nodes.heard[id]}
        assert got == dict.fromkeys(members, members), text
