"""Helpers that `test_upgrade.py` shares with other tests."""

import os
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import pcsx
from pcsx.client import Client
from pcsx.protocol import GetStatus, QuorumInfo, RingStatus, Tool
from pcsx.readiness.decoding import decode_facts
from pcsx.shell.install import restarting
from pcsx.shell.sources.live import LiveSource
from tests.loopback.conftest import Daemons
from tests.loopback.witness_support import Stand
from tests.released.tree import RELEASED_VERSION, unpack_released

HERE = Path(pcsx.__file__).parents[1]


def until(is_so, what, limit_s=120):
    end = time.monotonic() + limit_s
    while not is_so():
        assert time.monotonic() < end, what() if callable(what) else what
        time.sleep(0.2)


class Releases(Daemons):
    """The members n1 and n2, the remote node n3, and a witness, each of either release."""

    def __init__(self, place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(4)
        self.monkeypatch = monkeypatch
        self.stand = Stand(place / "witness", self["n1"].address.rpartition(".")[0] + ".77")

    def start_from(self, tree: Path, *names: str) -> None:
        with self.monkeypatch.context() as patch:
            patch.syspath_prepend(tree)
            patch.chdir(tree)
            for name in names:
                self.stand.start() if name == "witness" else self.nodes.start(self[name])
        for name in set(names) - {"witness"}:
            until(lambda name=name: os.path.exists(self[name].socket), self.logs)

    def must(self, words: str, at: str = "n1") -> str:
        ran = self.run(at, *words.split())
        assert ran.returncode == 0, f"{words}: {ran.stderr}\n{self.logs()}"
        return ran.stdout

    def feature(self, at: str = "n1") -> dict:
        with Client(self[at].socket) as client:
            return client.call(RingStatus())["feature"]

    def upgrade(self, name: str) -> None:
        """Restart the daemon as an administrator does by hand."""
        self.must(f"node maintenance {name} --wait=60", name)
        daemon = self[name].daemon
        daemon.terminate()
        assert daemon.wait(60) == 0
        self.start_from(HERE, name)
        self.until_online("n2" if name == "n1" else "n1", 3)
        self.until_online(name, 3)
        self.must(f"node unmaintenance {name} --wait=60")

    def upgrade_itself(self, name: str, *, leader: str = "") -> None:
        """Run the steps of `pcsx install-unit --restart` on the node *name*.

        Its daemon stays down until *leader* leads. Otherwise either node may win the election.
        """

        def restart_daemon() -> None:
            self[name].daemon.terminate()
            assert self[name].daemon.wait(60) == 0
            if leader:
                until(lambda: self.json(leader, "status")["cluster"]["dc"] == leader, self.logs)
            self.start_from(HERE, name)

        with self.monkeypatch.context() as patch:
            patch.setenv("PCSX_SOCKET", str(self[name].socket))
            restarting.DaemonRestart(LiveSource(60), restart_daemon, print).run()

    def replace_witness(self, tree: Path) -> None:
        """Restart the witness from *tree*, and wait until both members are connected to it."""

        def is_connected(name: str) -> bool:
            with Client(self[name].socket) as client:
                return client.call(QuorumInfo())["witness"]["here"]

        def is_reported_lost(name: str) -> bool:
            with Client(self[name].socket) as client:
                facts = decode_facts(client.call(GetStatus()).get("reserve_facts"))
            return bool(facts) and any(fault["witness"] for fault in facts["faults"].values())

        self.stand.end()
        until(lambda: not any(map(is_connected, ("n1", "n2"))), self.logs)
        self.start_from(tree, "witness")
        until(lambda: all(map(is_connected, ("n1", "n2"))), self.logs)
        # A restart is put off until the other member's report of its connection has arrived.
        until(lambda: not any(map(is_reported_lost, ("n1", "n2"))), self.logs)

    def services(self) -> dict[Path, int]:
        """Return when each running service was started."""
        files = (
            file for node in self.nodes.nodes for file in node.run_dir.glob("**/dummy-*.state")
        )
        return {file: file.stat().st_mtime_ns for file in files}


@pytest.fixture
def daemons(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Releases]:
    cluster = Releases(tmp_path, monkeypatch)
    try:
        yield cluster
    finally:
        cluster.stand.end()
        cluster.nodes.clear()


def unpacked(tmp_path: Path, version: str = RELEASED_VERSION) -> Path:
    (tmp_path / "old").mkdir()
    unpack_released(tmp_path / "old", version)
    return tmp_path / "old"


def start_services(daemons: Releases, old: Path) -> dict[Path, int]:
    """Form two nodes, a witness and a remote node of the release in *old*; run three services."""
    daemons.start_from(old, "n1", "n2", "n3", "witness")
    daemons.must(f"cluster setup web {' '.join(daemons.words('n1', 'n2'))} --profile=vm")
    daemons.must("property set stonith-enabled=false --force")
    until(lambda: daemons.stand.run("token").returncode == 0, "the witness has not started")
    daemons.must(f"quorum witness add {daemons.stand.run('token').stdout}")
    daemons.must(f"cluster node add-remote n3 {daemons['n3'].address} --wait=60")
    for name in ("n1", "n2", "n3"):
        daemons.must(f"resource create on-{name} ocf:pcsx:dummy --disabled")
        daemons.must(f"constraint location on-{name} prefers {name}")
        # The service runs only as long as its node has a transient attribute.
        with Client(daemons["n1"].socket) as client:
            words = (f"--node={name}", f"--name=up-{name}", "--update=1")
            assert client.call(Tool("attrd_updater", words))["status"] == 0
        daemons.must(f"constraint location on-{name} rule score=-INFINITY not_defined up-{name}")
    daemons.must("resource enable on-n1 on-n2 on-n3 --wait=60")
    services = daemons.services()
    assert len(services) == 3
    return services
