"""The witness daemon as a state machine. One witness can vote for many clusters.

For each cluster it keeps a `VoterState`: the cluster's configuration, and the Raft term and vote. A
cluster is enrolled once with a token. From then on its nodes authenticate with their own keys,
which the witness knows from the cluster's last configuration.

That state is on disk before any reply that depends on it is sent, or a restarted witness could vote
twice in one term. While it is being written, the cluster's other Raft messages wait. The voting
rules themselves are in `ring/witness.py`.

After the handshake, a node sends JSON requests, named by their key `ask`. `enroll` registers a
cluster, and `cipher` asks for the cipher suites. `attend` opens a session, which is required for
`config` (a committed configuration), `ping` and the binary Raft messages.
"""

import json
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import CloseStream, SendStream, TrustStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.ports.dialogue import PeerError, channel_suites, error_answer
from pcsx.daemon.ports.suite_report import encode_report
from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuites
from pcsx.ring.codec import Malformed
from pcsx.ring.config import RingConfig
from pcsx.ring.messages import LogMessage, decode, encode
from pcsx.ring.port import Note
from pcsx.ring.transport.first_trust import (
    TrustChannel,
    TrustMethod,
    cluster_of,
    public_of,
    token_id,
)
from pcsx.ring.witness import VoterState, Witness
from pcsx.text.json_input import hex_bytes, json_object, natural

QUEUE_MAX: Final = 256
"""The limit on a cluster's messages that wait for the disk. More are dropped; nodes resend them."""
MESSAGE_MAX: Final = 256 * 1024
"""Maximum size of a message. A configuration of 64 nodes is far smaller."""


@dataclass(frozen=True, slots=True)
class WriteVoterState:
    """Store *data* on disk as the voter state of *cluster*; `VoterStateWritten` answers."""

    cluster: str
    data: bytes


@dataclass(frozen=True, slots=True)
class UseToken:
    """Store that the token *id* was used, before anything else is sent."""

    id: bytes


@dataclass(frozen=True, slots=True)
class VoterStateWritten:
    """The voter state of *cluster* is on disk, or was not stored because of *failure*."""

    cluster: str
    failure: str = ""


type WitnessEvent = StreamOpened | StreamData | StreamClosed | VoterStateWritten
type WitnessEffect = SendStream | TrustStream | CloseStream | WriteVoterState | UseToken | Note


@dataclass(slots=True)
class _Client:
    """The node at the other end of a stream."""

    peer: str
    channel: TrustChannel | None = None
    credential_id: bytes = b""
    """The id of the token or cluster with which the node authenticated."""
    cluster: str = ""
    node: int = 0
    """The node's id in its cluster, once it has opened a session with `attend`."""
    boot: int = 0
    has_enrolled: bool = False


_Reply = tuple[int, bytes]
"""A stream, and a message for it that is not encrypted yet."""


@dataclass(slots=True)
class _ClusterVoter:
    """A cluster's voter here, its waiting messages, and answers that wait for the disk."""

    witness: Witness
    stored_state: VoterState
    waiting: deque[tuple[int, LogMessage]] = field(default_factory=deque)
    writing: VoterState | None = None
    """The state that is being written. `witness.state` is the newest, `stored_state` is on disk."""
    held_replies: list[_Reply] = field(default_factory=list)


