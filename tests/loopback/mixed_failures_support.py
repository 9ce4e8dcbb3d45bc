"""Helpers that `test_mixed_failures.py` shares with other tests."""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pcsx.client import Client
from pcsx.protocol import WaitIdle
from tests.loopback.conftest import Daemons
from tests.loopback.upgrade_support import HERE, unpacked
from tests.rigs import RIGS
from tests.waiting import failure_of, until

NODES = ("n1", "n2", "n3")
PATIENCE_S = 180
CONFIGURATION = """
primitive power stonith:fence_pcsx_demo params state_dir={switches}
primitive db ocf:test:observed params dir={dir} op stop interval=0 timeout=120s on-fail={on_fail}
clone db-clone db meta promotable=true
location db-anywhere db-clone rule role=Promoted 10: defined #uname
location db-home db-clone role=Promoted 1000: n2
primitive web ocf:test:observed params dir={dir}
location web-home web 1000: n2
primitive undiscovered ocf:test:observed params dir={dir}
location undiscovered-home undiscovered resource-discovery=never 1000: n2
primitive obsolete ocf:test:observed params dir={dir}
location obsolete-home obsolete 1000: n2
rsc_defaults resource-stickiness=100
commit
"""
"""`db` has no monitor, whose record would show a DC the promoted role without the exit reason."""


class MixedCluster(Daemons):
    """Nodes that each run the daemon and the commands of the release installed on them."""

    def __init__(self, place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(4)
        self.monkeypatch = monkeypatch
        self.dir = place / "services"
        self.dir.mkdir()
        self.old = unpacked(place)
        self.installed = dict.fromkeys((*NODES, "n4"), self.old)
        self.nodes.daemon_options = ["--agents-root", str(RIGS / "ocf")]

    # --- commands ---

    def run(self, at: str, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        environment = {"PCSX_SOCKET": self[at].socket, "OCF_ROOT": str(RIGS / "ocf")}
        return subprocess.run(
            [sys.executable, "-m", "pcsx", *words],
            input=stdin,
            cwd=self.installed[at],
            env=os.environ | environment,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )

    def must(self, line: str, at: str = "n1", stdin: str = "") -> str:
        ran = self.run(at, *line.split(), stdin=stdin)
        if ran.returncode:
            raise failure_of(ran.returncode)(f"{line}: {ran.stderr}\n{self.logs()}")
        return ran.stdout

    def status(self, at: str = "n1") -> dict:
        return json.loads(self.run(at, "status", "--json").stdout)["data"]

    def wait(self, holds: Callable[[], object], what: str) -> None:
        try:
            until(holds, PATIENCE_S, what, step_s=0.1)
        except AssertionError as error:
            error.add_note(self.logs())
            raise

    def settle(self, at: str = "n1") -> None:
        """Wait until the DC has done all that it intends to do."""
        with Client(self[at].socket) as client:
            client.call(WaitIdle(timeout_ms=PATIENCE_S * 1000))

    # --- daemons ---

    def start_daemon(self, name: str) -> None:
        with self.monkeypatch.context() as patch:
            patch.syspath_prepend(self.installed[name])
            self.nodes.start(self[name])

    def start_daemons(self) -> None:
        for name in NODES:
            self.start_daemon(name)
        self.wait(lambda: all(os.path.exists(self[name].socket) for name in NODES), "sockets")

    @contextmanager
    def daemon_stopped(self, name: str) -> Iterator[None]:
        """Restart a daemon as the packages do, with its resources left running."""
        other = "n3" if name == "n1" else "n1"
        self.must(f"node maintenance {name} --wait={PATIENCE_S}", other)
        self[name].daemon.terminate()
        assert self[name].daemon.wait(PATIENCE_S) == 0
        yield
        self.start_daemon(name)
        self.wait(lambda: self.is_back(name, other), f"{name} is online")
        self.must(f"node unmaintenance {name}", other)
        self.settle(other)

    def is_back(self, name: str, at: str) -> bool:
        (node,) = (node for node in self.status(at)["nodes"] if node["name"] == name)
        return node["online"] and not node.get("pending") and not node.get("left_running")

    def upgrade(self, name: str) -> None:
        with self.daemon_stopped(name):
            self.installed[name] = HERE

    def form(self, *, is_dc_new: bool, on_fail: str = "block", is_fenced: bool = True) -> None:
        """Start the services, and upgrade until n2 and the DC run different releases."""
        self.start_daemons()
        nodes = self.words(*NODES)
        self.must(f"cluster setup prod {' '.join(nodes)} --profile=vm")
        if not is_fenced:
            self.must("property set stonith-enabled=false --force")
        text = CONFIGURATION.format(switches=self.nodes.switches, dir=self.dir, on_fail=on_fail)
        self.must("configure", stdin=text)
        self.wait(lambda: self.primaries() == ["n2"], "db is promoted on n2")
        self.settle()
        self.forget_calls()
        for name in ("n1", "n3") if is_dc_new else ("n2",):
            self.upgrade(name)
        self.move_dc_to("n1", "n3")
        assert self.changes() == [], self.logs()

    def move_dc_to(self, *names: str) -> None:
        """Restart the DC's daemon until one of *names* has been elected."""

        def restart_unless_elected() -> bool:
            dc = self.status()["cluster"]["dc"]
            if dc and dc not in names:
                with self.daemon_stopped(dc):
                    pass
            return dc in names

        self.wait(restart_unless_elected, f"the DC is {' or '.join(names)}")

    # --- what the services really do ---

    def hosts(self, resource: str) -> list[str]:
        return sorted(file.stem for file in self.dir.glob(f"*.{resource}"))

    def primaries(self) -> list[str]:
        files = self.dir.glob("*.db")
        return sorted(file.stem for file in files if file.read_text() == "promoted\n")

    def calls(self) -> list[str]:
        return (self.dir / "calls").read_text().splitlines()

    def changes(self) -> list[str]:
        return [call for call in self.calls() if not call.endswith(" monitor")]

    def forget_calls(self) -> None:
        (self.dir / "calls").write_text("")

    def is_fenced(self, name: str) -> bool:
        return self[name].switch.stat().st_mtime_ns != self._switched_ns[name]

    def watch_switches(self) -> None:
        self._switched_ns = {name: self[name].switch.stat().st_mtime_ns for name in NODES}

    def fail_to_leave_promoted_role(self, name: str) -> None:
        """Put *name* in standby, where its primary fails both its demote and its stop."""
        for action in ("demote", "stop"):
            (self.dir / f"{name}.db.{action}").touch()
        self.must(f"node standby {name} --force")
        self.wait(lambda: f"{name} db stop" in self.calls(), "the stop is tried")


@pytest.fixture
def mixed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[MixedCluster]:
    cluster = MixedCluster(tmp_path, monkeypatch)
    try:
        yield cluster
        assert "Traceback" not in "".join(cluster[name].log.read_text() for name in NODES)
    finally:
        cluster.nodes.clear()


def matrix(*, in_gate: tuple[bool, ...] = ()):
    """Run a test with an old and with a new DC."""
    cases = [
        pytest.param(
            is_dc_new,
            id="new-dc" if is_dc_new else "old-dc",
            marks=pytest.mark.gate if is_dc_new in in_gate else pytest.mark.slow,
        )
        for is_dc_new in (False, True)
    ]
    return pytest.mark.parametrize("is_dc_new", cases)
