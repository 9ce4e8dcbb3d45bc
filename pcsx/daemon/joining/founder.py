"""Forms a new cluster, in the stages *find, trust, survey, judge, mint, adopt, ignite, await*."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import field, replace
from typing import Any, Final

from pcsx.cib.new_cluster import RESOURCE_DEFAULTS, first_document
from pcsx.cib.replica import Replica
from pcsx.daemon.effects import (
    Discover,
    Effect,
    Forget,
    ReadKey,
    Resolve,
    StoreFounding,
)
from pcsx.daemon.events import (
    KeyRead,
    LobbyFound,
    Resolved,
    Stored,
    StreamClosed,
    StreamData,
    StreamOpened,
)
from pcsx.daemon.joining.managers import CODE as OTHER_MANAGER
from pcsx.daemon.joining.port import Compare, Founded, Ignite, Outcome, ProgressLine, Ruined
from pcsx.daemon.joining.survey import (
    IN_A_CLUSTER,
    Survey,
    check_addresses,
    check_request,
    check_surveys,
    in_a_cluster,
    is_numeric,
    split_address,
    survey_of,
)
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, DialogueEnd, StreamEvent
from pcsx.daemon.state.ledger import Ledger
from pcsx.errors import Failed, Finding, PcsxError, Refused, Severity, TimedOut
from pcsx.json_input import natural
from pcsx.lean import dataclass
from pcsx.protocol import ClusterSetup, SetupNode
from pcsx.ring.config import LINEAGE_BYTES, Address, RingConfig, RingNode
from pcsx.ring.feature_levels import first_level
from pcsx.ring.port import Snapshot
from pcsx.ring.transport.first_trust import public_of
from pcsx.values import NodeName, Now, Tick

PERSON_MS: Final = 1_000
"""Interval in ms at which a node is asked again until a user runs `pcsx cluster accept` there."""
PERSON_TIMES: Final = 5
"""Time for people to compare codes, as a multiple of the setup's time limit."""
DIFFERENT: Final = "The connection may be intercepted. Nothing was changed."
DISCOVER_MS: Final = 2_000
REFUSED_MS: Final = 3_000
"""How long refused connections are retried, in ms, because a daemon may just be starting."""
RETRY_MS: Final = 200


@dataclass(slots=True)
class _Peer:
    """A node of the new cluster, and the state of the founder's dialogue with it."""

    node: SetupNode
    addresses: list[Address] = field(default_factory=list)
    dialogue: Dialogue | None = None
    retry_ms: int = 0
    """When to connect again, because nothing listened or no user was there; 0: never."""
    unattended: str = ""
    """The node's answer while it waits for a user there."""
    trusted: bool = False
    accepted: bool = False
    """Whether the user at the other end confirmed the code."""
    compared: bool = False
    """Whether the user here confirmed the code."""
    survey: Survey | None = None
    asked_ms: int = 0
    stored: bool = False
    released: bool = False

    def ask(self, message: dict[str, Any]) -> list[Effect]:
        """Send *message* to the node if it is connected."""
        return self.dialogue.ask(message) if self.dialogue is not None else []

    def hang_up(self) -> list[Effect]:
        """Close the connection to the node, if there is one."""
        return self.dialogue.close() if self.dialogue is not None else []


