"""A node's connection to the cluster's witness, and the enrolment of a cluster there.

`WitnessLine` keeps a TCP connection open while the configuration has a witness. It carries Raft
messages and each committed configuration, pings the witness, and reconnects if the witness stops
responding. `Enrolment` presents a token to a witness, which then becomes a voter of this cluster.
Both authenticate with this node's key, and accept only the witness's key.

A connection begins with the request `attend`. The witness is reachable once it replies `attending`,
which it does only if its *nonce* (the id of this cluster's registration) and lineage match ours.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, DialogueEnd, StreamEvent
from pcsx.daemon.ports.part import WitnessGrantAge, WitnessGranted
from pcsx.errors import Failed
from pcsx.ring.config import RingConfig, WitnessConfig
from pcsx.ring.transport.first_trust import Token
from pcsx.text.json_input import hex_bytes, natural
from pcsx.text.listing import listed
from pcsx.values import Now

PING_MS: Final = 1_000
RENEWALS_PER_TIMEOUT: Final = 8
"""How often a node with a lease pings the witness within one failure timeout."""
ENROLL_MS: Final = 10_000
RETRY_MS: Final = (500, 1_000, 2_000, 5_000)


@dataclass(frozen=True, slots=True)
class WitnessMessage:
    """The witness has sent the Raft message *payload*."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class WitnessReachability:
    """The witness has become reachable or unreachable."""

    is_reachable: bool


@dataclass(frozen=True, slots=True)
class Enrolled:
    """The witness has registered the cluster."""

    witness: WitnessConfig


@dataclass(frozen=True, slots=True)
class EnrolmentRefused:
    """The witness has refused the enrolment with *error*."""

    error: Failed


type LineEffect = Effect | WitnessMessage | WitnessReachability | WitnessGranted | WitnessGrantAge


class WitnessLine:
    """One node's connection to the witness of its cluster."""

    def __init__(self, own: Credentials, numbers: Iterator[int]) -> None:
        self._credentials = own
        self._stream_ids = numbers
        self.is_reachable = False
        """Whether the witness is connected and responding."""
        self.fault = ""
        """Why the witness is unreachable, as a sentence."""
        self.renews_lease = False
        """Whether this node has a lease, which may depend on the witness alone."""
        self._witness: WitnessConfig | None = None
        self._dialogue: Dialogue | None = None
        self._tries = 0
        self._reconnect_ms = 0
        self._last_reply_ms = 0
        self._silence_ms = 0
        """How long the witness may be silent before the connection is closed."""
        self._ping_ms = 0
        self._sent_index = 0
        """The index of the last configuration that was sent to the witness."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when `poll` is due."""
        if self._witness is None:
            return None
        if self._dialogue is None:
            return self._reconnect_ms
        return self._ping_ms if self.is_reachable else self._last_reply_ms + self._silence_ms

    def poll(
        self, config: RingConfig, committed: tuple[int, RingConfig], boot: int, now: Now
    ) -> list[LineEffect]:
        """Connect, ping or send a new configuration, if due. *config* names the witness.

        *committed* is the log index and the configuration that the witness must use. *boot* is this
        node's incarnation number.
        """
        effects: list[LineEffect] = []
        if config.witness != self._witness:
            effects += self._disconnect()
            self._witness = config.witness
            self.fault = ""
            self._tries = 0
            self._reconnect_ms = 0
        if self._witness is None:
            return effects

        self._silence_ms = max(config.timers.down_ms, 3 * PING_MS)
        if self._dialogue is not None and now.ms - self._last_reply_ms >= self._silence_ms:
            effects += self._schedule_reconnect("it is not responding", now)
        if self._dialogue is None:
            return [*effects, *self._connect(config, boot, now)]

        committed_index, committed_config = committed
        if self.is_reachable and committed_index > self._sent_index:
            self._sent_index = committed_index
            effects += self._dialogue.ask(
                _config_message("config", committed_config, committed_index)
            )

        if self.is_reachable and now.ms >= self._ping_ms:
            renewal_ms = config.timers.down_ms // RENEWALS_PER_TIMEOUT
            self._ping_ms = now.ms + (min(PING_MS, renewal_ms) if self.renews_lease else PING_MS)
            effects += self._dialogue.ask({"ask": "ping", "stamp": now.ms})
        return effects

    def ask_about_lease(self, node: int, asked_ms: int) -> list[Effect]:
        """Ask when the witness has last renewed the lease of *node*, if it is connected."""
        if not self.is_reachable or self._dialogue is None:
            return []
        return self._dialogue.ask({"ask": "ping", "lost": node, "asked_ms": asked_ms})

    def drop(self) -> list[Effect]:
        """Close the connection, because this node is no longer in a cluster."""
        self._witness = None
        self.is_reachable = False
        dialogue = self._dialogue
        self._dialogue = None
        return dialogue.close() if dialogue is not None else []

    def send(self, payload: bytes) -> list[Effect]:
        """Send the Raft message *payload* to the witness if it is connected."""
        return (
            self._dialogue.send(payload) if self.is_reachable and self._dialogue is not None else []
        )

    def _connect(self, config: RingConfig, boot: int, now: Now) -> list[Effect]:
        if now.ms < self._reconnect_ms:
            return []
        witness = self._witness
        assert witness is not None
        self._last_reply_ms = now.ms
        self._sent_index = 0
        self._dialogue = Dialogue(
            self._stream_ids,
            [witness.addresses[self._tries % len(witness.addresses)]],
            self._credentials.by_node_key(config.cluster),
            accepts_key=witness.has_key,
            question={
                "ask": "attend",
                "boot": boot,
                "nonce": witness.nonce,
                "lineage": config.lineage,
            },
        )
        return self._dialogue.connect()

    def step(self, event: StreamEvent, now: Now) -> list[LineEffect]:
        """Handle an event of the stream."""
        if self._dialogue is None or event.stream != self._dialogue.stream:
            return []
        result = self._dialogue.step(event)
        self._last_reply_ms = now.ms
        effects: list[LineEffect] = list(result.effects)
        if result.end in (DialogueEnd.UNREACHED, DialogueEnd.LOST):
            # Keep an earlier fault, such as the witness's refusal, which may say more.
            return self._schedule_reconnect(
                self.fault or f"cannot connect to it: {result.reason}", now
            )
        if result.end is not None:
            return [*effects, *self._schedule_reconnect(result.reason, now)]
        if result.payload is not None and self.is_reachable:
            effects.append(WitnessMessage(result.payload))
        if result.message is not None:
            effects += self._on_reply(result.message, now)
        return effects

    def _on_reply(self, message: Mapping[str, object], now: Now) -> list[LineEffect]:
        if "error" in message:
            return self._schedule_reconnect(str(message["error"]), now)
        if "attending" in message and not self.is_reachable:
            self.is_reachable = True
            self.fault = ""
            self._tries = 0
            self._ping_ms = now.ms
            return [WitnessReachability(True)]

        match message:
            case {"grant": int(stamp_ms)} if 0 < stamp_ms <= now.ms:
                return [WitnessGranted(stamp_ms)]
            case {"lost": int(node), "asked_ms": int(asked_ms), "age_ms": int(age_ms)}:
                return [WitnessGrantAge(asked_ms, node, age_ms)]
        return []

    def _schedule_reconnect(self, fault: str, now: Now) -> list[LineEffect]:
        self.fault = fault
        self._reconnect_ms = now.ms + RETRY_MS[min(self._tries, len(RETRY_MS) - 1)]
        self._tries += 1
        return self._disconnect()

    def _disconnect(self) -> list[LineEffect]:
        dialogue = self._dialogue
        self._dialogue = None
        effects: list[LineEffect] = list(dialogue.close()) if dialogue is not None else []
        if self.is_reachable:
            self.is_reachable = False
            effects.append(WitnessReachability(False))
        return effects


