"""During a rotation of the cluster key, all nodes can always decrypt each other's messages."""

from datetime import UTC, datetime
from hashlib import sha256
from random import Random

import pytest

from pcsx.daemon.keys.cluster_key import (
    OVERLAP_MS,
    CommitKeyFact,
    OfferKey,
    ReportKeyHeld,
    Rotation,
    StoreClusterKeys,
    UseClusterKeys,
)
from pcsx.daemon.state.tokens import (
    KeyActive,
    KeyAndTokenState,
    KeyPrepared,
    KeyRetired,
    TokenMade,
    TokenUsed,
)
from pcsx.values import Now

OLD = b"o" * 32
NEW = b"n" * 32


class RotatingNodes:
    """Some nodes, a log that decides what the leader proposes, and words in one order."""

    def __init__(self, count: int, seed: int = 0) -> None:
        self.nodes = {id: Rotation(id, (OLD,)) for id in range(1, count + 1)}
        self.trust = KeyAndTokenState()
        self.leader = 1
        self.up = set(self.nodes)
        self.ms = 0
        self.random = Random(seed)
        self.uses = dict.fromkeys(self.nodes, (OLD,))
        self.facts: list[str] = []

    @property
    def now(self) -> Now:
        return Now(self.ms, datetime(2030, 1, 1, tzinfo=UTC))

    def do(self, node: int, effects: list[object]) -> None:
        todo = [(node, effect) for effect in effects]
        while todo:
            # Nodes go on in any order; what one node does stays in its own.
            who = self.random.choice(sorted({node for node, _ in todo}))
            effect = todo.pop(next(at for at, (node, _) in enumerate(todo) if node == who))[1]
            part = self.nodes[who]
            match effect:
                case OfferKey(to, key) if to in self.up:
                    todo += [(to, each) for each in self.nodes[to].on_key_offered(key, self.trust)]
                case StoreClusterKeys(keys):
                    todo += [(who, each) for each in part.on_stored(keys, self.trust)]
                case UseClusterKeys(keys):
                    self.uses[who] = keys
                case ReportKeyHeld(digest, used):
                    for each in self.up:
                        self.nodes[each].record_report(who, digest, used=used)
                case CommitKeyFact(fact):
                    self.facts.append(type(fact).__name__)
                    self.trust.apply(fact)
                    for each in sorted(self.up):
                        done = self.nodes[each].apply_committed(self.trust, self.now)
                        todo += [(each, one) for one in done]
            self.all_can_speak()

    def all_can_speak(self) -> None:
        for caller in self.up:
            for called in self.up:
                assert self.uses[caller][0] in self.uses[called]

    def run(self, ms: int) -> None:
        for _ in range(0, ms, 500):
            self.ms += 500
            part = self.nodes[self.leader]
            done = part.lead(self.trust, nodes=self.nodes, members=self.up, now=self.now)
            self.do(self.leader, list(done))


@pytest.mark.parametrize("seed", range(8))
def test_the_key_changes_and_at_every_moment_all_can_call_all(seed: int) -> None:
    cluster = RotatingNodes(3, seed)

    cluster.do(1, list(cluster.nodes[1].begin(NEW, "test")))
    cluster.run(OVERLAP_MS + 3000)

    assert cluster.facts == ["KeyPrepared", "KeyActive", "KeyRetired"]
    assert set(cluster.uses.values()) == {(NEW,)}


def test_nothing_is_activated_before_the_last_node_has_the_key() -> None:
    cluster = RotatingNodes(3)
    cluster.up = {1, 2}
    cluster.do(1, list(cluster.nodes[1].begin(NEW, "test")))
    cluster.run(60_000)
    assert cluster.facts == ["KeyPrepared"]

    cluster.up = {1, 2, 3}
    for node in (1, 2, 3):
        cluster.do(node, list(cluster.nodes[node].view_changed(cluster.trust)))
    cluster.run(OVERLAP_MS + 5000)

    assert cluster.facts[-1] == "KeyRetired"


