"""Follow the output of a stack's containers on this node, including those created later."""

import queue
import subprocess
import threading
import time
from collections.abc import Generator
from contextlib import suppress
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.services.compose.agent.containers import StackContainer
from pcsx.services.compose.agent.engine import Engine, EngineError
from pcsx.services.compose.agent.masking import mask_secrets

_POLL_S: Final = 1.0
_ANSWER_S: Final = 15


class LogLine(NamedTuple):
    time_s: float
    container: str
    text: str


class StackFollower:
    """Reads what the containers of *project* print after the time *since_s*, until `stop`."""

    def __init__(self, engine: str, project: str, since_s: float) -> None:
        self._engine = engine
        self._project = project
        self._since_s = since_s
        self._lines: queue.Queue[LogLine] = queue.Queue(maxsize=1000)
        self._is_stopped = False

        # By the container's id.
        self._readers: dict[str, tuple[subprocess.Popen[bytes], threading.Thread]] = {}
        self._last_s: dict[str, float] = {}

    def stop(self) -> None:
        self._is_stopped = True

    def follow(self) -> Generator[LogLine]:
        due_s = 0.0
        try:
            while not self._is_stopped:
                if time.monotonic() >= due_s:
                    self._start_readers()
                    due_s = time.monotonic() + _POLL_S
                with suppress(queue.Empty):
                    yield self._lines.get(timeout=_POLL_S)
        finally:
            self.stop()
            for process, _ in self._readers.values():
                process.kill()

    def _start_readers(self) -> None:
        engine = Engine(self._engine, time.monotonic() + _ANSWER_S)
        with suppress(EngineError):  # it may return, and a standby has nothing to show anyway
            for container in engine.list_containers(self._project):
                reader = self._readers.get(container.id)
                # A reader ends when its container stops.
                if reader is None or (container.is_active and not reader[1].is_alive()):
                    self._start_reader(container)

    def _start_reader(self, container: StackContainer) -> None:
        since_s = self._last_s.setdefault(container.id, self._since_s)
        argv = [self._engine, "logs", "--follow", "--timestamps", f"--since={int(since_s)}"]
        process = subprocess.Popen(
            [*argv, container.id], stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        thread = threading.Thread(target=self._read, args=(container, process), daemon=True)
        self._readers[container.id] = (process, thread)
        thread.start()

    def _read(self, container: StackContainer, process: subprocess.Popen[bytes]) -> None:
        since_s = self._last_s[container.id]
        with process:
            for raw in process.stdout or ():
                stamp, _, text = raw.decode(errors="replace").rstrip("\n").partition(" ")
                try:
                    time_s = datetime.fromisoformat(stamp).timestamp()
                except ValueError:
                    continue  # the engine's own messages have no time

                if time_s > since_s:
                    self._last_s[container.id] = time_s
                    self._put(
                        LogLine(time_s, container.name, mask_secrets(text, container.variables))
                    )

    def _put(self, line: LogLine) -> None:
        while not self._is_stopped:
            with suppress(queue.Full):
                self._lines.put(line, timeout=_POLL_S)
                return
