"""Messages of groups keep their order on the direct path, beside it, and without it."""

from random import Random

import pytest

from pcsx.protocol import GroupJoin, GroupSend
from pcsx.ring.transport.direct import DIRECT_MAX
from pcsx.ring.transport.session import REKEY_MS
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults


class Talkers:
    """A cluster with a member of one group on each node."""

    def __init__(self, seed: int = 1, count: int = 3, **options) -> None:
        self.made = cluster = Cluster(seed, count, resources=RESOURCES, **options)
        cluster.boot()
        cluster.until(cluster.at_rest, 40_000)
        self.joins = {
            id: (cluster.ask(id, GroupJoin("g")), cluster._clients) for id in cluster.machines
        }
        self.sent = {id: [] for id in cluster.machines}
        cluster.run(500)
        for id in cluster.machines:
            self.send(id)
        cluster.run(1000)

    def send(self, id: int, filler: bytes = b"") -> None:
        self.sent[id].append(b"%d %d " % (id, len(self.sent[id])) + filler)
        self.made.ask_as(id, self.joins[id][1], GroupSend("g", self.sent[id][-1]))

    def heard(self, id: int) -> list[bytes]:
        lines = [reply["progress"] for reply in self.joins[id][0].replies]
        return [line["message"] for line in lines if "message" in line]

    def check(self, *ids: int) -> None:
        """Assert that *ids* got all messages of each other, in one order and in the senders'."""
        for id in ids:
            assert self.heard(id) == self.heard(ids[0])
            assert [text for text in self.heard(id) if int(text[:2]) == id] == self.sent[id]

    def check_without_hearts(self) -> None:
        for machine in self.made.machines.values():
            machine.hung_ms["heart"] = self.made.now_ms + 50
        self.send(2)
        self.made.run(15)
        self.check(1, 2, 3)


def test_messages_need_no_heart_also_with_the_next_keys():
    talkers = Talkers()
    talkers.check_without_hearts()
    talkers.made.run(REKEY_MS + 30_000)
    talkers.check_without_hearts()


def test_a_cluster_without_groups_gives_its_brains_no_session():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    assert not any(machine.heart.ring.reads_direct for machine in cluster.machines.values())


def test_messages_arrive_although_the_path_loses_everything(monkeypatch):
    talkers = Talkers()
    monkeypatch.setattr(talkers.made, "_receive_direct", lambda *_: None)
    for number in range(30):
        talkers.send(1 + number % 3)
        talkers.made.run(5)
    talkers.made.run(2000)
    talkers.check(1, 2, 3)
    orders = [machine.node.member.ring.views.order for machine in talkers.made.members()]
    assert [order.deadline_ms for order in orders] == [None] * 3


def test_a_message_that_passes_an_earlier_one_is_not_sent_again():
    talkers = Talkers(faults=Faults(delay_ms=(1, 1)))
    talkers.made.machines[2].hung_ms["heart"] = talkers.made.now_ms + 5
    talkers.send(2, Random(1).randbytes(DIRECT_MAX))
    talkers.made.run(1)
    talkers.send(2)
    talkers.made.run(15)
    talkers.check(1, 2, 3)


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.sample(3)
def test_the_order_holds_on_a_bad_network_while_a_node_is_lost(seed: int):
    talkers = Talkers(seed, 4)
    chance = Random(seed)
    made = talkers.made
    living = [1, 2, 3, 4]
    made.faults = Faults(loss=0.03, duplicate=0.05, corrupt=0.01, long_ms=40)
    for number in range(200):
        if number == 100:
            made.power_off(living.pop(seed % 4))
        talkers.send(chance.choice(living), chance.randbytes(chance.choice((0, 0, 200, 3000))))
        made.run(chance.choice((0, 1, 5, 150)))
    made.faults = Faults()
    made.run(10_000)
    talkers.check(*living)
