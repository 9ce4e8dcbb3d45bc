"""Helpers that `test_power_watch.py` shares with other tests."""

from typing import Any

from pcsx.agents.metadata import AgentDescription
from pcsx.cib.nodes.fencing import Device
from pcsx.daemon.fencing.power_watch import (
    HealthyNodes,
    LostNodes,
)
from tests.daemon.fencing.fencer_support import SAYS, Rig, device

OFF: dict[str, Any] = {"code": 2, "stdout": b"Status: OFF\n"}
ON: dict[str, Any] = {"code": 0, "stdout": b"Status: ON\n"}


class Watch(Rig):
    """A fencer that watches the node `b`, which runs in its boot 5."""

    def __init__(self, *devices: Device, metadata: AgentDescription = SAYS, **more: Any) -> None:
        super().__init__(*(devices or (device("bmc"),)), metadata=metadata, **more)
        self.asked: dict[str, int] = {}

    def well(self, boot: int = 5, took_ms: int = 300, **answers: dict[str, Any]) -> None:
        """Have the devices report the power of the node while it is well."""
        self.step(HealthyNodes((("b", boot),)))
        self._note()
        self.ms += took_ms
        for name, answer in answers.items():
            self.end(child=self.asked.pop(name), **answer)

    def lose(self, boot: int = 5, **answers: dict[str, Any]) -> None:
        """Have the node fall silent, and some devices answer."""
        self.step(LostNodes((("b", boot),)))
        self._note()
        self.ms += 300
        for name, answer in answers.items():
            self.end(child=self.asked.pop(name), **answer)

    def _note(self) -> None:
        for spawn in self.spawned:
            text = spawn.invocation.stdin.decode()
            name = next(name for name in ("bmc", "pdu", "a", "b") if f"ip={name}\n" in text)
            self.asked[name] = spawn.child


def bmc(**more: str) -> Device:
    return device("bmc", ip="bmc", **more)
