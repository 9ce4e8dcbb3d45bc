"""Lets an isolated node ask its peers over TCP what has changed while it was offline.

The cluster may have rotated its key, removed this node, or been restarted with `force-new` without
it, and nodes may have moved to other addresses. A node whose cluster key is outdated cannot learn
any of this from regular cluster traffic, so `KeyRecovery` queries the other nodes in turn. Each end
authenticates with its node key, and only nodes in the last known configuration are trusted.

It also queries while this node has no quorum and some nodes are missing, because the reachable ones
may be just as outdated, and while the log refers to a key that this node lacks. `answers_to_nodes`
is the other end.

The request is `recall`. A node that has lost its address adds the `lost` links, the `link` that it
is calling on, the `address` from its settings, and whether it is `quorate`. The answer has an
`error`, or a `verdict` with a `reason`, or the cluster's `keys` and whether the peer is `quorate`.
With the keys come the nodes' `addresses`, the peer's committed `config` with its log `index`, and
`not_followed` if the peer does not use this node's new address yet.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.joining.moved_addresses import Addresses, addresses_from_json
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.config import RingConfig
from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.first_trust import RefusalCause, public_of, vouched
from pcsx.text.json_input import hex_bytes, natural
from pcsx.text.typed_json import decode
from pcsx.values import Now

ISOLATION_DELAY_MS: Final = 5_000
"""How long this node must have been cut off before it asks the first peer, in ms."""
RETRY_DELAYS_MS: Final = (1_000, 2_000, 5_000, 10_000, 30_000)
"""The delay before the next node is queried, by the number of completed rounds."""
MOVED_RETRY_MS: Final = 5_000
"""The longest of these delays for a node that has lost its address."""
ANSWER_MS: Final = 5_000
"""How long a node may take to answer, in ms."""


@dataclass(frozen=True, slots=True)
class NewKeys:
    """The cluster's current *keys*, the one for outgoing connections first.

    *sure* is false if the node that answered has no quorum, since its keys may be outdated too.
    """

    keys: tuple[bytes, ...]
    sure: bool = True


@dataclass(frozen=True, slots=True)
class ReportedAddresses:
    """The current *addresses* of nodes, by id, as reported by another member.

    *committed* is that member's configuration, if it has sent one.
    """

    addresses: Addresses
    committed: PeerConfig | None = None

    def newer_than(self, index: int) -> Addresses:
        """Return the addresses to adopt on a node whose configuration has the log *index*."""
        if self.committed is None or self.committed.index >= index:
            return self.addresses
        # Ignore the addresses in the peer's older configuration. Otherwise a member that has missed
        # a move would send the others back to old addresses.
        outdated = {node.id: node.addresses for node in self.committed.config.nodes}
        return {
            id: addresses
            for id, addresses in self.addresses.items()
            if addresses != outdated.get(id)
        }


@dataclass(frozen=True, slots=True)
class PeerConfig:
    """A peer's *config*, committed at *index*. It may have nodes that are unknown here."""

    index: int
    config: RingConfig


@dataclass(frozen=True, slots=True)
class MembershipEnded:
    """This node is no longer a member: *verdict* is `REMOVED` or `SUPERSEDED`."""

    verdict: str
    reason: str


@dataclass(frozen=True, slots=True)
class MoveNotAccepted:
    """The other node does not use this node's new address yet, for *reason*."""

    reason: str


type Recovered = MoveNotAccepted | NewKeys | ReportedAddresses | PeerConfig | MembershipEnded


