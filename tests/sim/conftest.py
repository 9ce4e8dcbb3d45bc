"""The real shell on a machine of the simulator: its requests and its waits take virtual time."""

import contextlib
import shlex
import threading
import time
from collections.abc import Iterator

import pytest

from pcsx import cli
from pcsx.client import Client, NotSent
from pcsx.errors import PcsxError, from_json
from pcsx.files.channel import ConnectionLost
from pcsx.files.peers import FilePeers
from pcsx.protocol import CheckReadiness, Request, RunAgent
from pcsx.shell.procedures.lock import DisruptionLock
from tests.shell.support import Ran
from tests.sim.cluster import Cluster


class Terminal:
    """Runs commands as a person at one of the machines would."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]):
        self._monkeypatch = monkeypatch
        self._capsys = capsys
        self.requests: list[Request] = []
        """All requests that were sent."""

    @property
    def has_only_read(self) -> bool:
        """Whether no request has changed anything. Prechecks and a recipe's survey do not."""
        return all(
            request.only_reads
            or (isinstance(request, CheckReadiness) and request.cib)
            or (isinstance(request, RunAgent) and request.agent == "ocf:pcsx:facts")
            for request in self.requests
        )

    def __call__(self, cluster: Cluster, id: int, line: str) -> Ran:
        with self.connected(cluster, id):
            self._capsys.readouterr()
            status = cli.run(shlex.split(line))
        return Ran(status, *self._capsys.readouterr())

    @contextlib.contextmanager
    def connected(self, cluster: Cluster, id: int) -> Iterator[None]:
        """Let every client talk to the daemon of machine *id*."""
        # The shell asks several nodes from a pool of threads, and the simulator is not thread-safe.
        simulator_lock = threading.RLock()

        def connect(client, path=None, timeout_s=60.0, *, only_asks=False):
            client.only_asks = only_asks

        def call(client, request, progress=None, timeout_s=None):
            if client.only_asks and not request.only_reads:
                raise NotSent(request)
            with simulator_lock:
                self.requests.append(request)
                asked = cluster.ask(id, request)
                cluster.until(lambda: asked.done, int((timeout_s or 60) * 1000), 10)
            if asked.ok is None:
                raise from_json(asked.replies[-1]["error"])
            return asked.ok

        def calls(client, requests):
            for request in requests:
                try:
                    yield request, call(client, request)
                except PcsxError as error:
                    yield request, error

        def refuse_connection(_peers, node, *_):
            raise ConnectionLost(f"the simulated node {node} has no file service")

        def sleep(seconds):
            with simulator_lock:
                cluster.run(int(seconds * 1000))

        with self._monkeypatch.context() as patch:
            patch.setattr(Client, "__init__", connect)
            patch.setattr(Client, "call", call)
            patch.setattr(Client, "calls", calls)
            patch.setattr(Client, "close", lambda _client: None)
            patch.setattr(FilePeers, "request", refuse_connection)
            # One command runs at a time here, and a lock needs a real connection.
            patch.setattr(DisruptionLock, "acquire", lambda _lock, _wait_s: None)
            patch.setattr("pcsx.shell.sources.live._is_disconnected", lambda _client: False)
            # The simulated addresses may belong to real machines.
            patch.setattr("pcsx.shell.commands.cluster.members._check_ports", lambda _nodes: ())
            patch.setattr(time, "monotonic", lambda: cluster.now_ms / 1000)
            patch.setattr(time, "sleep", sleep)
            yield


@pytest.fixture
def typed(monkeypatch, capsys, tmp_path) -> Terminal:
    monkeypatch.setenv("PCSX_STATE", str(tmp_path))
    return Terminal(monkeypatch, capsys)
