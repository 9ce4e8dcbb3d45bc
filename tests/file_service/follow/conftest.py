import os

import pytest

from pcsx.file_service.follow import watch
from pcsx.readiness.machine import config_sources
from tests.file_service.follow.nodes_support import Node, exchange


@pytest.fixture(autouse=True)
def without_delays(monkeypatch):
    monkeypatch.setattr(watch, "SETTLE_S", 0)
    monkeypatch.setattr(watch, "PROVEN_S", 0)
    monkeypatch.setattr(config_sources, "_TEMPORARY_DIRECTORIES", ())
    monkeypatch.setattr(os, "fsync", lambda _descriptor: None)


@pytest.fixture
def nodes(tmp_path) -> list[Node]:
    """Three nodes with the version v1, of which the first is active."""
    nodes = [Node(tmp_path, name) for name in ("n1", "n2", "n3")]
    for node in nodes:
        node.write(f"# written on {node.name}\nv1")
    nodes[0].start()
    exchange(*nodes)
    return nodes
