"""The real shell on a machine of the simulator: its requests and its waits take virtual time."""

from __future__ import annotations

import shlex
import time

import pytest

from pcsx import cli
from pcsx.client import Client
from pcsx.errors import from_json
from tests.shell.support import Ran
from tests.sim.cluster import Cluster


class Terminal:
    """Runs commands as a person at one of the machines would."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]):
        self._monkeypatch, self._capsys = monkeypatch, capsys

    def __call__(self, cluster: Cluster, id: int, line: str) -> Ran:
        def call(_client, request, progress=None, timeout_s=None):
            asked = cluster.ask(id, request)
            cluster.until(lambda: asked.done, int((timeout_s or 60) * 1000), 10)
            if asked.ok is None:
                raise from_json(asked.replies[-1]["error"])
            return asked.ok

        with self._monkeypatch.context() as patch:
            patch.setattr(Client, "__init__", lambda *_, **__: None)
            patch.setattr(Client, "call", call)
            patch.setattr(time, "monotonic", lambda: cluster.now_ms / 1000)
            patch.setattr(time, "sleep", lambda seconds: cluster.run(int(seconds * 1000)))
            self._capsys.readouterr()
            status = cli.run(shlex.split(line))
        return Ran(status, *self._capsys.readouterr())


@pytest.fixture
def typed(monkeypatch, capsys, tmp_path) -> Terminal:
    monkeypatch.setenv("PCSX_STATE", str(tmp_path))
    return Terminal(monkeypatch, capsys)
