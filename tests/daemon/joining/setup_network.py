"""An in-memory network for tests of `cluster setup`, with streams, keys, disks and clocks."""

import hashlib
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import count
from random import Random
from typing import Any, Final

from pcsx.daemon.effects import (
    CloseStream,
    DiscardClusterState,
    Discover,
    OpenStream,
    ReadKey,
    Resolve,
    SendStream,
    StoreNewCluster,
)
from pcsx.daemon.events import (
    KeyRead,
    NodeDiscovered,
    Resolved,
    Stored,
    StreamClosed,
    StreamData,
    StreamOpened,
)
from pcsx.daemon.joining.acceptor import ConnectionAcceptor
from pcsx.daemon.joining.founder import Founder
from pcsx.daemon.joining.outcomes import (
    ConfirmCode,
    EnterCluster,
    ProgressLine,
    SetupFailed,
    SetupSucceeded,
)
from pcsx.daemon.joining.shared_setup import SharedSetup
from pcsx.daemon.ports.dialogue import Credentials, LocalEndpoint
from pcsx.errors import PcsxError
from pcsx.protocol import ClusterSetup, SetupNode
from pcsx.values import Now, Tick

KEY: Final = bytes(range(32))
NOON: Final = datetime(2030, 1, 1, 12, tzinfo=UTC)


@dataclass
class SetupHost:
    """One node: its acceptor, its bootstrap key, its clock and what is on its disk."""

    name: str
    address: str
    key: bytes | None = KEY
    skew_s: float = 0.0
    full: str = ""
    """What its disk says when it is to store something."""
    own: Credentials = None  # type: ignore[assignment]
    acceptor: ConnectionAcceptor = None  # type: ignore[assignment]
    stored: set[str] = field(default_factory=set)
    in_ring: bool = False
    interfaces: tuple[str, ...] = ()
    """Its addresses with their networks; by default `address` alone."""
    public: str = ""
    """The address that a router translates to `address`, and back."""
    setup: SharedSetup | None = None
    numbers: Iterator[int] = field(default_factory=lambda: count(2, 2))
    lines: list[str] = field(default_factory=list)
    founded: SetupSucceeded | None = None
    error: PcsxError | None = None

    @property
    def hosts(self) -> tuple[str, ...]:
        """Return its addresses."""
        return tuple(each.partition("/")[0] for each in self.interfaces) or (self.address,)


