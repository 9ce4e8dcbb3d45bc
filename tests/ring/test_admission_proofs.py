"""Admission proofs introduce the nodes that joined in a node's absence, and nobody else."""

from dataclasses import replace
from random import Random

from pcsx.ring.admission_proofs import chain_for, verify_chain
from pcsx.ring.config import RingConfig
from pcsx.ring.config_changes import without_node
from tests.ring.admission_proofs_support import FIRST, admit, key
from tests.sim.cluster import identity_of

ABSENT = 2


def is_trusted(caller: int, config: RingConfig, *, known: RingConfig = FIRST) -> bool:
    chain = chain_for(config, ABSENT, key(caller))
    return bool(chain and verify_chain(known, identity_of(ABSENT), key(caller), chain))


def test_trust_passes_through_nodes_that_were_removed_since():
    config = without_node(admit(FIRST, 3, by=1), "n1")
    assert is_trusted(3, config)
    assert is_trusted(4, without_node(admit(config, 4, by=3), "n3"))


def test_proof_of_another_key_does_not_help_a_stranger():
    chain = chain_for(admit(FIRST, 3, by=1), ABSENT, key(3))
    assert not verify_chain(FIRST, identity_of(ABSENT), key(9), chain)
    assert not verify_chain(FIRST, identity_of(ABSENT), key(9), chain.replace(key(3), key(9)))


def test_stranger_cannot_vouch_for_another():
    assert not is_trusted(3, admit(FIRST, 3, by=9))


def test_node_that_is_known_to_be_removed_can_neither_use_nor_issue_a_proof():
    admitted = admit(FIRST, 3, by=1)
    removed = without_node(admitted, "n3")
    assert not is_trusted(3, admitted, known=removed)
    assert not is_trusted(4, admit(admitted, 4, by=3), known=removed)


def test_proof_of_another_cluster_is_rejected():
    assert not is_trusted(3, admit(replace(FIRST, cluster="d" * 32), 3, by=1))


def test_next_admission_drops_the_proofs_of_nodes_that_are_up_to_date():
    config = admit(admit(FIRST, 3, by=1), 4, by=1, up_to_date=[ABSENT])
    assert not chain_for(config, ABSENT, key(3)) and chain_for(config, ABSENT, key(4))


def test_damaged_or_oversized_chain_is_rejected():
    chain = chain_for(admit(FIRST, 3, by=1), ABSENT, key(3))
    random = Random(1)
    damaged = [chain[:size] for size in range(len(chain))] + [chain + chain[1:] * 64]
    for at in range(2, len(chain)):  # the receiver's id only sorts the stored proofs
        damaged.append(
            chain[:at] + bytes((chain[at] ^ random.randrange(1, 256),)) + chain[at + 1 :]
        )
    assert not any(verify_chain(FIRST, identity_of(ABSENT), key(3), data) for data in damaged)
