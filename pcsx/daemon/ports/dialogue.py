"""The client side of an encrypted TCP exchange: connect, authenticate both ends, request, close.

`Dialogue` is used by the node that runs cluster setup (the *founder*), by a node that joins or
returns, by a member that fetches a snapshot, and for the connection to the witness. They differ in
the request, in the keys that they accept, and in their use of the answer. `Credentials` holds this
node's key.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import field, replace
from enum import Enum, StrEnum
from functools import partial
from typing import Final

from pcsx.common.fencing_hardware import FencingHardware
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import CloseStream, Effect, OpenStream, SendStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuite, CipherSuites
from pcsx.ring.config import Address, RingConfig
from pcsx.ring.feature_levels import FEATURES, Range
from pcsx.ring.transport.first_trust import (
    RefusalCause,
    Token,
    TrustChannel,
    TrustMethod,
    fingerprint,
    public_of,
)
from pcsx.text.json_input import json_object

type StreamEvent = StreamOpened | StreamData | StreamClosed


@dataclass(frozen=True, slots=True)
class LocalEndpoint:
    """This daemon's name, TCP address, private key (*identity*) and version."""

    name: str
    address: str
    port: int
    identity: bytes
    version: str
    features: Range = FEATURES
    """The range of feature levels that this version supports."""
    managers: tuple[str, ...] = ()
    """Other cluster managers on this machine, if it was searched for them."""
    suites: CipherSuites = ALL_SUITES
    """The cipher suites that work on this machine. In FIPS mode, `fips` is first."""
    hardware: FencingHardware | None = None
    """What this machine had for fencing when it was last inspected."""

    def has_key(self, key: bytes) -> bool:
        """Return whether *key* is this machine's public key in one of its suites."""
        return any(public_of(self.identity, suite) == key for suite in self.suites)


@dataclass(slots=True)
class Credentials:
    """This node's name and key, and the source of random bytes for new channels.

    All components share one instance, so that a new key takes effect everywhere at once.
    """

    me: LocalEndpoint
    entropy: Callable[[int], bytes]
    config: Callable[[], RingConfig | None] = lambda: None
    """Returns the configuration of this node's cluster; None if it has no cluster."""
    former_identity: Callable[[], bytes] = lambda: b""
    """Returns this node's private key from before its last rotation; empty if there is none."""

    @property
    def suites(self) -> CipherSuites:
        """The cipher suites that this node accepts, the one for outgoing connections first."""
        config = self.config()
        return self.me.suites if config is None else channel_suites(config, self.me.suites)

    @property
    def public_key(self) -> bytes:
        """This node's public key in the suite for outgoing connections."""
        return public_of(self.me.identity, self.suites[0])

    @property
    def fingerprint(self) -> str:
        """The fingerprint of `public_key`."""
        return fingerprint(self.public_key, self.suites[0])

    def by_node_key(
        self,
        cluster: str,
        identity: bytes = b"",
        *,
        prefer: CipherSuite | None = None,
    ) -> Callable[[], TrustChannel]:
        """Return a factory of channels to a node of *cluster* (a UUID).

        *identity* is the private key to use, by default this node's current one. The suite
        *prefer* is tried first if it is accepted.
        """
        suites = tuple(sorted(self.suites, key=lambda suite: suite is not prefer))
        return self._channel(TrustMethod.NODE, None, suites, bytes.fromhex(cluster), identity)

    def by_token(self, token: Token) -> Callable[[], TrustChannel]:
        """Return a factory of channels to the member that issued *token*."""
        return self._channel(TrustMethod.TOKEN, token.shared, (token.suite,), token.id)

    def by_bootstrap(
        self, key: bytes | None, suites: CipherSuites = ()
    ) -> Callable[[], TrustChannel]:
        """Return a factory of a founder's channels, authenticated by the bootstrap *key* or a code.

        *suites*, if given, replace those that this node accepts.
        """
        method = TrustMethod.CODE if key is None else TrustMethod.KEY
        return self._channel(method, key, suites or self.suites)

    def _channel(
        self,
        way: TrustMethod,
        shared: bytes | None,
        suites: CipherSuites,
        token: bytes = b"",
        identity: bytes = b"",
    ) -> partial[TrustChannel]:
        return partial(
            TrustChannel,
            opener=True,
            identity=identity or self.me.identity,
            shared=shared,
            entropy=self.entropy,
            way=way,
            token=token,
            suites=suites,
        )


