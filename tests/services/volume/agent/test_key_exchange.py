"""Two ends agree on keys through any faults, and never install one twice."""

import random
from dataclasses import dataclass, field

import pytest

from pcsx.services.volume.agent.ipsec import SecurityAssociation
from pcsx.services.volume.agent.key_exchange import (
    OLD_KEY_GRACE_S,
    REKEY_PACKETS,
    KeyMemory,
    LinkEnds,
    LinkOffer,
    plan_keys,
)

A = bytes((192, 0, 2, 1))
B = bytes((192, 0, 2, 2))
C = bytes((192, 0, 2, 3))


@dataclass
class End:
    """A node's agent and kernel."""

    address: bytes
    cluster_key: bytes = b"1" * 32
    memory: KeyMemory = field(default_factory=KeyMemory)
    keys: dict[SecurityAssociation, bytes] = field(default_factory=dict)
    packets: dict[SecurityAssociation, int] = field(default_factory=dict)
    offers: list[str] = field(default_factory=lambda: [""])
    ever_installed: set[bytes] = field(default_factory=set)
    is_agreed: bool = False

    def call(self, peer: End, *, offer: str | None = None, now: float = 0) -> None:
        plan = plan_keys(
            LinkEnds("shop", 7800, self.address, peer.address),
            self.cluster_key,
            self.memory,
            packets={sa: self.packets.get(sa, 0) for sa in self.keys},
            peer_offer=LinkOffer.parse(peer.offers[-1] if offer is None else offer),
            fresh_nonce=random.randbytes(16).hex(),
            now=now,
        )
        for key in plan.add.values():
            assert key not in self.ever_installed
            self.ever_installed.add(key)

        self.memory = plan.memory
        self.keys = {sa: key for sa, key in (self.keys | plan.add).items() if sa not in plan.delete}
        self.offers.append(plan.offer.text())
        self.is_agreed = plan.is_agreed

    def reboot(self) -> None:
        self.memory = KeyMemory()
        self.keys = {}
        self.offers.append("")

    def reaches(self, peer: End) -> bool:
        outbound = [sa for sa in self.keys if sa.source == self.address]
        return len(outbound) == 1 and peer.keys.get(outbound[0]) == self.keys[outbound[0]]


def settle(a: End, b: End, *, is_seamless: bool = False) -> None:
    for _ in range(4):
        for end, peer in ((a, b), (b, a)):
            end.call(peer)
            if is_seamless:
                assert a.reaches(b) and b.reaches(a)

    assert a.reaches(b) and b.reaches(a)
    assert a.is_agreed and b.is_agreed
    assert len(set(a.keys.values())) == len(a.keys) == len(b.keys) == 2


@pytest.fixture
def pair() -> tuple[End, End]:
    a = End(A)
    b = End(B)
    settle(a, b)
    return a, b


def test_nothing_changes_once_the_ends_agree(pair):
    a, b = pair
    keys = dict(a.keys)
    offer = a.offers[-1]
    settle(a, b, is_seamless=True)
    assert (a.keys, a.offers[-1]) == (keys, offer)


def test_rebooted_end_is_connected_after_one_call_of_each(pair):
    a, b = pair
    b.reboot()
    b.call(a)
    assert not b.is_agreed

    a.call(b)
    assert a.reaches(b) and b.reaches(a)


def test_missing_offer_keeps_the_keys(pair):
    a, b = pair
    a.call(b, offer="", now=10 * OLD_KEY_GRACE_S)
    assert a.reaches(b) and b.reaches(a)
    assert a.is_agreed


@pytest.mark.parametrize("source", [A, B])
def test_flushed_association_is_replaced_with_a_new_key(pair, source: bytes):
    a, b = pair
    old_keys = set(a.keys.values())
    a.keys = {sa: key for sa, key in a.keys.items() if sa.source != source}
    settle(a, b)
    assert not old_keys & set(a.keys.values())


@pytest.mark.parametrize("cause", ["rotation", "packets", "lost memory"])
def test_new_keys_replace_the_old_without_a_gap(pair, cause: str):
    a, b = pair
    old_keys = set(a.keys.values())
    if cause == "rotation":
        a.cluster_key = b"2" * 32
        a.call(b)
        b.call(a)
        assert a.reaches(b) and b.reaches(a)
        b.cluster_key = a.cluster_key
    elif cause == "packets":
        a.packets = dict.fromkeys(a.keys, REKEY_PACKETS)
    else:
        a.memory = KeyMemory()

    settle(a, b, is_seamless=True)
    assert not old_keys & set(a.keys.values())


def test_peer_with_a_former_cluster_key_is_cut_off_after_the_grace(pair):
    a, b = pair
    a.cluster_key = b"2" * 32
    a.call(b, now=1000)
    a.call(b, now=1000 + OLD_KEY_GRACE_S)
    assert b.reaches(a)

    a.call(b, now=1001 + OLD_KEY_GRACE_S)
    assert not a.keys


def test_ends_with_different_cluster_keys_install_nothing():
    a = End(A)
    b = End(B, cluster_key=b"2" * 32)
    a.call(b)
    b.call(a)
    a.call(b)
    assert not a.keys and not b.keys


def test_former_peer_loses_its_keys(pair):
    a, b = pair
    a.call(End(C))
    assert not a.keys
    settle(a, b)


@pytest.mark.parametrize("seed", range(20))
def test_no_key_is_installed_twice_whatever_happens(seed: int):
    dice = random.Random(seed)
    ends = [End(A), End(B), End(C)]
    for step in range(200):
        end, peer = dice.sample(ends[: dice.choice((2, 2, 3))], 2)
        match dice.randrange(12):
            case 0:
                end.reboot()
            case 1:
                end.keys = {sa: key for sa, key in end.keys.items() if dice.random() < 0.5}
            case 2:
                end.memory = KeyMemory()
            case 3:
                end.cluster_key = dice.choice((b"1", b"1", b"2")) * 32
            case 4:
                end.call(peer, offer=dice.choice(peer.offers[-6:]), now=10 * step)
            case _:
                end.call(peer, now=10 * step)

    a, b, _ = ends
    b.cluster_key = a.cluster_key
    settle(a, b)


@pytest.mark.parametrize("text", ["", "x", "a" * 32 + ":" + "b" * 16 + ":zz:00000000"])
def test_damaged_offer_is_none(text: str):
    assert LinkOffer.parse(text) is None
