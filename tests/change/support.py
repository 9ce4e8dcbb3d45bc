"""A running cluster in memory, and the ways in which a change can reach it."""

import json
from pathlib import Path

import pytest

from pcsx.errors import Failed
from pcsx.protocol import Changes, GetStatus, QuorumInfo, Request
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.volume.settings import PARAMETERS as VOLUME_PARAMETERS
from tests.patching import patch_with_importers
from tests.shell.change_check_support import Cluster
from tests.shell.support import AGENTS, Ran, Shell

MORE_AGENTS = {
    "stonith:fence_watchdog": {**AGENTS["stonith:fence_test"], "parameters": {}},
    "stonith:fence_ipmilan": AGENTS["stonith:fence_test"],
    "ocf:pacemaker:remote": {"parameters": {"server": {"type": "string"}}},
    "ocf:pcsx:hetzner-ip": {"parameters": {"ip": {"type": "string"}}},
    "ocf:pcsx:redis": {"parameters": {"encryption": {"type": "string"}}},
    "ocf:pcsx:vm": {"parameters": {"definition": {"type": "string"}}},
    "ocf:heartbeat:IPaddr2": {"parameters": {"ip": {"type": "string"}, "nic": {"type": "string"}}},
    "ocf:heartbeat:IPv6addr": {"parameters": {"ipv6addr": {"type": "string"}}},
    "ocf:pcsx:volume": {"parameters": {name: {"type": "string"} for name in VOLUME_PARAMETERS}},
}
KEEPALIVED = ["198.51.100.77/24", "dev", "eth0", "2001:DB8::77/64"]
"""The virtual IPs of a keepalived on n1."""
INTERFACES = [
    {"ifname": "lo", "addr_info": [{"local": "192.0.2.30", "prefixlen": 32}]},
    {
        "ifname": "eth1",
        "addr_info": [
            {"local": "203.0.113.2", "prefixlen": 24},
            {"local": "203.0.113.20", "prefixlen": 24, "secondary": True},
        ],
    },
]


class TwoNodes(Cluster):
    """Two nodes with an IPv4 and an IPv6 link, and a witness."""

    def call(self, request: Request, timeout_s: float | None = None) -> dict[str, object]:
        if isinstance(request, QuorumInfo):
            return {"witness": {"addresses": ["192.0.2.9:5451"]}}
        if isinstance(request, Changes):
            return {"changes": [], "trials": {}, "temporary": {}}
        if not isinstance(request, GetStatus):
            raise Failed(f"{request.do} is not answered here")
        nodes = [
            {
                "name": f"n{id}",
                "id": id,
                "online": True,
                "addresses": [f"192.0.2.{id}:5450", f"2001:db8::{id}:5451"],
            }
            for id in (1, 2)
        ]
        return {"cluster": {}, "nodes": nodes}


class LiveShell(Shell):
    """The program on a `TwoNodes` cluster."""

    def __init__(self, path: Path, capture) -> None:
        super().__init__(path, capture)
        self.cluster = TwoNodes()

    def __call__(self, line: str, *more: str) -> Ran:
        return self.bare(*line.split(), *more)

    @property
    def cib(self):
        return self.cluster.cib()

    def file(self, text: str) -> str:
        """Return the path of a file with *text*."""
        self.path.write_text(text + "\n")
        return str(self.path)


@pytest.fixture
def live(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch):
    agents = tmp_path / "agents.json"
    agents.write_text(json.dumps(AGENTS | MORE_AGENTS))
    monkeypatch.setenv("PCSX_AGENT_METADATA", str(agents))
    monkeypatch.setenv("PCSX_STATE", str(tmp_path / "state"))
    shell = LiveShell(tmp_path / "input", capsys.readouterr)
    patch_with_importers(
        monkeypatch, "pcsx.shell.sources.live.LiveSource", lambda *_, **__: shell.cluster
    )

    def facts_of(node: str) -> MachineFacts:
        output = {"status": 0, "out": json.dumps(INTERFACES if node == "n2" else []), "err": ""}
        routes = {**output, "out": '[{"dst": "default", "gateway": "203.0.113.1"}]'}

        def ask(question: str, about: str) -> object:
            if question == "keepalived":
                return KEEPALIVED if node == "n1" else None
            return routes if "routes" in about else output

        return MachineFacts(node, ask)

    patch_with_importers(monkeypatch, "pcsx.shell.agents.machine_facts.facts_of", facts_of)
    return shell
