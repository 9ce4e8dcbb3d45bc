"""A stand-in on loopback, in whose project this machine is the server n1."""

import pytest

from pcsx.cib.document import Cib
from tests.rigs.hetzner.cloud import Cloud
from tests.rigs.hetzner.server import StandIn
from tests.shell.support import EMPTY

EMPTY_CIB = Cib.from_bytes(EMPTY)


class LoopbackCloud(Cloud):
    url: str

    def __init__(self) -> None:
        super().__init__()
        self.add_server("other", public_ip="203.0.113.9", private_ip="10.79.0.9")
        self.add_server(
            "n1", public_ip="127.0.0.1", public_ipv6="2001:db8:1::/64", private_ip="10.79.0.1"
        )
        self.add_server("n2", public_ip="203.0.113.2", private_ip="10.79.0.2")

    @property
    def server_ids(self) -> dict[str, int]:
        return {name: self[name].id for name in ("n1", "n2")}


@pytest.fixture
def cloud(monkeypatch, tmp_path):
    project = LoopbackCloud()
    with StandIn(project) as stand_in:
        project.url = stand_in.url
        monkeypatch.setenv("HCLOUD_ENDPOINT", stand_in.url)
        monkeypatch.setenv("PCSX_RUN_DIR", str(tmp_path))
        monkeypatch.setattr("pcsx.services.hetzner.agent.api.RETRY_S", 0.01)
        monkeypatch.setattr("pcsx.services.hetzner.agent.fencing.PATIENCE_S", 0.05)
        monkeypatch.setattr("pcsx.services.hetzner.agent.actions.PATIENCE_S", 0.05)
        yield project
