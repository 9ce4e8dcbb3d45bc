"""Helpers that `test_event_history.py` shares with other tests."""

import json
from collections.abc import Callable
from typing import Any

import pytest
from lxml import etree

from pcsx.agents.types import Exit, Invocation
from pcsx.protocol import GetEvents
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.machine import Machine


class Outside:
    """The agents of all machines: operations that fail, and the messages that arrive."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.failing: set[tuple[str, str]] = set()
        self.messages: list[dict[str, Any]] = []
        self.senders: list[str] = []
        self.is_mail_down = False
        self.refuse: Callable[[str, dict[str, Any]], Exit | None] = lambda _node, _order: None
        """Returns how the mail agent fails on a node for an order, or None."""
        real = Machine.run_agent

        def run_agent(machine: Machine, invocation: Invocation) -> Exit:
            if invocation.argv[-1] == "mail":
                if self.is_mail_down:
                    return Exit(code=1, stderr=b"mx: Connection refused")
                if refusal := self.refuse(machine.name, json.loads(invocation.stdin)):
                    return refusal
                self.messages.append(json.loads(invocation.stdin)["message"])
                self.senders.append(machine.name)
                return Exit(code=0)
            if (machine.name, invocation.argv[-1]) in self.failing:
                return Exit(code=1, stderr=b"ocf-exit-reason:the volume is busy, password=hush")
            return real(machine, invocation)

        monkeypatch.setattr(Machine, "run_agent", run_agent)


DEVICE = etree.tostring(
    etree.fromstring(f"<r>{RESOURCES}</r>").find("*[@class='stonith']")
).decode()
WEB = (
    '<primitive id="web" class="ocf" provider="pcsx" type="dummy"><operations>'
    '<op id="m" name="monitor" interval="1s" timeout="5s"/></operations><meta_attributes id="a">'
    '<nvpair id="s" name="resource-stickiness" value="100"/></meta_attributes></primitive>'
)


def add_mail(root: Any) -> None:
    alerts = (
        '<alerts><alert id="ops" path="pcsx:mail"><recipient id="r" value="a@b"/></alert></alerts>'
    )
    root.find("configuration").append(etree.fromstring(alerts))


def started(
    *, on_dc: bool = True, action: str = "reboot", kind: type = Cluster
) -> tuple[Cluster, int]:
    """Return a cluster with an alert, and the node that runs `web`."""
    cluster = kind(1, 3, resources=DEVICE, properties=(("stonith-action", action),))
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    dc = state(cluster, 1).leader
    home = dc if on_dc else dc % 3 + 1

    def furnish(root: Any) -> None:
        add_mail(root)
        root.find("configuration/resources").append(etree.fromstring(WEB))
        location = f'<rsc_location id="l" rsc="web" node="n{home}" score="10"/>'
        root.find("configuration/constraints").append(etree.fromstring(location))

    cluster.commit(dc, furnish)
    cluster.until(lambda: cluster.active("web") == [f"n{home}"], 10_000)
    cluster.run(2000)
    return cluster, home


def state(cluster: Cluster, at: int) -> Any:
    return cluster.machines[at].node.member.cluster_state


def answer(cluster: Cluster, at: int, request: Any) -> Any:
    call = cluster.ask(at, request)
    cluster.until(lambda: call.done, 30_000, 10)
    return call.ok


def events(cluster: Cluster, at: int) -> list[dict[str, Any]]:
    return answer(cluster, at, GetEvents())["events"][::-1]


def texts(cluster: Cluster, at: int) -> list[str]:
    return [event["text"] for event in events(cluster, at)]


def lines(message: dict[str, Any], heading: str) -> str:
    return "\n".join(next(p["lines"] for p in message["parts"] if p["heading"] == heading))