def channel_suites(config: RingConfig, usable: CipherSuites) -> CipherSuites:
    """Return the suites for TCP channels of a machine in *config* that can use those in *usable*.

    If it can use none of the cluster's, its refusals name the suite that it needs.
    """
    return config.suites_among(usable) or usable[:1]


class DialogueEnd(Enum):
    """Why a dialogue is over."""

    UNREACHED = "could not connect to any address"
    REFUSED = "the peer rejected the connection, or sent invalid messages"
    STRANGER = "a different machine responded at that address"
    LOST = "the connection was lost after authentication"


@dataclass(frozen=True, slots=True)
class DialogueStep:
    """The result of an event of the stream: effects, and at most one of the other fields."""

    effects: list[Effect] = field(default_factory=list)
    proven: bool = False
    """Whether both ends have just authenticated each other."""
    message: Mapping[str, object] | None = None
    payload: bytes | None = None
    """An answer that is not JSON."""
    end: DialogueEnd | None = None
    """Why the dialogue has ended and the connection is closed; None if it continues."""
    reason: str = ""
    """The text for *end*: a sentence, or the name of an errno."""
    refusal: RefusalCause | None = None


class Dialogue:
    """A dialogue with the machine at the first of *addresses* that accepts the connection.

    *numbers* yields stream ids, and *channel* creates the encrypted channel for each connection.
    *accepts_key* returns whether the peer's public key is accepted. Once both ends are
    authenticated, any *admission_proofs* are sent, which show to a peer that does not know this
    node yet that it was admitted to the cluster. Then the request *question* is sent.

    The dialogue reconnects with the channel's second cipher suite if the first one is refused.
    """

    def __init__(
        self,
        numbers: Iterator[int],
        addresses: Iterable[Address],
        channel: Callable[[], TrustChannel],
        *,
        accepts_key: Callable[[bytes], bool] = lambda _key: True,
        question: Mapping[str, object] | None = None,
        admission_proofs: bytes = b"",
    ) -> None:
        self.stream = 0
        """The stream id of the current connection; 0 if not connected."""
        self.source = ""
        """This machine's address in the connection, if it is known."""
        self._stream_ids = numbers
        self._addresses = list(addresses)
        self._make_channel = channel
        self._is_trusted_key = accepts_key
        self._question = question
        self._admission_proofs = admission_proofs
        self._channel: TrustChannel | None = None
        self._address = Address("", 0)
        self._fallback_suite: CipherSuite | None = None

    @property
    def is_open(self) -> bool:
        """Return whether the connection is open and both ends are authenticated."""
        return bool(self.stream) and self._channel is not None and self._channel.open

    @property
    def is_connected(self) -> bool:
        """Return whether the other end has ever accepted a connection."""
        return self._channel is not None

    @property
    def peer_key(self) -> bytes:
        """Return the public key that the other end has proved."""
        return self._channel.peer_key if self._channel is not None else b""

    @property
    def suite(self) -> CipherSuite:
        """The cipher suite of the channel. The other end must have accepted a connection."""
        assert self._channel is not None
        return self._channel.suite

    @property
    def digits(self) -> str:
        """Return the code that two people must compare; empty if trust does not depend on it."""
        return self._channel.digits if self._channel is not None else ""

    @property
    def peer_cluster(self) -> str:
        """The name of the cluster to which the other end belongs, if it has refused for that."""
        return self._channel.peer_cluster if self._channel is not None else ""

    def connect(self) -> list[Effect]:
        """Connect to the next address. At least one must be left."""
        self._address = self._addresses.pop(0)
        self._fallback_suite = None
        return self._open()

    def _open(self) -> list[Effect]:
        self.stream = next(self._stream_ids)
        self._channel = None
        return [OpenStream(self.stream, self._address.host, self._address.port)]

    def step(self, event: StreamEvent) -> DialogueStep:
        """Handle an event of the stream."""
        if event.stream != self.stream:
            return DialogueStep()
        match event:
            case StreamOpened():
                self.source = event.local
                self._channel = self._make_channel()
                first = self._channel.start(suite=self._fallback_suite)
                return DialogueStep([SendStream(self.stream, first)])
            case StreamClosed(_, reason):
                return self._on_closed(reason or "it closed the connection")
        return self._on_data(event.data)

    def _on_closed(self, reason: str) -> DialogueStep:
        was_open = self.is_open
        self.stream = 0
        if was_open:
            return DialogueStep(end=DialogueEnd.LOST, reason=reason)
        if self._addresses:
            return DialogueStep(self.connect())
        return DialogueStep(end=DialogueEnd.UNREACHED, reason=reason)

    def _on_data(self, data: bytes) -> DialogueStep:
        channel = self._channel
        if channel is None:
            return DialogueStep()

        was_open = channel.open
        replies, payload = channel.take(data)
        effects: list[Effect] = [SendStream(self.stream, reply) for reply in replies]
        if channel.fallback_suite is not None:
            self._fallback_suite = channel.fallback_suite
            return DialogueStep([*self.close(), *self._open()])
        if channel.failure:
            ended = self._end(effects, DialogueEnd.REFUSED, channel.failure)
            return replace(ended, refusal=channel.refusal)

        if channel.open and not was_open:
            if not self._is_trusted_key(channel.peer_key):
                reason = f"a different machine responded at {self._address.host}"
                return self._end(effects, DialogueEnd.STRANGER, reason)
            if self._admission_proofs:
                effects += self.send(self._admission_proofs)
            if self._question is not None:
                effects += self.ask(self._question)
            return DialogueStep(effects, proven=True)

        if payload is None or not payload.startswith(b"{"):
            return DialogueStep(effects, payload=payload)
        try:
            return DialogueStep(effects, message=json_object(payload))
        except ValueError:
            return self._end(effects, DialogueEnd.REFUSED, "its response is invalid")

    def _end(self, effects: list[Effect], end: DialogueEnd, reason: str) -> DialogueStep:
        return DialogueStep([*effects, *self.close()], end=end, reason=reason)

    def ask(self, message: Mapping[str, object]) -> list[Effect]:
        """Send *message* as JSON if the connection is open."""
        return self.send(json.dumps(message).encode())

    def send(self, payload: bytes) -> list[Effect]:
        """Send *payload* if the connection is open."""
        if not self.is_open:
            return []
        assert self._channel is not None
        return [SendStream(self.stream, self._channel.seal(payload))]

    def close(self) -> list[Effect]:
        """Close the connection, if there is one."""
        stream = self.stream
        self.stream = 0
        return [CloseStream(stream)] if stream else []


class PeerError(StrEnum):
    """The `code` of an error with which a machine answers over TCP."""

    STRANGER = "stranger"
    """It does not know the caller's key."""
    NOT_IN_CLUSTER = "not-in-cluster"
    ALREADY_ADOPTED = "already-adopted"
    UNKNOWN_QUESTION = "unknown-question"


_ERROR_TEXTS: Final = {
    PeerError.NOT_IN_CLUSTER: "{node} is not running in that cluster",
    PeerError.ALREADY_ADOPTED: "{node} cannot adopt now",
    PeerError.UNKNOWN_QUESTION: "unknown question",
}


def error_answer(code: PeerError, node: str = "") -> dict[str, str]:
    """Return the answer by which *node* reports *code*."""
    return {"error": _ERROR_TEXTS[code].format(node=node), "code": code.value}
