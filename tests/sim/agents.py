"""Pluggable resource agents. By default, an agent does what it is told (`Machine.run_agent`)."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from pcsx.agents.types import Exit, Invocation
lazy from tests.sim.machine import Machine

FAILED: Final = Exit(code=1, stderr=b"it failed", took_ms=5)


@dataclass(frozen=True)
class AgentCall:
    """One call of an agent on a machine."""

    machine: Machine
    child: int
    invocation: Invocation

    @property
    def env(self) -> dict[str, str]:
        return dict(self.invocation.env)

    @property
    def resource(self) -> str:
        """Return the resource's id, or "" if the child is not a resource agent."""
        return self.env.get("OCF_RESOURCE_INSTANCE", "")

    @property
    def action(self) -> str:
        return self.invocation.argv[-1]

    @property
    def task(self) -> str:
        """Return the action, but `probe` for a monitor that does not recur."""
        is_once = self.env.get("OCF_RESKEY_CRM_meta_interval", "0") == "0"
        return "probe" if self.action == "monitor" and is_once else self.action

    @property
    def key(self) -> tuple[int, str, str]:
        return self.machine.id, self.resource, self.action


def running_calls(machine: Machine) -> list[AgentCall]:
    """Return the calls that have begun on *machine* and have not ended."""
    return [AgentCall(machine, *child) for child in machine.children.items()]


class AgentModel:
    """Changes how agents behave. Append an instance to `Cluster.agent_models`."""

    def begin(self, call: AgentCall) -> None:
        """Observe that the daemon has spawned *call*."""

    def delay_ms(self, call: AgentCall) -> int:
        """Return how much longer than usual *call* takes. It is asked once, at the usual end."""
        return 0

    def take_over(self, call: AgentCall, finish: Callable[[Exit], None]) -> bool:
        """Return whether this model carries out *call* over time, and then calls *finish*."""
        return False

    def power_off(self, machine: Machine) -> None:
        """Observe that *machine* has lost its power."""

    def result(self, call: AgentCall) -> Exit | None:
        """Carry out *call* and return its exit, or return None to leave it to the next model."""
        return None


class ScriptedAgents(AgentModel):
    """Slow and failing operations, by machine id, resource and action."""

    def __init__(self) -> None:
        self.delays_ms: dict[tuple[int, str, str], int] = {}
        """How much longer the next such operation takes."""
        self.failing: set[tuple[int, str, str]] = set()
        """These operations fail without any effect, until they are removed from the set."""

    def delay_ms(self, call: AgentCall) -> int:
        return self.delays_ms.pop(call.key, 0)

    def result(self, call: AgentCall) -> Exit | None:
        return FAILED if call.key in self.failing else None
