"""Members announce their addresses to absent nodes over TCP (docs/internals/ring.md 8.18).

A node that was offline may no longer know any running node, because all of them have moved or been
replaced. It cannot fetch the current keys and addresses (`key_recovery`) until one of them connects
to it. An announcement contains the sender's addresses and, if the sender is a new node,
a chain of *admission proofs*, which show that it was admitted by nodes which the receiver knows.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.joining.moved_addresses import addresses_as_json, addresses_from_json
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.ring.admission_proofs import admissions, chain_for
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.values import NodeName, Now

ASK: Final = "announce"
"""The request type of an announcement."""
INTERVAL_MS: Final = 5_000
CONSIDERED_RUNNING_MS: Final = 2 * INTERVAL_MS
"""How long after an announcement its sender counts as running, in ms."""
VALID_MS: Final = 30_000
"""Time in ms after which a peer that has stopped announcing itself is forgotten."""


class Announcer:
    """Connects to all absent nodes in parallel, at regular intervals."""

    def __init__(self, own: Credentials, numbers: Iterator[int]) -> None:
        self._credentials = own
        self._stream_ids = numbers
        self._dialogues: list[Dialogue] = []
        self._rounds = 0
        self.deadline_ms: int | None = None
        """When the next round is due; None: no node is absent."""

    def hurry(self, now: Now) -> None:
        """Start the next round immediately."""
        self.deadline_ms = now.ms

    def stop(self) -> list[Effect]:
        """Stop announcing, because no node is absent."""
        self.deadline_ms = None
        return self._close_dialogues()

    def poll(
        self, get_targets: Callable[[], tuple[RingConfig, RingNode, Sequence[RingNode]]], now: Now
    ) -> list[Effect]:
        """Start a round if it is due.

        *get_targets* returns the configuration, this node, and the absent nodes.
        """
        if self.deadline_ms is None:
            self.deadline_ms = now.ms + INTERVAL_MS
        if now.ms < self.deadline_ms:
            return []
        self.deadline_ms = now.ms + INTERVAL_MS

        config, me, absent = get_targets()
        question = {"ask": ASK, "addresses": addresses_as_json({me.id: me.addresses})}
        own_key = self._credentials.public_key

        effects = self._close_dialogues()
        for node in absent:
            dialogue = Dialogue(
                self._stream_ids,
                [node.addresses[self._rounds % len(node.addresses)]],
                self._credentials.by_node_key(config.cluster),
                accepts_key=node.has_key,
                admission_proofs=chain_for(config, node.id, own_key),
                question=question,
            )
            self._dialogues.append(dialogue)
            effects += dialogue.connect()

        self._rounds += 1
        return effects

    def step(self, event: StreamEvent) -> list[Effect]:
        """Handle an event of one of the streams. The answer has no content."""
        for dialogue in self._dialogues:
            if dialogue.stream == event.stream:
                result = dialogue.step(event)
                return result.effects + (dialogue.close() if result.message is not None else [])
        return []

    def _close_dialogues(self) -> list[Effect]:
        dialogues = self._dialogues
        self._dialogues = []
        return [effect for dialogue in dialogues for effect in dialogue.close()]


@dataclass(frozen=True, slots=True)
class _Announcement:
    addresses: tuple[Address, ...]
    serial: int
    """The serial number of the caller's admission proof; 0 if it needed none."""
    at_ms: int

    def is_valid(self, now: Now) -> bool:
        return now.ms < self.at_ms + VALID_MS


class AnnouncedPeers:
    """The authenticated nodes that have recently announced themselves to this node."""

    def __init__(self) -> None:
        self._by_key: dict[bytes, _Announcement] = {}

    def record(self, key: bytes, serial: int, question: Mapping[str, object], now: Now) -> bool:
        """Store the announcement *question* from the node with *key*; return whether it is new."""
        addresses = next(iter(addresses_from_json(question.get("addresses")).values()), ())
        self._by_key = {key: last for key, last in self._by_key.items() if last.is_valid(now)}
        if not addresses:
            return False
        previous = self._by_key.get(key)
        self._by_key[key] = _Announcement(addresses, serial, now.ms)
        return previous is None or previous.addresses != addresses

    def running_peers(self, now: Now) -> dict[bytes, tuple[Address, int]]:
        """Return the address and last announcement time of each peer that counts as running."""
        return {
            key: (last.addresses[0], last.at_ms)
            for key, last in self._by_key.items()
            if now.ms - last.at_ms <= CONSIDERED_RUNNING_MS
        }

    def missing_from(self, config: RingConfig, now: Now) -> tuple[RingNode, ...]:
        """Return the peers that are missing from *config* or have other addresses there.

        The returned nodes have no id and no name.
        """
        known = {key: node.addresses for node in config.nodes for key in node.keys}
        return tuple(
            unlisted_node(key, last.addresses)
            for key, last in self._by_key.items()
            if last.is_valid(now) and known.get(key) != last.addresses
            # Stop trusting a peer as soon as this node learns that it has been removed.
            if key in known or last.serial > admissions(config)
        )


def unlisted_node(key: bytes, addresses: tuple[Address, ...] = ()) -> RingNode:
    """Return a stand-in for a trusted node that this node's configuration does not list."""
    return RingNode(0, NodeName(""), addresses, key, votes=0)
