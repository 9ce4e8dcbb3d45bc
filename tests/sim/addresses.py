"""Machines whose address differs from their node's: clones, and machines that have moved."""

import json

from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.joining.moved_addresses import probe_command
from pcsx.ring.transport.frames import HeartStats
lazy from tests.sim.machine import Machine


class Machines(dict[int, "Machine"]):
    """The machines of a cluster. Copies at other addresses are found by id, and never listed."""

    def __init__(self, machines: dict[int, Machine]) -> None:
        super().__init__(machines)
        self.elsewhere: dict[int, Machine] = {}

    def __missing__(self, id: int) -> Machine:
        return self.elsewhere[id]


def is_trial(invocation: Invocation) -> bool:
    """Return whether *invocation* tests which addresses the machine has, and nothing else."""
    return invocation.argv[1:-1] == probe_command("", ()).argv[1:-1]


def trial(machine: Machine, invocation: Invocation) -> Exit:
    """Return how that test ends on *machine*."""
    lost = (host for host in invocation.argv[-1].split(",") if not machine.has(host))
    return Exit(code=0, stdout="".join(f"lost {host}\n" for host in lost).encode())


def with_errors(frame: HeartStats) -> HeartStats:
    """Return the counters of a heart that sent from an address which its machine lacks."""
    return HeartStats(json.dumps(json.loads(frame.text) | {"io": {"send.EINVAL": 1}}).encode())
