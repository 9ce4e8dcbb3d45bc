"""The stages through which a running cluster changes its cipher suite.

`settled(old) -> prepare -> overlap -> settled(new)`

Machines whose configurations are one stage apart have a suite in common. The leader therefore
advances only after every node, remote node and witness has stored the current stage. See
docs/internals/ring.md 8.21.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from hashlib import sha256

from pcsx.ring.admission_proofs import without_admission_proofs
from pcsx.ring.cipher_suites import CipherSuite, SuiteStage
from pcsx.ring.config import WITNESS, RingConfig

type _KeyChange = Callable[[int, bytes, bytes], tuple[bytes, bytes]]
"""Returns a voter's new `key` and `other_key` from its id and its present ones."""


def target_suite(config: RingConfig) -> CipherSuite:
    """Return the suite that the cluster has once a change in progress is complete."""
    return config.suite.other if config.suite_stage is SuiteStage.PREPARE else config.suite


def begin_change(config: RingConfig, new_keys: Mapping[int, bytes]) -> RingConfig:
    """Return *config* in the stage `PREPARE`. *new_keys* has each voter's key in the new suite."""
    assert config.suite_stage is SuiteStage.SETTLED
    config = _change_keys(config, lambda id, key, _other_key: (key, new_keys[id]))
    return replace(config, suite_stage=SuiteStage.PREPARE)


def advance_change(config: RingConfig) -> RingConfig:
    """Return *config* in the next stage of its change."""
    if config.suite_stage is SuiteStage.OVERLAP:
        return _settle(config)
    assert config.suite_stage is SuiteStage.PREPARE
    # Admission proofs, which introduce new nodes to nodes that were down, contain keys of the old
    # suite.
    # They are not needed, since all nodes have stored the current configuration.
    config = _change_keys(
        without_admission_proofs(config), lambda _id, key, other_key: (other_key, key)
    )
    return replace(config, suite=config.suite.other, suite_stage=SuiteStage.OVERLAP)


def cancel_change(config: RingConfig) -> RingConfig:
    """Return *config* as it was before `begin_change`."""
    assert config.suite_stage is SuiteStage.PREPARE
    return _settle(config)


def stage_digest(config: RingConfig) -> str:
    """Return a digest of the suite, the stage and all keys, by which machines compare them."""
    keys = [node.keys for node in config.nodes]
    if config.witness is not None:
        keys.append(config.witness.keys)
    return sha256(repr((config.suite.value, config.suite_stage.value, keys)).encode()).hexdigest()


def _settle(config: RingConfig) -> RingConfig:
    config = _change_keys(config, lambda _id, key, _other_key: (key, b""))
    return replace(config, suite_stage=SuiteStage.SETTLED)


def _change_keys(config: RingConfig, change: _KeyChange) -> RingConfig:
    nodes = []
    for node in config.nodes:
        key, other_key = change(node.id, node.key, node.other_key)
        nodes.append(replace(node, key=key, other_key=other_key))
    witness = config.witness
    if witness is not None:
        key, other_key = change(WITNESS, witness.key, witness.other_key)
        witness = replace(witness, key=key, other_key=other_key)
    return replace(config, nodes=tuple(nodes), witness=witness)
