"""TCP dialogues between the real parts, with some messages spoiled before they are sealed."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import count
from random import Random
from unittest.mock import patch

from pcsx.daemon.effects import CloseStream, SendStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, LocalEndpoint
from pcsx.daemon.witness.line import Enrolment
from pcsx.protocol import ClusterJoin, ClusterToken, NodeStart, NodeStop, RemoteAdd, Tool
from pcsx.ring.config import Address
from pcsx.ring.messages import Vote, encode
from pcsx.ring.transport.first_trust import TrustChannel
from tests.daemon.joining.setup_network import SetupNetwork
from tests.daemon.witness.witness_support import PAIR, TOKEN, Stand
from tests.fuzz.inputs.odd import spoiled_bytes, spoiled_json
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import identity_of
from tests.sim.remotes.world import RemoteCluster

QUESTIONS = (
    '{"ask": "recall", "lineage": 7, "lost": [0], "link": 0, "address": "10.0.0.9"}',
    '{"ask": "snapshot", "lineage": 7, "index": 0, "raw": true}',
    '{"ask": "rejoin", "lineage": 6}',
    '{"ask": "start", "lineage": 7, "force": false}',
    '{"ask": "forgotten"}',
    '{"ask": "present", "over": 0}',
    '{"ask": "survey"}',
)


@contextmanager
def spoiling(chance: Random, share: float) -> Iterator[list[bytes]]:
    """Spoil this *share* of all messages; the list gets each spoiled one."""
    seal = TrustChannel.seal
    spoiled = []

    def spoil(channel: TrustChannel, payload: bytes) -> bytes:
        if chance.random() < share:
            is_json = payload.startswith(b"{") and chance.random() < 0.95
            payload = (
                spoiled_json(chance, payload).encode()
                if is_json
                else spoiled_bytes(chance, payload)
            )
            spoiled.append(payload)
        return seal(channel, payload)

    with patch.object(TrustChannel, "seal", spoil):
        yield spoiled


def with_remote(chance: Random) -> RemoteCluster:
    """Return a cluster of n1 and n2 with the remote node n3, and n4 waiting to join a cluster."""
    cluster = RemoteCluster(chance.getrandbits(32), 2, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.prefer("db", cluster.add_remote().name)
    cluster.boot(cluster.add().id)
    cluster.until(lambda: cluster.active("db") == ["n3"], 20_000)
    cluster.run(500)
    cluster.judge.fail = cluster.judge.spawned = lambda *_: None  # it expects honest nodes
    return cluster


def of_cluster(chance: Random) -> Iterator[object]:
    """Spoil what members, a remote node and a joining node say to each other."""
    cluster = with_remote(chance)
    token = cluster.ask(1, ClusterToken())
    cluster.until(lambda: token.done, 20_000)
    requests = (
        (4, ClusterJoin(token.ok["token"], ("10.0.0.4",), 2000)),
        (1, RemoteAdd("n4", "10.0.0.4")),
        (3, Tool("attrd_updater", ("-n", "a", "-U", "1"))),
        (3, Tool("crm_resource", ("-R",))),
        (2, NodeStop()),
        (1, NodeStart(("n2",))),
    )
    with spoiling(chance, chance.choice((0.1, 0.2, 0.4))) as spoiled:
        for _ in range(60):
            id, request = chance.choice(requests)
            if cluster.machines[id].is_up:
                cluster.ask(id, request)
            cluster.run(chance.choice((20, 100, 700)))
            while spoiled:
                yield spoiled.pop(0)


def of_strangers(chance: Random) -> Iterator[object]:
    """Ask a member, a remote node and a waiting node with any key, and spoil handshakes too."""
    cluster = with_remote(chance)
    numbers = count(10**6 + 1, 2)
    for _ in range(150):
        machine = cluster.machines[chance.choice((1, 3, 4))]
        key = chance.choice((identity_of(2), chance.randbytes(32), chance.randbytes(32)))
        own = Credentials(LocalEndpoint("x", "", 5450, key, "0"), chance.randbytes)
        channel = chance.choice((*[own.by_node_key("c" * 32)] * 6, own.by_token(TOKEN)))
        dialogue = Dialogue(numbers, [Address("10.0.0.1", 5450)], channel)
        dialogue.connect()
        stream = dialogue.stream
        question = spoiled_json(chance, chance.choice(QUESTIONS))
        yield question
        now = machine.clock.now(cluster.now_ms)
        machine.node.step(StreamOpened(stream, "10.0.0.99", True), now)
        sent = dialogue.step(StreamOpened(stream, "10.0.0.1", False)).effects
        while sent and isinstance(sent[0], SendStream):
            data = sent.pop(0).data
            data = spoiled_bytes(chance, data) if chance.random() < 0.05 else data
            for effect in machine.node.step(StreamData(stream, data), now):
                if isinstance(effect, SendStream) and effect.stream == stream:
                    heard = dialogue.step(StreamData(stream, effect.data))
                    sent += heard.effects + (
                        dialogue.send(question.encode()) if heard.proven else []
                    )
                    assert key == identity_of(2) or not {"keys", "state"} & {*(heard.message or ())}
                elif isinstance(effect, CloseStream) and effect.stream == stream:
                    sent = []
        machine.node.step(StreamClosed(stream), now)


def of_founder(chance: Random) -> Iterator[object]:
    """Spoil what a founder and the waiting nodes say to each other."""
    for _ in range(30):
        with spoiling(chance, 0.15) as spoiled:
            SetupNetwork("n1", "n2", "n3").found()
        yield from spoiled


def of_witness(chance: Random) -> Iterator[object]:
    """Spoil what nodes, strangers and a witness say to each other."""
    for _ in range(15):
        stand = Stand()
        with spoiling(chance, 0.2) as spoiled:
            config = replace(PAIR, witness=None)
            enrolment = Enrolment(TOKEN, stand.own("n1"), count(2, 2), config, 4)
            stand.do(enrolment, enrolment.begin(stand.now()))
            witness = getattr(stand.got.get(id(enrolment), [None])[0], "witness", PAIR.witness)
            for index, name in enumerate(("n1", "n2", "n9", "n1"), 5):
                line = stand.line(name, replace(PAIR, witness=witness))
                stand.poll(line, replace(PAIR, witness=witness), index=index)
                stand.do(line, line.send(encode(Vote(index, 1, 1, 0))))
        yield from spoiled