class KeyRecovery:
    """Asks the peers in turn for the cluster's keys, addresses and configuration."""

    def __init__(self, own: Credentials, numbers: Iterator[int]) -> None:
        self._credentials = own
        self._stream_ids = numbers

        self._dialogue: Dialogue | None = None
        self._config: RingConfig | None = None
        self._private_key = b""
        """The private key that this node uses in the current dialogue."""

        self._next_query_ms: int | None = None
        """When to query the next peer; 0 means at once, and None that no recovery is running."""
        self._reply_deadline_ms = 0
        self._tries = 0
        """The number of queries so far. A *round* asks each peer once, and links take turns."""

        self.coming = b""
        """The next private key of this node, which other nodes may already expect."""
        self.has_quorum = False
        """Whether this node has quorum, although it reaches no peer."""

        self._lost_links: tuple[int, ...] = ()
        """The links on which this machine no longer has its configured address."""
        self._nonce = 0
        self._rejected_keys: set[bytes] = set()
        """The private keys that another node did not know."""
        self._has_reported_suite = False

    @property
    def deadline_ms(self) -> int | None:
        """Return when `poll` is due."""
        return self._reply_deadline_ms if self._dialogue is not None else self._next_query_ms

    @property
    def lineage(self) -> int | None:
        """Return the lineage (the id of the cluster's log) that was sent in the last request."""
        return self._config.lineage if self._config is not None else None

    def set_lost_links(self, links: tuple[int, ...], nonce: int) -> None:
        """Report in further requests that this machine has lost its addresses on *links*.

        *nonce* identifies the current run of the daemon.
        """
        if links and links != self._lost_links and self._next_query_ms is not None:
            self._next_query_ms = 0
            self._tries = 0
        self._lost_links = links
        self._nonce = nonce

    def hurry(self) -> list[Effect]:
        """Start over with the first node immediately, if a recovery is in progress."""
        if self._next_query_ms is None:
            return []
        self._next_query_ms = 0
        self._tries = 0
        return self._close_dialogue()

    def poll(self, config: RingConfig, me: int, *, is_isolated: bool, now: Now) -> list[Effect]:
        """Query the next peer if that is due, and if this node, *me*, is isolated."""
        others = (
            [node for node in config.nodes if node.id != me and node.addresses]
            if is_isolated
            else []
        )
        if not others:
            self._next_query_ms = None
            self._tries = 0
            return self._close_dialogue()

        if self._next_query_ms is None:
            self._next_query_ms = now.ms + ISOLATION_DELAY_MS
        closing = self._close_dialogue() if now.ms >= self._reply_deadline_ms else []
        if self._dialogue is not None or now.ms < self._next_query_ms:
            return closing

        rounds, position = divmod(self._tries, len(others))
        node = others[position]
        link = rounds % len(node.addresses)
        self._tries += 1

        # A node that has moved backs off less, because its peers cannot connect to it.
        max_backoff_index = (
            RETRY_DELAYS_MS.index(MOVED_RETRY_MS) if self._lost_links else len(RETRY_DELAYS_MS) - 1
        )
        self._next_query_ms = now.ms + RETRY_DELAYS_MS[min(rounds, max_backoff_index)]
        self._reply_deadline_ms = now.ms + ANSWER_MS

        keys = [self._credentials.me.identity]
        if self.coming:
            keys.append(self.coming)
        # While this node's key is being rotated, the two keys take turns. Each is kept for one
        # round per link, or a link could always get the key that the peer does not know.
        completed_rounds = self._tries // len(others)  # counting this query
        turn = completed_rounds // len(node.addresses)
        self._private_key = keys[turn % len(keys)]

        question: dict[str, object] = {"ask": "recall", "lineage": config.lineage}
        if self._lost_links:
            address = self._credentials.me.address
            question |= {
                "lost": self._lost_links,
                "link": link,
                "address": address,
                "nonce": self._nonce,
                "quorate": self.has_quorum,
            }

        self._config = config
        self._dialogue = Dialogue(
            self._stream_ids,
            [node.addresses[link]],
            self._credentials.by_node_key(config.cluster, self._private_key),
            question=question,
        )
        return [*closing, *self._dialogue.connect()]

    def step(self, event: StreamEvent) -> list[Effect | Recovered]:
        """Handle an event of the stream; return effects, and the results of an answer."""
        if self._dialogue is None:
            return []
        dialogue = self._dialogue
        result = dialogue.step(event)
        effects: list[Effect | Recovered] = list(result.effects)
        if result.end is not None:
            self._dialogue = None
        if result.refusal is RefusalCause.WRONG_SUITE:
            effects += self._report_wrong_suite()
        if result.message is not None:
            effects += self._close_dialogue()
            if self._is_trusted_peer(dialogue.peer_key, result.message, dialogue.suite):
                effects += self._read_answer(result.message, dialogue.suite)
        return effects

    def _report_wrong_suite(self) -> list[Effect]:
        """Log once that a node has refused this node's cipher suite.

        The refusal is not authenticated, so nothing else follows from it.
        """
        if self._has_reported_suite:
            return []
        self._has_reported_suite = True
        text = (
            f"another node rejected the cipher suite {self._credentials.suites[0]}. If the "
            "cluster's cipher suite has changed since this node was removed or since its disk was "
            "backed up, run `pcsx cluster destroy` on this node and join the cluster again"
        )
        return [Note("node", text, Priority.WARNING)]

    def _is_trusted_peer(
        self, peer: bytes, answer: Mapping[str, object], suite: CipherSuite
    ) -> bool:
        """Return whether the public key *peer* belongs to another node of the configuration.

        A node that has rotated its key since then proves in *answer* that it also has the old key.
        """
        assert self._config is not None
        is_active = suite is self._config.suite
        # During a change of the cipher suite, `other_key` is a node's key in the inactive suite.
        known = {node.key if is_active else node.other_key for node in self._config.nodes}
        known -= {public_of(self._credentials.me.identity, suite), b""}
        if peer in known:
            return True

        proof = answer.get("formerly")
        if not isinstance(proof, str):
            return False
        return any(vouched(self._private_key, key, peer, suite) == proof for key in known)

    def _read_answer(self, answer: Mapping[str, object], suite: CipherSuite) -> Iterator[Recovered]:
        assert self._config is not None
        newer = parse_peer_config(answer, self._config, public_of(self._private_key, suite))
        if addresses := addresses_from_json(answer.get("addresses")):
            yield ReportedAddresses(addresses, newer)
        if isinstance(reason := answer.get("not_followed"), str):
            yield MoveNotAccepted(reason)
        if newer is not None:
            yield newer

        outcome = _verdict_or_keys(answer)
        if isinstance(outcome, MembershipEnded) and outcome.verdict == "REMOVED":
            # While the node's key is being changed, others know only one of its two keys. So the
            # node counts as removed only if it was refused with both.
            self._rejected_keys.add(self._private_key)
            own_keys = {self._credentials.me.identity, self.coming} - {b""}
            is_rejected_with_all_keys = own_keys <= self._rejected_keys
            if not is_rejected_with_all_keys:
                return
        if outcome is not None:
            yield outcome

    def _close_dialogue(self) -> list[Effect]:
        dialogue = self._dialogue
        self._dialogue = None
        return dialogue.close() if dialogue is not None else []


def _verdict_or_keys(answer: Mapping[str, object]) -> NewKeys | MembershipEnded | None:
    try:
        if "verdict" in answer:
            return MembershipEnded(str(answer["verdict"]), str(answer["reason"]))
        keys = tuple(bytes.fromhex(key) for key in decode(list[str], answer["keys"]))
    except KeyError, TypeError, ValueError:
        return None
    are_valid = keys and all(len(key) == 32 for key in keys)
    return NewKeys(keys, answer.get("quorate") is True) if are_valid else None


def parse_peer_config(
    answer: Mapping[str, object], known: RingConfig, me: bytes
) -> PeerConfig | None:
    """Return the configuration in *answer*, if the node with the public key *me* is in it."""
    try:
        config = RingConfig.from_bytes(hex_bytes(answer["config"]))
        newer = PeerConfig(natural(answer["index"]), config)
    except KeyError, TypeError, ValueError:
        return None
    is_same_cluster = (config.cluster, config.lineage) == (known.cluster, known.lineage)
    return newer if is_same_cluster and config.node_with_key(me) is not None else None
