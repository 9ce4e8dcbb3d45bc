"""Runs an administrator's commands through the real shell, while faults go on."""

import contextlib
import io
import json
import shlex
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import pytest

from pcsx import cli
from tests.shell.support import AGENTS
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import Scene
from tests.sim.conftest import Terminal
from tests.sim.machine import Machine

PATIENCE_MS: Final = 20_000
"""A command that takes longer is killed."""


class Killed(BaseException):
    """Ends a command without giving it a chance to clean up."""


class _Session:
    """The cluster as one command sees it: until its time is up, or its daemon is gone."""

    def __init__(self, cluster: Cluster, machine: Machine) -> None:
        self._cluster = cluster
        self._machine = machine
        self._boots = machine.boots
        self._deadline_ms = cluster.now_ms + PATIENCE_MS
        self.failure: Exception | None = None
        """What the simulator raised. The shell would report it as an error of its own."""

    def __getattr__(self, name: str) -> object:
        if name.startswith("ask"):
            self._require_alive()
        return getattr(self._cluster, name)

    def _require_alive(self) -> None:
        is_late = self._cluster.now_ms > self._deadline_ms
        if self.failure or is_late or self._machine.boots != self._boots:
            raise Killed

    def run(self, for_ms: int) -> None:
        self._require_alive()
        try:
            self._cluster.run(for_ms)
        except Exception as error:
            self.failure = error
            raise Killed from error

    def until(self, is_done: Callable[[], bool], _within_ms: int, step_ms: int = 50) -> None:
        while not is_done():
            self.run(step_ms)


@contextlib.contextmanager
def shell_environment() -> Iterator[None]:
    """Give the shell a state directory, and the metadata of the simulated agent."""
    agent = {**AGENTS["ocf:test:Stateful"], "parameters": {"state": {"type": "string"}}}
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        Path(folder, "agents.json").write_text(json.dumps({"ocf:pcsx:dummy": agent}))
        patch.setenv("PCSX_AGENT_METADATA", f"{folder}/agents.json")
        patch.setenv("PCSX_STATE", folder)
        yield


def run_command(cluster: Cluster, line: str) -> bool:
    """Run *line*, if possible on a node with quorum that it does not name.

    Returns whether it succeeded or committed a change.
    """
    candidates = cluster.quorate() or [m for m in cluster.members() if not m.disk.blank]
    if not candidates:
        return False
    words = shlex.split(line)
    machine = min(candidates, key=lambda candidate: candidate.name in words)
    cluster.log_line(machine, "sim", f"$ pcsx {line}")
    session = _Session(cluster, machine)
    output = io.StringIO()
    result = {}
    commits = len(cluster.judge.acknowledged)
    with (
        shell_environment(),
        pytest.MonkeyPatch.context() as patch,
        Terminal(patch, None).connected(session, machine.id),
        contextlib.redirect_stdout(output),
        contextlib.redirect_stderr(io.StringIO()),
        contextlib.suppress(Killed),
    ):
        cli.run(["--json", *words])
        result = json.loads(output.getvalue())
    if session.failure is not None:
        raise session.failure
    error = result.get("error", {})
    cluster.log_line(
        machine, "sim", f"exit {result.get('exit', 'by kill')} {error.get('message', '')}"
    )
    if error.get("code") == "internal-error":
        cluster.judge.fail("no command crashes", f"{line}: {error['message']}")
    return bool(result.get("ok")) or len(cluster.judge.acknowledged) > commits


def command(template: str) -> Callable[[Scene], bool]:
    """Return the event that runs *template*.

    `{node}` is the step's target, `{remote}` a node outside the ring, and `{carrier}` the resource
    that provides such a node: a guest's machine, a connection or a bundle.
    """

    def act(scene: Scene) -> bool:
        remote = scene.remotes[0].name if scene.remotes else ""
        kind, carrier = ("guest", "vm") if scene.cluster.guests else ("remote", remote or "box")
        line = template.format(
            node=scene.victim.name, service=scene.service, remote=remote, kind=kind, carrier=carrier
        )
        return run_command(scene.cluster, line)

    return act
