"""Helpers that `test_fencer.py` shares with other tests."""

from datetime import UTC, datetime
from itertools import count
from typing import Any

from pcsx.agents.invoke import Host
from pcsx.agents.metadata import AgentDescription, parse_metadata
from pcsx.agents.types import Exit
from pcsx.cib.nodes.fencing import Device, DeviceLevel, Devices
from pcsx.daemon.effects import Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.fencing.fencer import (
    FenceDone,
    Fencer,
    FencerEffect,
    FencerEvent,
    FenceTarget,
)
from pcsx.values import Now

HOST = Host(node="a", python="/usr/bin/python3")
AGENT = "fence_x"


def agent(*actions: str, plug: str = "plug") -> AgentDescription:
    listed = "".join(f'<action name="{name}"/>' for name in actions)
    parameter = f'<parameter name="{plug}"/>' if plug else ""
    text = (
        f'<resource-agent name="{AGENT}"><parameters>{parameter}</parameters>'
        f"<actions>{listed}</actions></resource-agent>"
    )
    return parse_metadata(text.encode())


FULL = agent("on", "off", "reboot", "list", "monitor")
SAYS = agent("on", "off", "reboot", "status", "list", "monitor")
"""It can tell the state of a plug, too."""


def device(id: str, hosts: str = "b c", **params: str) -> Device:
    pairs = {"pcmk_host_list": hosts} if hosts else {}
    return Device(id, AGENT, tuple(sorted({**pairs, **params}.items())))


class Rig:
    """A fencer, its clock, and what it began."""

    def __init__(
        self,
        *devices: Device,
        levels: tuple[DeviceLevel, ...] = (),
        metadata: AgentDescription | None = FULL,
        timeout_ms: int = 60_000,
    ) -> None:
        self.ms = 1000
        self.leased = True
        self.heard = False
        self.elsewhere = False
        self.later_boot = 0
        known = {} if metadata is None else {("stonith", "", AGENT): metadata}
        self.fencer = Fencer(
            HOST,
            children=count(1),
            metadata=known,
            sees_lease=lambda term, now: self.leased,
            has_heartbeats=lambda case, target: self.heard,
            is_peer_fencing=lambda case, target: self.elsewhere,
            later_boot=lambda case, target: self.later_boot,
        )
        self.fencer.known.devices = Devices(devices, levels, timeout_ms=timeout_ms)
        self.effects: list[FencerEffect] = []

    @property
    def now(self) -> Now:
        return Now(self.ms, datetime(2026, 1, 1, tzinfo=UTC))

    def step(self, event: FencerEvent) -> list[FencerEffect]:
        self.effects = self.fencer.step(event, self.now)
        return self.effects

    def fence(self, target: str = "b", action: str = "off", case: int = 7, **more: Any) -> None:
        self.step(FenceTarget(case, target, action, more.pop("timeout_ms", 60_000), **more))

    def end(self, code: int | None = 0, *, child: int = 0, **more: Any) -> None:
        self.step(ChildExited(child or self.child, Exit(code=code, **more)))

    @property
    def spawned(self) -> list[Spawn]:
        return [effect for effect in self.effects if isinstance(effect, Spawn)]

    @property
    def child(self) -> int:
        return self.spawned[-1].child

    @property
    def options(self) -> dict[str, str]:
        """What the last agent was told on stdin."""
        lines = self.spawned[-1].invocation.stdin.decode().splitlines()
        return {key: value for key, _, value in (line.partition("=") for line in lines)}

    @property
    def done(self) -> list[FenceDone]:
        return [effect for effect in self.effects if isinstance(effect, FenceDone)]