class Founder:
    """Forms a cluster, or leaves every node as it was.

    *cluster* is the cluster that this node is already in, if any. *managers* are other cluster
    managers that run on this machine.
    """

    def __init__(
        self,
        request: ClusterSetup,
        own: Credentials,
        numbers: Iterator[int],
        cluster: str = "",
        managers: tuple[str, ...] = (),
    ) -> None:
        self.request, self.me = request, replace(own.me, managers=managers)
        self._own, self._numbers = own, numbers
        self._cluster = cluster
        self._peers = {node.name: _Peer(node) for node in request.nodes}
        self.stage = "find"
        self._until_ms = 0
        self._resolving = 0
        self._storing = 0
        self._discover_ms = 0
        self._refused_ms = 0
        """Until when refused connections are retried, in ms."""
        self._key: bytes | None = None
        """The bootstrap key; None: users compare codes."""
        self._config: RingConfig | None = None
        self._state = b""
        self._psk = b""
        self._warnings: list[Finding] = []
        self._error: PcsxError | None = None
        self._missing: tuple[str, ...] = ()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the present stage times out, or a node is asked again."""
        if self.stage == "over":
            return None
        moments = [self._until_ms, *([self._discover_ms] if self._discover_ms else [])]
        moments += [peer.retry_ms for peer in self._peers.values() if peer.retry_ms]
        return min(moments)

    @property
    def cluster(self) -> str:
        """Return the UUID of the new cluster, which must have been created (stage *mint*)."""
        assert self._config is not None
        return self._config.cluster

    @property
    def others(self) -> list[_Peer]:
        """Return all peers except this node itself."""
        return [peer for name, peer in self._peers.items() if name != self.me.name]

    def begin(self, now: Now) -> list[Effect | Outcome]:
        """Check the request and start to find the nodes."""
        self._until_ms = now.ms + self.request.timeout_ms
        findings = list(check_request(self.request, self.me))
        if self._cluster:
            findings.append(
                Finding.error(
                    "in-a-cluster",
                    self.me.name,
                    f"{self.me.name} is in a cluster already: {self._cluster}",
                    hint="pcsx cluster destroy, if that cluster is to go.",
                )
            )
        if findings:
            self._error = Refused(findings)
            return self._end()
        effects: list[Effect | Outcome] = [ProgressLine("find", "looking for the nodes")]
        for name, peer in self._peers.items():
            for text in peer.node.addresses:
                split = split_address(text, self.me.port)
                assert split is not None
                peer.addresses.append(Address(*split))
            if not peer.addresses and name == self.me.name and self.me.address:
                peer.addresses.append(Address(self.me.address, self.me.port))
        names = [name for name, peer in self._peers.items() if not peer.addresses] + [
            address.host
            for peer in self._peers.values()
            for address in peer.addresses
            if not is_numeric(address.host)
        ]
        self._resolving = next(self._numbers)
        return [*effects, Resolve(self._resolving, tuple(dict.fromkeys(names)))]

    def step(
        self,
        event: Resolved | LobbyFound | KeyRead | StreamEvent | Stored | Tick,
        now: Now,
    ) -> list[Effect | Outcome]:
        """Handle an event; return effects, progress, and at the end `Founded` or `Ruined`."""
        if self.stage == "over":
            return []
        effects: list[Effect | Outcome] = []
        match event:
            case Resolved(ticket, answers) if ticket == self._resolving:
                effects += self._resolved(dict(answers), now)
            case LobbyFound(name, addresses, port):
                effects += self._found(name, addresses, port, now)
            case KeyRead(_, key, problem):
                effects += self._trust(key, problem, now)
            case StreamOpened() | StreamData() | StreamClosed():
                effects += self._of_stream(event, now)
            case Stored(ticket, failure=failure) if ticket == self._storing:
                effects += self._stored_here(failure)
            case Tick():
                effects += self._tick(now)
        return effects

    def compared(self, node: str, same: bool, now: Now) -> list[Effect | Outcome]:
        """Handle the user's answer to whether *node* shows the same code."""
        peer = self._peers.get(node)
        if peer is None or peer.dialogue is None:
            return []
        if not same:
            text = f"the code of {node} is not the same on both ends"
            return self._fail(Failed(text, DIFFERENT))
        peer.compared = True
        return self._survey_if_trusted(now)

    def abandon(self) -> list[Effect | Outcome]:
        """End the setup, because its client is gone, unless the nodes are already being adopted."""
        if self.stage not in ("find", "trust", "survey"):
            return []
        return self._fail(Failed("the setup was interrupted", "Nothing was changed."))

    def standing(
        self, members: tuple[str, ...], *, quorate: bool, at_rest: bool
    ) -> list[Effect | Outcome]:
        """Handle the new cluster's state. It is founded once all nodes are online and at rest."""
        if self.stage != "await" or self._config is None:
            return []
        names = [str(node.name) for node in self._config.nodes]
        self._missing = tuple(name for name in names if name not in members)
        if self._missing or not quorate or not at_rest:
            return []
        effects: list[Effect | Outcome] = []
        for peer in self.others:
            effects += peer.ask({"ask": "keep"})
            effects += peer.hang_up()
        self.stage = "over"
        return [*effects, Founded(self._config, tuple(self._warnings))]

    # --- find -------------------------------------------------------------------------------------

    def _resolved(self, answers: dict[str, tuple[str, ...]], now: Now) -> list[Effect | Outcome]:
        unknown: list[str] = []
        for name, peer in self._peers.items():
            if not peer.addresses and answers.get(name):
                peer.addresses.append(Address(answers[name][0], self.me.port))
            for at, address in enumerate(peer.addresses):
                if not is_numeric(address.host):
                    found = answers.get(address.host, ())
                    if found:
                        peer.addresses[at] = replace(address, host=found[0])
                    else:
                        unknown.append(address.host)
        if unknown:
            texts = [
                Finding.error("unresolved", host, f"the host name {host} is unknown here",
                              hint="Give a numeric address, or repair the name resolution.")
                for host in unknown
            ]  # fmt: skip
            return self._fail(Refused(texts))
        if all(peer.addresses for peer in self._peers.values()):
            return self._read_key()
        self._discover_ms = now.ms + DISCOVER_MS
        missing = ", ".join(name for name, peer in self._peers.items() if not peer.addresses)
        return [ProgressLine("find", f"listening for {missing}"), Discover(DISCOVER_MS)]

    def _found(
        self, name: str, addresses: tuple[str, ...], port: int, now: Now
    ) -> list[Effect | Outcome]:
        peer = self._peers.get(name)
        if self.stage != "find" or peer is None or peer.addresses or not addresses:
            return []
        peer.addresses.append(Address(addresses[0], port))
        if all(each.addresses for each in self._peers.values()):
            self._discover_ms = 0
            return self._read_key()
        return []

    def _read_key(self) -> list[Effect | Outcome]:
        findings = list(check_addresses({n: p.addresses for n, p in self._peers.items()}))
        if findings:
            return self._fail(Refused(findings))
        self.stage = "trust"
        if not self.others:
            return self._survey_if_trusted(None)
        return [ReadKey(next(self._numbers))]

    # --- trust ------------------------------------------------------------------------------------

    def _trust(self, key: bytes | None, problem: str, now: Now) -> list[Effect | Outcome]:
        if self.stage != "trust":
            return []
        self._key = key
        if key is None and not self.request.terminal:
            text = f"there is no way to trust the other nodes: {problem or 'no bootstrap key'}"
            hint = (
                "Put the same bootstrap key on all nodes "
                "(head -c 32 /dev/urandom > /etc/pcsx/bootstrap.key, mode 0600), or run "
                "this on a terminal to compare a code with each node."
            )
            return self._fail(Failed(text, hint))
        if key is None:
            self._until_ms = now.ms + PERSON_TIMES * self.request.timeout_ms
        self._refused_ms = now.ms + REFUSED_MS
        effects: list[Effect | Outcome] = [
            ProgressLine("trust", "opening an encrypted channel to each node")
        ]
        for peer in self.others:
            effects += self._connect(peer)
        return effects

    def _connect(self, peer: _Peer) -> list[Effect]:
        channel = self._own.by_bootstrap(self._key)
        peer.dialogue, peer.retry_ms = Dialogue(self._numbers, peer.addresses[:1], channel), 0
        return peer.dialogue.connect()

    def _of_stream(self, event: StreamEvent, now: Now) -> list[Effect | Outcome]:
        for peer in self.others:
            if peer.dialogue is not None and peer.dialogue.stream == event.stream:
                return self._heard(peer, peer.dialogue, event, now)
        return []

    def _heard(
        self, peer: _Peer, dialogue: Dialogue, event: StreamEvent, now: Now
    ) -> list[Effect | Outcome]:
        heard = dialogue.step(event)
        effects: list[Effect | Outcome] = list(heard.effects)
        if heard.end is not None:
            effects += self._ended(peer, heard.end, heard.reason, now)
        if heard.proven:
            peer.trusted = True
            if self._key is None:
                effects.append(Compare(peer.node.name, dialogue.digits))
            effects += self._survey_if_trusted(now)
        if heard.message is not None:
            effects += self._answered(peer, heard.message, now)
        return effects

    def _ended(
        self, peer: _Peer, end: DialogueEnd, reason: str, now: Now
    ) -> list[Effect | Outcome]:
        name, address = peer.node.name, peer.addresses[0]
        assert peer.dialogue is not None
        if self._error is not None:
            peer.released = True
            return self._undone()
        if end is DialogueEnd.REFUSED and "pcsx cluster accept" in reason:
            return self._wait_for_person(peer, reason, now)
        if end is DialogueEnd.REFUSED and IN_A_CLUSTER in reason:
            return self._fail(Refused([in_a_cluster(name, reason.partition(IN_A_CLUSTER)[2])]))
        if end is DialogueEnd.REFUSED:
            return self._fail(self._distrusted(peer, reason))
        if self.stage == "await":
            return []
        if peer.dialogue.is_connected:
            return self._fail(
                Failed(f"{name} closed the connection during {self.stage}: {reason}",
                       f"See the log of pcsx on {name}.")
            )  # fmt: skip
        if reason == "ECONNREFUSED" and now.ms < self._refused_ms:
            peer.retry_ms = now.ms + RETRY_MS
            return []
        where = f"{address.host} port {address.port}"
        text = {
            "ECONNREFUSED": f"{name}: nothing listens at {where}",
            "ETIMEDOUT": f"{name}: no answer from {where}; a firewall may drop it",
            "EHOSTUNREACH": f"{name}: no route to {address.host}",
        }.get(reason, f"{name}: cannot connect to {where}: {reason}")
        hint = f"On {name}: is pcsx daemon running, and TCP and UDP port {address.port} open?"
        return self._fail(Failed(text, hint))

    def _distrusted(self, peer: _Peer, reason: str) -> Failed:
        name = peer.node.name
        hint = "Put the same 32 bytes in /etc/pcsx/bootstrap.key of all nodes, mode 0600."
        if "accept" in reason:
            hint = f"On {name}: pcsx cluster accept. Then run the setup again here."
        return Failed(f"{name} is not trusted: {reason}", hint)

    def _wait_for_person(self, peer: _Peer, reason: str, now: Now) -> list[Effect | Outcome]:
        """Ask *peer* again later, because a user there must first accept this founder."""
        known, peer.unattended = peer.unattended, reason
        peer.retry_ms = now.ms + PERSON_MS
        name = peer.node.name
        return (
            []
            if known
            else [ProgressLine("trust", f"waiting for {name}: run there: pcsx cluster accept")]
        )

    def _survey_if_trusted(self, now: Now | None) -> list[Effect | Outcome]:
        if self.stage != "trust":
            return []
        for peer in self.others:
            by_code = self._key is None
            if not peer.trusted or (by_code and not (peer.compared and peer.accepted)):
                return []
        self.stage = "survey"
        if self._key is None and now is not None:
            self._until_ms = now.ms + self.request.timeout_ms
        effects: list[Effect | Outcome] = [ProgressLine("survey", "asking each node for its state")]
        for peer in self.others:
            assert now is not None
            peer.asked_ms = int(now.wall.timestamp() * 1000)
            effects += peer.ask({"ask": "survey"})
        if not self.others:
            effects += self._mint()
        return effects

    # --- survey, judge, mint ----------------------------------------------------------------------

    def _answered(self, peer: _Peer, answer: dict[str, Any], now: Now) -> list[Effect | Outcome]:
        name = peer.node.name
        if self._error is not None:
            peer.released = True
            return self._undone()
        if "error" in answer:
            hint = f"See the log on {name}." if peer.accepted or self._key else DIFFERENT
            return self._fail(Failed(f"{name}: {answer['error']}", hint))
        if answer.get("accepted"):
            peer.accepted = True
            return self._survey_if_trusted(now)
        if self.stage == "survey":
            return self._surveyed(peer, answer, now)
        if self.stage == "adopt":
            peer.stored = True
            return self._ignite_if_stored()
        return []

    def _surveyed(self, peer: _Peer, answer: dict[str, Any], now: Now) -> list[Effect | Outcome]:
        try:
            lowest, highest = answer.get("features", (1, 1))
            if len(bytes.fromhex(answer["key"])) != 32:
                raise ValueError("not a key")
            peer.survey = Survey(
                str(answer["name"]), str(answer["version"]), int(answer["protocol"]),
                str(answer["cluster"]), str(answer["key"]), natural(answer["wall_ms"]),
                (peer.asked_ms + int(now.wall.timestamp() * 1000)) // 2,
                tuple(map(str, answer.get("managers", ()))), (int(lowest), int(highest)),
            )  # fmt: skip
        except (KeyError, ValueError, TypeError):
            return self._fail(Failed(f"{peer.node.name}: its answer is incomplete"))
        if any(each.survey is None for each in self.others):
            return []
        surveys = {p.node.name: p.survey for p in self.others if p.survey is not None}
        mine = survey_of(self.me, self._cluster, now.wall)
        surveys[self.me.name] = Survey(**mine, asked_ms=mine["wall_ms"])
        findings = [
            finding
            for finding in check_surveys(surveys, now)
            if finding.code != OTHER_MANAGER or not self.request.beside
        ]
        stops = [
            finding
            for finding in findings
            if finding.severity is Severity.ERROR and not (finding.force and self.request.force)
        ]
        self._warnings = [finding for finding in findings if finding not in stops]
        if stops:
            return self._fail(Refused(findings))
        lines: list[Effect | Outcome] = [
            ProgressLine("judge", f"warning: {finding.text}") for finding in self._warnings
        ]
        return lines + self._mint()

    def _mint(self) -> list[Effect | Outcome]:
        nodes = tuple(
            RingNode(
                id,
                NodeName(name),
                tuple(peer.addresses),
                public_of(self.me.identity)
                if peer.survey is None
                else bytes.fromhex(peer.survey.key),
            )
            for id, (name, peer) in enumerate(self._peers.items(), 1)
        )
        config = RingConfig(
            cluster=self._own.entropy(16).hex(),
            name=self.request.name,
            lineage=int.from_bytes(self._own.entropy(LINEAGE_BYTES), "big"),
            nodes=nodes,
            profile=self.request.profile,
            level=first_level(
                self.me.features, (p.survey.features for p in self._peers.values() if p.survey)
            ),
        )
        document = first_document(
            config.name,
            config.cluster,
            [(str(node.id), node.name) for node in nodes],
            properties=self.request.properties,
            resource_defaults=RESOURCE_DEFAULTS,
        )
        self._config, self._psk = config, self._own.entropy(32)
        self._state = Ledger(Replica(document)).snapshot()
        self.stage = "adopt"
        effects: list[Effect | Outcome] = [ProgressLine("adopt", "giving each node its keys")]
        for node in nodes:
            if node.name == self.me.name:
                self._storing = next(self._numbers)
                snapshot = Snapshot(1, 1, config, self._state)
                secrets = (("psk", self._psk),)
                effects.append(
                    StoreFounding(self._storing, config.cluster, node.id, secrets, snapshot)
                )
                continue
            message = {
                "ask": "adopt",
                "me": node.id,
                "config": config.to_bytes().hex(),
                "psk": self._psk.hex(),
                "state": self._state.hex(),
            }
            effects += self._peers[node.name].ask(message)
        return effects

    # --- adopt, ignite, await ---------------------------------------------------------------------

    def _stored_here(self, failure: str) -> list[Effect | Outcome]:
        mine = self._peers[self.me.name]
        if self._error is not None:
            mine.released = True
            return self._undone()
        if failure:
            return self._fail(Failed(f"{self.me.name}: {failure}", "Is the disk full?"))
        mine.stored = True
        return self._ignite_if_stored()

    def _ignite_if_stored(self) -> list[Effect | Outcome]:
        if not all(peer.stored for peer in self._peers.values()):
            return []
        self.stage = "await"
        effects: list[Effect | Outcome] = [ProgressLine("ignite", "starting the ring")]
        for peer in self.others:
            effects += peer.ask({"ask": "ignite"})
        return [
            *effects,
            Ignite(),
            ProgressLine("await", "waiting until all nodes are online with quorum"),
        ]

    # --- failing whole ----------------------------------------------------------------------------

    def _tick(self, now: Now) -> list[Effect | Outcome]:
        if self._discover_ms and now.ms >= self._discover_ms:
            self._discover_ms = 0
            missing = [name for name, peer in self._peers.items() if not peer.addresses]
            if missing and self.stage == "find":
                findings = [
                    Finding.error(
                        "not-found",
                        name,
                        f"{name} was not found: the name is unknown here, and no lobby of that "
                        "name announces itself",
                        hint=f"Give its address, as in {name}=192.0.2.1; is pcsx daemon up there?",
                    )
                    for name in missing
                ]
                return self._fail(Refused(findings))
        if now.ms < self._until_ms:
            due = [peer for peer in self.others if peer.retry_ms and peer.retry_ms <= now.ms]
            if self._error is not None:
                return []
            return [effect for peer in due for effect in self._connect(peer)]
        if self._error is not None:
            for peer in self._peers.values():
                peer.released = True
            return self._undone()
        seconds = self.request.timeout_ms / 1000
        self._until_ms = now.ms + 5_000
        if self.stage == "await" and self._missing:
            late = TimedOut(*_absent(self._missing, len(self._peers), seconds))
            return self._leave_standing(late) if self.request.keep else self._fail(late)
        for peer in self.others:
            if self.stage == "trust" and peer.unattended and not peer.trusted:
                return self._fail(self._distrusted(peer, peer.unattended))
        return self._fail(TimedOut(f"setup, at {self.stage}", seconds, "See the log of pcsx."))

    def _leave_standing(self, error: PcsxError) -> list[Effect | Outcome]:
        """End with *error*, but keep the cluster with the nodes that came."""
        effects: list[Effect | Outcome] = [
            ProgressLine("await", "keeping the cluster as it stands")
        ]
        for peer in self.others:
            effects += peer.ask({"ask": "keep"})
        self._error = error
        return [*effects, *self._end()]

    def _fail(self, error: PcsxError) -> list[Effect | Outcome]:
        """Give up: every node deletes what it has stored, then the setup ends with *error*."""
        if self._error is not None:
            return []
        self._error = error
        if self._config is None:
            return self._end()
        effects: list[Effect | Outcome] = [
            ProgressLine("undo", "returning every node to its lobby")
        ]
        for peer in self.others:
            if peer.dialogue is not None and peer.dialogue.is_open:
                effects += peer.ask({"ask": "release"})
            else:
                peer.released = True
        self._storing = next(self._numbers)
        return [*effects, Forget(self._storing, self._config.cluster)]

    def _undone(self) -> list[Effect | Outcome]:
        if all(peer.released for peer in self._peers.values()):
            return self._end()
        return []

    def _end(self) -> list[Effect | Outcome]:
        assert self._error is not None
        self.stage = "over"
        hung_up: list[Effect | Outcome] = [
            closing for peer in self._peers.values() for closing in peer.hang_up()
        ]
        return [*hung_up, Ruined(self._error)]


def _absent(missing: tuple[str, ...], of: int, seconds: float) -> tuple[str, float, str]:
    """Return the arguments of `TimedOut` if *missing* nodes are not in the ring, out of *of*."""
    if len(missing) == of:
        hint = (
            "Is the UDP port of all nodes open in both directions? "
            "Busy machines need longer: --wait=5min."
        )
        return "the nodes did not form a ring", seconds, hint
    names = ", ".join(missing)
    hint = f"Is the UDP port of {names} open in both directions? See the log there."
    return f"{names} did not join the ring", seconds, hint