class SetupNetwork:
    """Nodes with their acceptors, stepped until nothing moves any more. `home` is the first.

    Each stream and each disk keeps its own order. With a *seed*, chance orders them among
    each other.
    """

    def __init__(self, *names: str, seed: int | None = None) -> None:
        self.machines = {
            name: SetupHost(name, f"192.0.2.{number}") for number, name in enumerate(names, 1)
        }
        self.chance = Random(seed or 1)
        self._is_random = seed is not None
        for machine in self.machines.values():
            identity = hashlib.sha256(machine.name.encode()).digest()
            me = LocalEndpoint(machine.name, "", 5450, identity, "0.1.0")
            machine.own = Credentials(me, self.chance.randbytes)
            machine.acceptor = ConnectionAcceptor(machine.own, count(2, 2))
        self.home = self.machines[names[0]]
        self.closed: dict[str, str] = {}
        """Addresses that do not take a connection, and the errno's name that they give."""
        self.names: dict[str, str] = {}
        """What the resolver knows."""
        self.announced: list[NodeDiscovered] = []
        self.codes: list[tuple[str, str, str]] = []
        """Codes shown: (at whom, about whom, digits)."""
        self.now_ms = 1000
        self._incoming = count(1, 2)
        self._ends: dict[tuple[str, int], tuple[SetupHost, int]] = {}
        """The other end of each stream of each machine."""
        self._queues: dict[Any, deque[Callable[[], None]]] = defaultdict(deque)

    founded = property(lambda self: self.home.founded)
    error = property(lambda self: self.home.error)
    lines = property(lambda self: self.home.lines)

    # --- the world --------------------------------------------------------------------------------

    def now(self, machine: SetupHost) -> Now:
        """Return the clocks of *machine*."""
        return Now(self.now_ms, NOON + timedelta(milliseconds=self.now_ms, seconds=machine.skew_s))

    def announce(self, *names: str) -> None:
        """Have these machines announce all of their addresses."""
        for name in names:
            self.announced.append(
                NodeDiscovered(name, self.machines[name].hosts, 5450, f"key-{name}")
            )

    def begin(self, machine: SetupHost, *words: str, name: str = "web", **more: Any) -> None:
        """Begin `cluster setup NAME WORDS` at *machine*."""
        nodes = []
        for word in words or tuple(f"{h.name}={h.address}" for h in self.machines.values()):
            host, _, addresses = word.partition("=")
            nodes.append(SetupNode(host, tuple(filter(None, addresses.split(",")))))
        request = ClusterSetup(name, tuple(nodes), **more)
        acceptor = machine.acceptor
        machine.founded = machine.error = None
        machine.setup = SharedSetup(
            request,
            machine.name,
            acceptor,
            lambda: Founder(request, machine.own, machine.numbers, acceptor, acceptor.cluster),
        )
        self._founder(machine, machine.setup.begin(self.now(machine)))

    def found(self, *words: str, **more: Any) -> None:
        """Run `cluster setup` at the first node, to its end or until it waits."""
        self.begin(self.home, *words, **more)
        self.settle()

    def deliver(self) -> bool:
        """Let one thing arrive; return False if nothing is on its way."""
        if not self._queues:
            return False
        key = (
            self.chance.choice(list(self._queues)) if self._is_random else next(iter(self._queues))
        )
        queue = self._queues.pop(key)
        arrive = queue.popleft()
        if queue:
            self._queues[key] = queue
        arrive()
        return True

    def settle(self) -> None:
        """Let everything that is on its way arrive."""
        while self.deliver():
            pass

    def pass_time(self, ms: int) -> None:
        """Let *ms* pass, and have the setups whose time has come look at it."""
        self.now_ms += ms
        for machine in self.machines.values():
            if machine.setup is not None and machine.setup.deadline_ms <= self.now_ms:
                self._tell(machine, Tick())

    def wait(self) -> None:
        """Let time pass to the first node's next deadline."""
        self.pass_time(self.home.setup.deadline_ms - self.now_ms)
        self.settle()

    def wait_out(self) -> None:
        """Let time pass until the first node's setup has ended."""
        while self.home.setup is not None:
            assert self.now_ms < 1_000_000
            self.wait()

    def stand(self, *members: str, machine: SetupHost | None = None) -> None:
        """Tell the setup of the first node, or of *machine*, who is in the ring."""
        here = machine or self.home
        standing = here.setup.on_cluster_state(
            members or tuple(self.machines), quorate=True, at_rest=True
        )
        self._founder(here, standing)
        if machine is None:
            self.settle()

    def interrupt(self, machine: SetupHost) -> None:
        """Have the client of the setup at *machine* go away."""
        self._founder(machine, machine.setup.abandon(self.now(machine)))

    def compare(self, name: str, same: bool) -> None:
        """Have the person at the founder judge the code of *name*."""
        self._founder(self.home, self.home.setup.on_code_compared(name, same, self.now(self.home)))
        self.settle()

    def accept(self, name: str, code: str, same: bool) -> None:
        """Have the person at *name* judge *code*."""
        machine = self.machines[name]
        self._acceptor(machine, machine.acceptor.answer(code, same))
        self.settle()

    def as_it_was(self) -> bool:
        """Return whether no node has anything of the cluster."""
        return not any(h.stored or h.acceptor.adopted or h.in_ring for h in self.machines.values())

    # --- effects ----------------------------------------------------------------------------------

    def _tell(self, machine: SetupHost, event: Any) -> None:
        if machine.setup is not None:
            self._founder(machine, machine.setup.step(event, self.now(machine)))

    def _later(self, machine: SetupHost, event: Any) -> None:
        key = (machine.name, getattr(event, "stream", type(event)))
        self._queues[key].append(lambda: self._tell(machine, event))

    def _founder(self, machine: SetupHost, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case Resolve(ticket, names):
                    answers = tuple(
                        (name, tuple(self.names.get(name, "").split())) for name in names
                    )
                    interfaces = machine.interfaces or (f"{machine.address}/24",)
                    interfaces *= bool(machine.address)
                    sources = tuple((host, machine.address) for host in effect.routes)
                    self._later(machine, Resolved(ticket, answers, interfaces, sources))
                case Discover():
                    for announcement in self.announced:
                        other = self.machines.get(announcement.name)
                        if other is None or not other.in_ring:
                            self._later(machine, announcement)
                case ReadKey(ticket):
                    problem = "" if machine.key else "no bootstrap key here"
                    self._later(machine, KeyRead(ticket, machine.key, problem))
                case OpenStream(stream, host):
                    self._open(machine, stream, host)
                case SendStream(stream, data):
                    other, number = self._ends[machine.name, stream]
                    self._to_acceptor(other, StreamData(number, data))
                case CloseStream(stream) if (machine.name, stream) in self._ends:
                    other, number = self._ends[machine.name, stream]
                    self._to_acceptor(other, StreamClosed(number))
                case StoreNewCluster() | DiscardClusterState():
                    self._later(machine, self._disk(machine, effect))
                case ProgressLine(_, text):
                    machine.lines.append(text)
                case ConfirmCode(node, digits):
                    self.codes.append((machine.name, node, digits))
                case EnterCluster():
                    machine.in_ring = True
                case SetupSucceeded():
                    machine.founded = effect
                    machine.setup = None
                    machine.acceptor.cluster = effect.config.name
                case SetupFailed(error):
                    machine.error = error
                    machine.setup = None

    def _open(self, machine: SetupHost, stream: int, host: str) -> None:
        other = next(
            (each for each in self.machines.values() if host in (*each.hosts, each.public)), None
        )
        if other is None or host in self.closed:
            self._later(machine, StreamClosed(stream, self.closed.get(host, "EHOSTUNREACH")))
            return
        number = next(self._incoming)
        self._ends[machine.name, stream] = other, number
        self._ends[other.name, number] = machine, stream
        is_private = bool(other.public) and host != other.public
        seen_source = machine.address if is_private else machine.public or machine.address
        seen_destination = other.address if host == other.public else host
        self._to_acceptor(other, StreamOpened(number, seen_source, True, seen_destination))
        self._later(machine, StreamOpened(stream, host, False, machine.address))

    def _to_acceptor(self, machine: SetupHost, event: Any) -> None:
        self._queues[machine.name, getattr(event, "stream", type(event))].append(
            lambda: self._acceptor(machine, machine.acceptor.step(event, self.now(machine)))
        )

    def _acceptor(self, machine: SetupHost, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case ReadKey(ticket):
                    problem = "" if machine.key else "/etc/key can be read by others"
                    self._to_acceptor(machine, KeyRead(ticket, machine.key, problem))
                case SendStream(stream, data):
                    other, number = self._ends[machine.name, stream]
                    self._later(other, StreamData(number, data))
                case CloseStream(stream):
                    other, number = self._ends[machine.name, stream]
                    self._later(other, StreamClosed(number))
                case StoreNewCluster() | DiscardClusterState():
                    self._to_acceptor(machine, self._disk(machine, effect))
                case ConfirmCode(peer, digits):
                    self.codes.append((machine.name, peer, digits))
                case EnterCluster():
                    machine.in_ring = True

    def _disk(self, machine: SetupHost, effect: StoreNewCluster | DiscardClusterState) -> Stored:
        assert machine.stored <= {effect.cluster}, f"{machine.name} belongs to another founder"
        if isinstance(effect, DiscardClusterState):
            machine.stored.discard(effect.cluster)
            machine.in_ring = False
        elif machine.full:
            return Stored(effect.ticket, failure=machine.full)
        else:
            machine.stored.add(effect.cluster)
        return Stored(effect.ticket)