def test_a_leader_without_the_key_to_come_takes_the_preparation_back() -> None:
    cluster = RotatingNodes(2)
    fact = KeyPrepared(b"x" * 32, "the leader that had it is gone")
    cluster.trust.apply(fact)

    done = cluster.nodes[1].lead(cluster.trust, nodes=[1, 2], members=[1, 2], now=cluster.now)

    assert done == [CommitKeyFact(KeyRetired(b""))]
    cluster.do(1, list(done))
    assert cluster.trust.pending == b""


def test_a_key_that_the_log_did_not_announce_is_not_kept() -> None:
    assert Rotation(2, (OLD,)).on_key_offered(NEW, KeyAndTokenState()) == []


def test_a_token_is_good_once_and_for_its_time() -> None:
    trust = KeyAndTokenState()
    trust.apply(TokenMade(b"i" * 16, b"s" * 32, 100, "root"))

    assert KeyAndTokenState.from_json(trust.to_json()).tokens == trust.tokens
    assert [token.key_for(1, b"") for token in trust.valid(99)] == [b"s" * 32]
    assert trust.valid(100) == []
    trust.apply(TokenUsed(b"i" * 16, "n4"))
    assert trust.valid(99) == []


def test_who_was_away_goes_by_the_keys_that_a_member_gives_and_has_them_on_disk():
    back = Rotation(3, (OLD,))
    done = back.use_recovered_keys((NEW, OLD), sure=True)
    assert done == [StoreClusterKeys((NEW, OLD)), UseClusterKeys((NEW, OLD))]
    assert back.use_recovered_keys((NEW, OLD), sure=True) == []


def test_the_keys_of_who_has_no_quorum_open_too_and_only_until_it_is_known_which_do():
    ahead = Rotation(1, (NEW,))
    behind = Rotation(2, (OLD,))
    trust = KeyAndTokenState()
    trust.apply(KeyPrepared(sha256(NEW).digest(), "asked"))
    trust.apply(KeyActive(sha256(NEW).digest()))
    trust.apply(KeyRetired(sha256(NEW).digest()))

    assert ahead.use_recovered_keys((OLD,), sure=False) == [
        StoreClusterKeys((NEW, OLD)),
        UseClusterKeys((NEW, OLD)),
    ]
    assert behind.use_recovered_keys((NEW,), sure=False) == [
        StoreClusterKeys((OLD, NEW)),
        UseClusterKeys((OLD, NEW)),
    ]
    assert (
        behind.apply_committed(KeyAndTokenState(), Now(0, datetime(2030, 1, 1, tzinfo=UTC))) == []
    )

    for part in (ahead, behind):
        part.quorum_changed(quorate=True, now=Now(0, datetime(2030, 1, 1, tzinfo=UTC)))
        due_ms = part.deadline_ms(trust, leading=False)
        assert due_ms is not None
        part.tick(trust, Now(due_ms, datetime(2030, 1, 1, tzinfo=UTC)))
        assert part.keys == (NEW,) and part.deadline_ms(trust, leading=False) is None


def test_the_active_key_is_offered_to_a_member_that_does_not_have_it():
    trust = KeyAndTokenState()
    leader = Rotation(1, (NEW, OLD))
    late = Rotation(3, (OLD,))
    digest = sha256(NEW).digest()
    trust.apply(KeyPrepared(digest, "asked"))
    trust.apply(KeyActive(digest))
    now = Now(5000, datetime(2030, 1, 1, tzinfo=UTC))
    offers = leader.lead(trust, nodes=[1, 3], members=[1, 3], now=now)
    assert OfferKey(3, NEW) in offers
    assert late.on_key_offered(NEW, trust) == [
        UseClusterKeys((NEW, OLD)),
        StoreClusterKeys((NEW, OLD)),
    ]
    assert late.on_key_offered(b"x" * 32, trust) == []


def test_a_rotation_that_begins_during_an_overlap_keeps_the_previous_key() -> None:
    cluster = RotatingNodes(3)
    third = b"t" * 32
    cluster.do(1, list(cluster.nodes[1].begin(NEW, "test")))
    cluster.run(1000)
    assert cluster.facts == ["KeyPrepared", "KeyActive"]

    cluster.do(1, list(cluster.nodes[1].begin(third, "a node was removed")))
    assert cluster.nodes[1].keys == (NEW, OLD, third)
    cluster.run(1000)
    assert set(cluster.uses.values()) == {(third, NEW)}