class WitnessServer:
    """The witness's daemon, with a voter for each cluster.

    *tokens* returns a token's secret by id. *suites* are the cipher suites that work here.
    """

    def __init__(
        self,
        identity: bytes,
        entropy: Callable[[int], bytes],
        states: Mapping[str, VoterState],
        tokens: Callable[[bytes], bytes | None],
        now_ms: int,
        suites: CipherSuites = ALL_SUITES,
    ) -> None:
        self._suites = suites
        self._identity = identity
        self._entropy = entropy
        self._tokens = tokens
        self._voters = {
            cluster: _ClusterVoter(Witness(state, now_ms), state)
            for cluster, state in states.items()
        }
        self._clients: dict[int, _Client] = {}

    def step(self, event: WitnessEvent, now_ms: int) -> list[WitnessEffect]:
        """Handle *event*; return the effects."""
        match event:
            case StreamOpened(stream, peer):
                self._clients[stream] = _Client(peer)
                return []
            case StreamClosed(stream):
                self._clients.pop(stream, None)
                return []
            case StreamData(stream, data):
                client = self._clients.get(stream)
                return self._on_data(stream, client, data, now_ms) if client is not None else []
            case VoterStateWritten(cluster, failure):
                return self._on_state_stored(cluster, failure, now_ms)

    # --- connections ---

    def _on_data(
        self, stream: int, client: _Client, data: bytes, now_ms: int
    ) -> list[WitnessEffect]:
        if len(data) > MESSAGE_MAX:
            return self._close(stream)
        if client.channel is None:
            return self._start_handshake(stream, client, data)
        replies, payload = client.channel.take(data)
        effects: list[WitnessEffect] = [SendStream(stream, reply) for reply in replies]
        if client.channel.failure:
            return [*effects, *self._close(stream)]

        refusal = self._refusal(client) if client.channel.open else ""
        if payload is None:
            is_authenticated = client.channel.open and not refusal
            return [*effects, TrustStream(stream)] if is_authenticated else effects
        if refusal:
            return [*effects, *self._send(stream, {"error": refusal}), *self._close(stream)]
        if payload.startswith(b"{"):  # requests are JSON, and Raft messages are binary
            return [*effects, *self._on_request(stream, client, payload, now_ms)]
        return [*effects, *self._on_log_message(stream, client, payload, now_ms)]

    def _refusal(self, client: _Client) -> str:
        """Return why *client* is rejected; empty if it is known here."""
        assert client.channel is not None
        if client.channel.way is TrustMethod.TOKEN:
            return "a token can only be used to enroll one cluster" if client.has_enrolled else ""
        voter = self._voters.get(client.credential_id.hex())
        if voter is None:
            return "that cluster is not registered with this witness"
        if voter.witness.state.config.node_with_key(client.channel.peer_key) is None:
            return "that node is not registered with this witness"
        return ""

    def _start_handshake(
        self, stream: int, client: _Client, first_message: bytes
    ) -> list[WitnessEffect]:
        token = token_id(first_message)
        cluster = cluster_of(first_message)
        if token is None and cluster is None:
            return self._close(stream)

        client.credential_id = token or cluster or b""
        token_secret = self._tokens(token) if token is not None else None
        voter = self._voters.get(cluster.hex()) if cluster is not None else None
        suites = self._suites
        if voter is not None:
            suites = channel_suites(voter.witness.state.config, suites)

        client.channel = TrustChannel(
            opener=False,
            identity=self._identity,
            shared=token_secret,
            entropy=self._entropy,
            suites=suites,
        )

        replies, _ = client.channel.take(first_message)
        effects: list[WitnessEffect] = [SendStream(stream, reply) for reply in replies]
        return [*effects, *self._close(stream)] if client.channel.failure else effects

    def _close(self, stream: int) -> list[WitnessEffect]:
        self._clients.pop(stream, None)
        return [CloseStream(stream)]

    def _send(self, stream: int, message: Mapping[str, object]) -> list[SendStream]:
        return self._seal([(stream, json.dumps(message).encode())])

    def _seal(self, replies: list[_Reply]) -> list[SendStream]:
        """Encrypt *replies*, which must be sent at once.

        A node can only decrypt messages in the order of their encryption. If a later one overtook
        them, it would drop the connection, and lose quorum just when it needs this vote.
        """
        return [
            SendStream(stream, client.channel.seal(payload))
            for stream, payload in replies
            if (client := self._clients.get(stream)) and client.channel and client.channel.open
        ]

    def _on_request(
        self, stream: int, client: _Client, payload: bytes, now_ms: int
    ) -> list[WitnessEffect]:
        assert client.channel is not None
        try:
            message = json_object(payload)
            match message["ask"]:
                case "enroll" if client.channel.way is TrustMethod.TOKEN:
                    return self._enroll(stream, client, message, now_ms)
                case "attend" if client.channel.way is TrustMethod.NODE:
                    return self._open_session(stream, client, message)
                case "cipher" if client.channel.way is TrustMethod.NODE:
                    stored = self._voters[client.credential_id.hex()].stored_state.config
                    report = encode_report(
                        self._identity, self._suites, stored, has_old_sessions=False
                    )
                    return list(self._send(stream, report))
                case "config" if client.node:
                    return self._configure(client, message, now_ms)
                case "ping" if client.node:
                    return list(self._send(stream, self._answer_ping(client, message, now_ms)))
        except ValueError, KeyError, TypeError, AttributeError, StopIteration:
            pass

        return [*self._send(stream, error_answer(PeerError.UNKNOWN_QUESTION)), *self._close(stream)]

    def _answer_ping(
        self, client: _Client, message: Mapping[str, object], now_ms: int
    ) -> dict[str, object]:
        """Answer a ping. It may ask for a grant, or about the grants to a lost node."""
        witness = self._voters[client.cluster].witness
        answer: dict[str, object] = {"pong": True}
        if "stamp" in message and witness.grant_lease(client.node, now_ms):
            answer["grant"] = natural(message["stamp"])

        if "lost" in message and witness.state.config.has(node := natural(message["lost"])):
            age_ms = witness.withhold_lease(node, now_ms)
            answer |= {"lost": node, "asked_ms": natural(message["asked_ms"]), "age_ms": age_ms}
        return answer

    def _enroll(
        self, stream: int, client: _Client, message: Mapping[str, object], now_ms: int
    ) -> list[WitnessEffect]:
        config = RingConfig.from_bytes(hex_bytes(message["config"]))
        index = natural(message["index"])
        assert client.channel is not None
        key = client.channel.peer_key
        if config.node_with_key(key) is None:
            return [*self._send(stream, {"error": "this node is not in that cluster"})]

        existing = self._voters.get(config.cluster)
        if existing is None:
            # A new voter: it has made no promise and given no vote.
            nonce = int.from_bytes(self._entropy(7), "big")
            state = VoterState(nonce, config, index)
            self._voters[config.cluster] = existing = _ClusterVoter(Witness(state, now_ms), state)
        elif existing.witness.state.config.node_with_key(key) is None:
            text = (
                "that cluster is registered with a different set of nodes; if they no longer "
                f"exist, run this on the witness: pcsx witness forget {config.cluster}"
            )
            return [*self._send(stream, {"error": text}), *self._close(stream)]
        else:
            existing.witness.reenroll(config, index)

        client.has_enrolled = True
        own_key = public_of(self._identity, client.channel.suite)
        enrolled = json.dumps({"key": own_key.hex(), "nonce": existing.witness.state.nonce})
        return [
            Note("witness", f"enrolled cluster {config.name} ({config.cluster})"),
            UseToken(client.credential_id),
            *self._reply_when_stored(config.cluster, [(stream, enrolled.encode())], force=True),
        ]

    def _open_session(
        self, stream: int, client: _Client, message: Mapping[str, object]
    ) -> list[WitnessEffect]:
        cluster = client.credential_id.hex()
        state = self._voters[cluster].witness.state
        assert client.channel is not None
        node = next(other for other in state.config.nodes if other.has_key(client.channel.peer_key))
        fault = ""
        # Each registration has a random nonce. If it differs from the one that the cluster knows,
        # this voter has forgotten its earlier votes, and could vote twice.
        if natural(message["nonce"]) != state.nonce:
            fault = "this witness has lost its state for that cluster; add the witness again"
        elif natural(message["lineage"]) != state.config.lineage:
            fault = "the cluster's history has diverged from the one registered with this witness"
        if fault:
            return [*self._send(stream, {"error": fault}), *self._close(stream)]
        client.cluster = cluster
        client.node = node.id
        client.boot = natural(message["boot"])
        return list(self._send(stream, {"attending": node.id}))

    def _configure(
        self, client: _Client, message: Mapping[str, object], now_ms: int
    ) -> list[WitnessEffect]:
        config = RingConfig.from_bytes(hex_bytes(message["config"]))
        voter = self._voters[client.cluster]
        if config.cluster != client.cluster:
            return []
        voter.witness.configure(config, natural(message["index"]))
        effects = self._reply_when_stored(client.cluster, [])

        # Disconnect the nodes whose keys are no longer in the configuration.
        keys = {key for node in voter.witness.state.config.nodes for key in node.keys}
        for stream, other in list(self._clients.items()):
            channel = other.channel if other.cluster == client.cluster else None
            if channel is not None and channel.peer_key not in keys:
                effects += self._close(stream)
        return effects

    # --- Raft messages ---

    def _on_log_message(
        self, stream: int, client: _Client, payload: bytes, now_ms: int
    ) -> list[WitnessEffect]:
        voter = self._voters.get(client.cluster)
        if voter is None or not client.node:
            return self._close(stream)
        try:
            message = decode(payload)
        except Malformed:
            return self._close(stream)
        if len(voter.waiting) < QUEUE_MAX:
            voter.waiting.append((stream, message))  # type: ignore[arg-type]
        return self._process_queue(client.cluster, now_ms)

    def _process_queue(self, cluster: str, now_ms: int) -> list[WitnessEffect]:
        voter = self._voters[cluster]
        effects: list[WitnessEffect] = []
        while voter.waiting and voter.writing is None:
            stream, message = voter.waiting.popleft()
            client = self._clients.get(stream)
            if client is None or client.channel is None:
                continue
            answer = voter.witness.receive(client.node, client.boot, message, now_ms)
            replies = [] if answer is None else [(stream, encode(answer))]
            effects += self._reply_when_stored(cluster, replies)
        return effects

    def _reply_when_stored(
        self, cluster: str, replies: list[_Reply], *, force: bool = False
    ) -> list[WitnessEffect]:
        """Send *replies* once the state that they depend on is on disk.

        *force* writes even an unchanged state: a new voter's `stored_state` is not on disk yet.
        """
        voter = self._voters[cluster]
        if voter.writing is not None:
            voter.held_replies += replies
            return []
        if voter.witness.state == voter.stored_state and not force:
            return list(self._seal(replies))
        voter.writing = voter.witness.state
        voter.held_replies = replies
        return [WriteVoterState(cluster, voter.writing.to_bytes())]

    def _on_state_stored(self, cluster: str, failure: str, now_ms: int) -> list[WitnessEffect]:
        voter = self._voters[cluster]
        assert voter.writing is not None
        if failure:
            # It is unknown what is on the disk, so this voter stops replying until the witness
            # restarts.
            del self._voters[cluster]
            note = Note("witness", f"cannot store the state of cluster {cluster}: {failure}")
            streams = [
                number for number, other in self._clients.items() if other.cluster == cluster
            ]
            return [note, *(effect for stream in streams for effect in self._close(stream))]
        voter.stored_state = voter.writing
        voter.writing = None
        replies = voter.held_replies
        voter.held_replies = []
        # If the state changed during the write, some of the replies may depend on that change.
        return self._reply_when_stored(cluster, replies) + self._process_queue(cluster, now_ms)
