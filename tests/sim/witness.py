"""A witness beside a simulated cluster."""

from random import Random

from pcsx.daemon import effects, events
from pcsx.daemon.witness.witness import VoterStateWritten, WitnessServer, WriteVoterState
from pcsx.ring.transport.first_trust import Token, digest_of, public_of
from tests.sim.machine import identity_of
lazy from tests.sim.cluster import Cluster

WITNESS_HOST = "10.9.9.9"


class SimulatedWitness:
    """The witness's own state machine. The nodes in `cut_off` do not reach it."""

    def __init__(self, cluster: Cluster) -> None:
        identity = identity_of(999)
        self._cluster = cluster
        hints = (f"{WITNESS_HOST} 5451",)
        self.token = Token("0" * 32, digest_of(public_of(identity)), bytes(range(16)), hints)
        self._hub = WitnessServer(identity, Random(1).randbytes, {}, lambda _: self.token.shared, 0)
        self._ends: list[tuple[int, int, int]] = []
        """The machine, its boot and its own number of each stream."""
        self.cut_off: set[int] = set()

    def serve(self, machine, effect) -> bool:
        """Carry out *effect* of *machine* if it is about a stream to the witness."""
        end = (machine.id, machine.boots, getattr(effect, "stream", 0))
        if isinstance(effect, effects.OpenStream) and effect.host == WITNESS_HOST:
            if machine.id in self.cut_off:
                self._to_node(end, events.StreamClosed(effect.stream, "closed"))
                return True
            self._ends.append(end)
            self._step(events.StreamOpened(self._ends.index(end), machine.name, True))
            self._to_node(end, events.StreamOpened(effect.stream, WITNESS_HOST, False))
        elif end not in self._ends:
            return False
        elif isinstance(effect, effects.SendStream) and machine.id not in self.cut_off:
            self._step(events.StreamData(self._ends.index(end), effect.data))
        elif isinstance(effect, effects.CloseStream):
            self._step(events.StreamClosed(self._ends.index(end)))
        return True

    def _step(self, event) -> None:
        for effect in self._hub.step(event, self._cluster.now_ms):
            if isinstance(effect, WriteVoterState):
                self._cluster.at(
                    1, lambda effect=effect: self._step(VoterStateWritten(effect.cluster))
                )
            elif isinstance(effect, effects.SendStream):
                end = self._ends[effect.stream]
                self._to_node(end, events.StreamData(end[2], effect.data))
            elif isinstance(effect, effects.CloseStream):
                end = self._ends[effect.stream]
                self._to_node(end, events.StreamClosed(end[2]))

    def _to_node(self, end: tuple[int, int, int], event) -> None:
        machine = self._cluster.machines[end[0]]
        if machine.is_up and machine.boots == end[1]:
            self._cluster._schedule_event(machine, 1, self._cluster._step_node, event)