def _config_message(ask: str, config: RingConfig, index: int) -> Mapping[str, object]:
    return {"ask": ask, "config": config.to_bytes().hex(), "index": index}


class Enrolment:
    """Registers the cluster at the witness that issued *token*."""

    def __init__(
        self,
        token: Token,
        own: Credentials,
        numbers: Iterator[int],
        config: RingConfig,
        index: int,
    ) -> None:
        self._token = token
        self._dialogue = Dialogue(
            numbers,
            token.addresses,
            own.by_token(token),
            accepts_key=token.is_issuer,
            question=_config_message("enroll", config, index),
        )
        self.until_ms = 0

    def begin(self, now: Now) -> list[Effect | Enrolled | EnrolmentRefused]:
        """Connect to the witness."""
        self.until_ms = now.ms + ENROLL_MS
        if not self._token.addresses:
            return self._fail("the token does not contain an address")
        return list(self._dialogue.connect())

    def on_timeout(self) -> list[Effect | Enrolled | EnrolmentRefused]:
        """Fail the enrolment, because it has timed out."""
        return self._fail("it is not responding")

    def step(self, event: StreamEvent) -> list[Effect | Enrolled | EnrolmentRefused]:
        """Handle an event of the stream.

        The last result is `Enrolled` or `EnrolmentRefused`.
        """
        result = self._dialogue.step(event)
        if result.end is DialogueEnd.UNREACHED:
            return [*result.effects, EnrolmentRefused(self._unreachable_error(result.reason))]
        if result.end is not None:
            return [*result.effects, *self._fail(result.reason)]
        if result.message is not None:
            return self._on_reply(result.message)
        return list(result.effects)

    def _on_reply(self, answer: Mapping[str, object]) -> list[Effect | Enrolled | EnrolmentRefused]:
        if "error" in answer:
            return self._fail(str(answer["error"]))
        try:
            key = hex_bytes(answer["key"])
            nonce = natural(answer["nonce"])
        except KeyError, ValueError:
            return self._fail("its response is incomplete")
        if key != self._dialogue.peer_key:
            return self._fail(
                "the key in its response does not match the key that it authenticated with"
            )
        return [*self._dialogue.close(), Enrolled(WitnessConfig(self._token.addresses, key, nonce))]

    def _unreachable_error(self, reason: str) -> Failed:
        places = [f"{address.host} port {address.port}" for address in self._token.addresses]
        causes = {"ECONNREFUSED": "nothing is listening", "ETIMEDOUT": "there is no response"}
        cause = causes.get(reason, f"the connection has failed ({reason})")
        text = f"cannot enroll with the witness: {cause} at {listed(places, 'or')}"
        hint = (
            "Check that pcsx witness is running on that host, and that the port is open. If the "
            "host is behind NAT, create a token with its public address: pcsx witness token "
            "--address ADDRESS"
        )
        return Failed(text, hint)

    def _fail(self, reason: str) -> list[Effect | Enrolled | EnrolmentRefused]:
        hint = (
            "Check that pcsx witness is running on that host, and that its version matches the "
            "cluster's. To create a new token, run pcsx witness token."
        )
        error = Failed(f"cannot enroll with the witness: {reason}", hint)
        return [*self._dialogue.close(), EnrolmentRefused(error)]
