"""`RingConfig`, the cluster's nodes with their votes, links and keys; and the timing profiles.

Every change to this configuration is an entry in the Raft log; there is no file to edit. A *boot*
is one incarnation of a node's daemon. The *lineage* identifies the cluster's history, and changes
when the cluster is restarted with `force-new`.
"""

import json
import re
from dataclasses import asdict, replace
from functools import lru_cache
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.common.releases import OLDEST_LEVEL
from pcsx.ring.cipher_suites import CipherSuite, CipherSuites, SuiteStage
from pcsx.text.json_input import json_object, natural
from pcsx.values import NodeName, parse_duration_ms

MAX_NODES: Final = 64
MAX_LINKS: Final = 8
WITNESS: Final = MAX_NODES + 1
"""Id of the witness among the voters. The witness is not a node."""
DEFAULT_PORT: Final = 5450
FAILURE_TIMEOUT: Final = "failure_timeout"
"""The option that replaces the profile's `down_ms`."""
FORMER_TIMEOUT: Final = "former_timeout"
"""The option that records a longer timeout that nodes may still use (`log/timeout_changes.py`)."""


@dataclass(frozen=True, slots=True)
class Profile:
    """Timers of failure detection, in ms (docs/internals/ring.md, section 4)."""

    name: str
    beat_ms: int
    suspect_ms: int
    down_ms: int
    gather_ms: int

    @property
    def calm_ms(self) -> int:
        """The heartbeat interval while nothing is changing and no packets are being lost.

        It is twice *beat_ms*, provided that five such intervals still fit into *suspect_ms*.
        """
        return self.beat_ms * (2 if self.suspect_ms >= 10 * self.beat_ms else 1)

    def with_timeout(self, down_ms: int) -> Profile:
        """Return the profile with another failure timeout, and other timers that fit into it."""
        # These are the proportions of the profile `fast`.
        beat_ms = min(self.beat_ms, down_ms // 12)
        half_ms = down_ms // 2
        suspect_ms = min(self.suspect_ms, half_ms)
        gather_ms = min(self.gather_ms, half_ms)
        return Profile(self.name, beat_ms, suspect_ms, down_ms, gather_ms)

    def scaled(self, nodes: int) -> Profile:
        """Return the profile for *nodes* nodes, with a heartbeat interval of at least 4 ms per
        node.
        """
        beat_ms = max(self.beat_ms, 4 * nodes)
        down_ms = max(self.down_ms, 8 * beat_ms)
        return replace(self, beat_ms=beat_ms, down_ms=down_ms)


PROFILES: Final = {
    profile.name: profile
    for profile in (
        Profile("fast", 50, 300, 600, 300),
        Profile("standard", 100, 1000, 3000, 500),
        Profile("vm", 200, 2000, 8000, 1000),
        Profile("wan", 500, 3000, 10_000, 3000),
    )
}


@dataclass(frozen=True, slots=True, order=True)
class Address:
    """Address of a node's link: a numeric IPv4 or IPv6 address and a UDP port."""

    host: str
    port: int


@dataclass(frozen=True, slots=True)
class RingNode:
    """A cluster node: id (from 1), name, an address per link, 32-byte public key, and votes."""

    id: int
    name: NodeName
    addresses: tuple[Address, ...]
    key: bytes
    votes: int = 1
    boot: int = 0
    """The latest boot counter recorded in the log. Lower ones are refused."""
    over: int = 0
    """The log records that boots up to this counter have ended. They are refused as FENCED."""
    other_key: bytes = b""
    """The public key in the other cipher suite, while the cluster changes its suite."""

    @property
    def keys(self) -> tuple[bytes, ...]:
        """The valid public keys, the one in the active cipher suite first."""
        return (self.key, self.other_key) if self.other_key else (self.key,)

    def has_key(self, key: bytes) -> bool:
        """Return whether *key* is one of the valid public keys."""
        return key in self.keys


LINEAGE_BYTES: Final = 7
"""Size of the random part of a lineage."""
GENERATION_MAX: Final = 255


def generation_of(lineage: int) -> int:
    """Return the generation in *lineage*: the number of times that `force-new` has been run."""
    return lineage >> (8 * LINEAGE_BYTES)


def next_lineage(lineage: int, randomness: bytes) -> int:
    """Return the next generation's lineage, using `LINEAGE_BYTES` bytes of *randomness*."""
    assert len(randomness) == LINEAGE_BYTES
    generation = min(GENERATION_MAX, generation_of(lineage) + 1)
    return generation << (8 * LINEAGE_BYTES) | int.from_bytes(randomness, "big")


@lru_cache(maxsize=256)
def _timers(name: str, options: tuple[tuple[str, str], ...], count: int) -> Profile:
    profile = PROFILES[name]
    down_ms = parse_duration_ms(dict(options).get(FAILURE_TIMEOUT, ""))
    return (profile.with_timeout(down_ms) if down_ms else profile).scaled(count)


@dataclass(frozen=True, slots=True)
class WitnessConfig:
    """A witness, which votes without a log. *nonce* identifies its state for this cluster."""

    addresses: tuple[Address, ...]
    key: bytes
    nonce: int
    votes: int = 1
    other_key: bytes = b""
    """The public key in the other cipher suite, while the cluster changes its suite."""

    @property
    def keys(self) -> tuple[bytes, ...]:
        """The valid public keys, the one in the active cipher suite first."""
        return (self.key, self.other_key) if self.other_key else (self.key,)

    def has_key(self, key: bytes) -> bool:
        """Return whether *key* is one of the valid public keys."""
        return key in self.keys

    def is_same(self, other: WitnessConfig) -> bool:
        """Return whether *other* is the same witness, ignoring a change of cipher suite."""
        is_same_machine = any(map(self.has_key, other.keys))
        return is_same_machine and replace(other, key=self.key, other_key=self.other_key) == self


@dataclass(frozen=True, slots=True)
class RingConfig:
    """The cluster's nodes, links, keys, options and timers. *nodes* are sorted by id."""

    cluster: str
    """The cluster's UUID, 32 hex digits."""
    name: str
    lineage: int
    """An 8-bit generation, incremented by each `force-new`, followed by 56 random bits.

    Nodes of different lineages refuse each other, and the older generation yields.
    """
    nodes: tuple[RingNode, ...]
    profile: str = "standard"
    options: tuple[tuple[str, str], ...] = ()
    """Options of quorum and links, sorted by name."""
    witness: WitnessConfig | None = None
    level: int = OLDEST_LEVEL
    """The active feature level. It is raised automatically and never lowered."""
    suite: CipherSuite = CipherSuite.DEFAULT
    """The active cipher suite, to which the `key` of each node and of the witness belongs."""
    suite_stage: SuiteStage = SuiteStage.SETTLED

    @property
    def is_changing_suite(self) -> bool:
        """Whether a change of the cipher suite is in progress."""
        return self.suite_stage is not SuiteStage.SETTLED

    @property
    def suites(self) -> CipherSuites:
        """The accepted cipher suites, the active one first."""
        return (self.suite, self.suite.other) if self.is_changing_suite else (self.suite,)

    def suites_among(self, usable: CipherSuites) -> CipherSuites:
        """Return the accepted cipher suites that are also *usable*, the active one first."""
        return tuple(suite for suite in self.suites if suite in usable)

    @property
    def generation(self) -> int:
        """The number of times that the cluster has been restarted with `force-new`."""
        return generation_of(self.lineage)

    @property
    def timers(self) -> Profile:
        """The profile's timers for this failure timeout and number of nodes."""
        return _timers(self.profile, self.options, len(self.nodes))

    @property
    def longest_down_ms(self) -> int:
        """The longest failure timeout that any node may still be using."""
        former_ms = parse_duration_ms(dict(self.options).get(FORMER_TIMEOUT, ""))
        return max(self.timers.down_ms, former_ms or 0)

    def node(self, id: int) -> RingNode:
        """Return the node with *id*; raise KeyError if it is not in the configuration."""
        for node in self.nodes:
            if node.id == id:
                return node
        raise KeyError(f"no node {id} in the configuration")

    def has(self, id: int) -> bool:
        """Return whether the node *id* is in the ring."""
        return any(node.id == id for node in self.nodes)

    def named(self, name: str) -> RingNode | None:
        """Return the node called *name*, or None."""
        return next((node for node in self.nodes if node.name == name), None)

    def node_with_key(self, key: bytes) -> RingNode | None:
        """Return the node that has the public *key*, or None."""
        return next((node for node in self.nodes if node.has_key(key)), None)

    def with_over(self, id: int, boot: int) -> RingConfig:
        """Return a copy in which the boots of the node *id* up to *boot* are marked as ended."""
        nodes = tuple(
            replace(node, over=max(boot, node.over)) if node.id == id else node
            for node in self.nodes
        )
        return replace(self, nodes=nodes)

    def with_key(self, id: int, key: bytes) -> RingConfig:
        """Return a copy with *key* for the node *id*, or self if the key is invalid or in use."""
        if len(key) != 32 or self.node_with_key(key) is not None:
            return self
        nodes = tuple(replace(node, key=key) if node.id == id else node for node in self.nodes)
        return replace(self, nodes=nodes)

    def to_bytes(self) -> bytes:
        """Return the configuration as compact JSON; equal values give equal bytes."""
        fields = asdict(self)
        # Earlier releases reject fields that they do not know, so defaults are left out.
        for name, default in _OPTIONAL_FIELDS.items():
            if fields[name] == default:
                del fields[name]
        for voter in (*fields["nodes"], *([fields["witness"]] if self.witness else ())):
            voter["key"] = voter["key"].hex()
            if other_key := voter.pop("other_key"):
                voter["other_key"] = other_key.hex()
        return json.dumps(fields, sort_keys=True, separators=(",", ":")).encode()

    @classmethod
    def from_bytes(cls, data: bytes) -> RingConfig:
        """Decode the output of `to_bytes`, or raise ValueError, KeyError or TypeError."""
        fields = json_object(data)
        witness = fields.get("witness")
        decoded = {
            "nodes": tuple(RingNode(**_decode_voter(node)) for node in fields["nodes"]),
            "options": tuple((name, value) for name, value in fields["options"]),
            "witness": None if witness is None else WitnessConfig(**_decode_voter(witness)),
            "suite": CipherSuite(fields.get("suite", CipherSuite.DEFAULT)),
            "suite_stage": SuiteStage(fields.get("suite_stage", SuiteStage.SETTLED)),
        }
        config = cls(**{**_OPTIONAL_FIELDS, **fields, **decoded})
        if type(config.level) is not int or config.level < 1:
            raise ValueError("the feature level must be a positive integer")
        _check_fields(config)
        return config


_OPTIONAL_FIELDS: Final = {
    "witness": None,
    "level": 1,
    "suite": CipherSuite.DEFAULT,
    "suite_stage": SuiteStage.SETTLED,
}


def _decode_voter(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a node or a witness from their JSON form."""
    return {
        **fields,
        "addresses": tuple(Address(**address) for address in fields["addresses"]),
        "key": bytes.fromhex(fields["key"]),
        "other_key": bytes.fromhex(fields.get("other_key", "")),
    }


def _check_fields(config: RingConfig) -> None:
    """Raise ValueError or TypeError if a field of the decoded *config* has an unusable value."""
    if re.fullmatch("[0-9a-f]{32}", config.cluster) is None:
        raise ValueError("the cluster's UUID is not 32 hex digits")
    if config.profile not in PROFILES:
        raise ValueError(f"the profile {config.profile!r:.40} is unknown")

    texts: list[object] = [config.name, *(word for pair in config.options for word in pair)]
    numbers = [config.lineage]
    for node in config.nodes:
        texts.append(node.name)
        numbers += (node.id, node.boot, node.over)

    voters: list[RingNode | WitnessConfig] = [*config.nodes]
    if config.witness is not None:
        voters.append(config.witness)
        numbers.append(config.witness.nonce)
    for voter in voters:
        texts += (address.host for address in voter.addresses)
        numbers += (voter.votes, *(address.port for address in voter.addresses))

    for number in numbers:
        natural(number)
    if not all(isinstance(text, str) for text in texts):
        raise TypeError("names, options and addresses must be strings")
