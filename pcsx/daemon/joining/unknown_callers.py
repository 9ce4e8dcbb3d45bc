"""Fetches the configuration from peers that contact this node but are unknown to it.

Such a peer has the cluster key, so either it joined while this node was offline, or this node's
disk is an old copy. Without this check, the node would continue alone with the outdated
configuration, and start resources that are running elsewhere.

A removed node may also make contact, and could forge a configuration. Cluster keys that a removed
node may have are therefore not accepted as proof (`ring/exposed_keys.py`).
"""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.joining.key_recovery import ANSWER_MS, PeerConfig, parse_peer_config
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.ring.config import Address, RingConfig
from pcsx.values import Now

RETRY_MS: Final = 5_000
"""Time in ms until a caller that has not answered is asked again."""


class UnknownCallers:
    """Queries unknown peers one after the other."""

    def __init__(self, own: Credentials, numbers: Iterator[int]) -> None:
        self._credentials = own
        self._stream_ids = numbers
        self._dialogue: Dialogue | None = None
        self._config: RingConfig | None = None
        self._caller = 0
        self._reply_deadline_ms = 0
        self._asked_ms: dict[int, int] = {}
        """When each caller was last asked, in ms."""
        self._answered: set[int] = set()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the current request times out."""
        return self._reply_deadline_ms if self._dialogue is not None else None

    def poll(self, callers: Mapping[int, Address], config: RingConfig, now: Now) -> list[Effect]:
        """Ask the next of *callers* that is not in *config*, if none is being asked."""
        closing: list[Effect] = []
        if self._dialogue is not None:
            if now.ms < self._reply_deadline_ms:
                return []
            closing = self._dialogue.close()
            self._dialogue = None

        known = {node.id for node in config.nodes} | self._answered
        for id, address in callers.items():
            was_just_asked = id in self._asked_ms and now.ms < self._asked_ms[id] + RETRY_MS
            if id in known or was_just_asked:
                continue

            self._caller = id
            self._config = config
            self._asked_ms[id] = now.ms
            self._reply_deadline_ms = now.ms + ANSWER_MS
            self._dialogue = Dialogue(
                self._stream_ids,
                [address],
                self._credentials.by_node_key(config.cluster),
                question={"ask": "recall", "lineage": config.lineage},
            )
            return [*closing, *self._dialogue.connect()]
        return closing

    def step(self, event: StreamEvent, keys: tuple[bytes, ...]) -> list[Effect | PeerConfig]:
        """Handle an event of the stream. Trust only callers that know one of the *keys*."""
        if self._dialogue is None:
            return []
        result = self._dialogue.step(event)
        effects: list[Effect | PeerConfig] = list(result.effects)
        if result.message is not None:
            assert self._config is not None
            effects += self._dialogue.close()
            # An error may be temporary. Giving up would leave this node with its old configuration.
            if "error" not in result.message:
                self._answered.add(self._caller)
            newer = parse_peer_config(result.message, self._config, self._credentials.public_key)
            if newer is not None and _knows_cluster_key(result.message, keys):
                effects.append(newer)
        if result.end is not None or result.message is not None:
            self._dialogue = None
        return effects


def _knows_cluster_key(answer: Mapping[str, object], keys: tuple[bytes, ...]) -> bool:
    """Return whether *answer* has one of the cluster's *keys*."""
    their_keys = answer.get("keys")
    return isinstance(their_keys, list) and any(key.hex() in their_keys for key in keys)
