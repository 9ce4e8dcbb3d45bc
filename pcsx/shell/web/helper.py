"""A helper process that simulates commands for the web UI, and reads resource definitions.

This keeps the server's event loop responsive. The two processes exchange lines of JSON over the
helper's standard input and output.
"""

import json
import os
import subprocess
import threading
from collections.abc import Callable
from datetime import UTC, datetime
from typing import IO

from pcsx.cib.document import Cib
from pcsx.errors import Failed, PcsxError
from pcsx.shell.preview.placement import settled
from pcsx.shell.web.definition import definition_of
from pcsx.shell.web.overview import overview_of
from pcsx.shell.web.overview_model import ResourceRow
from pcsx.status.build import status_object
from pcsx.system.interpreter import python_command

type SimulateCommand = Callable[[list[str]], tuple[dict[str, object], Cib | None]]
"""Simulates a command; returns its JSON object and the resulting configuration."""


def serve(
    simulate: SimulateCommand, redacted_cib: Callable[[], Cib], requests: IO[str], out: IO[str]
) -> None:
    """The helper's main loop: reply on *out* to each line of *requests*, until EOF.

    *redacted_cib* returns the configuration without its secrets.
    """
    for line in requests:
        request = json.loads(line)
        try:
            if "resource" in request:
                answer = {"ok": True, **definition_of(redacted_cib(), request["resource"])}
            else:
                answer, cib = simulate(request["words"])
                if request["settle"] and cib is not None and answer["ok"]:
                    answer["after"] = _predict_rows(cib)
        except PcsxError as error:
            answer = {"ok": False, "error": error.to_json()}
        out.write(json.dumps(answer) + "\n")
        out.flush()


def _predict_rows(cib: Cib) -> dict[str, ResourceRow]:
    """Return where all resources would run once the cluster has applied *cib*."""
    now = datetime.now(UTC)
    return overview_of(status_object(settled(cib, now), None, now)[0])["rows"]


class Helper:
    """The server's side: starts the helper process on first use, and again if it has exited."""

    def __init__(self, arguments: list[str], path: str) -> None:
        """*arguments* are those of `pcsx` that start the helper; *path* is the daemon's socket."""
        self._arguments = arguments
        self._path = path
        self._process: subprocess.Popen[str] | None = None
        self._lock = threading.Lock()

    def ask(self, words: list[str], *, settle: bool = False) -> dict[str, object]:
        """Simulate the command *words* and return the result; blocks.

        With *settle*, the result also has the predicted placement of all resources, as `after`.
        """
        return self._exchange({"words": words, "settle": settle})

    def definition(self, resource: str) -> dict[str, object]:
        """Return the definition of *resource*; blocks."""
        return self._exchange({"resource": resource})

    def _exchange(self, request: dict[str, object]) -> dict[str, object]:
        with self._lock:
            process = self._ensure_running()
            assert process.stdin is not None and process.stdout is not None
            try:
                process.stdin.write(json.dumps(request) + "\n")
                process.stdin.flush()
                line = process.stdout.readline()
            except OSError:
                line = ""
            if not line:
                self.close()
                raise Failed("the web UI's helper process has exited", "Try again.")
            answer: dict[str, object] = json.loads(line)
            return answer

    def _ensure_running(self) -> subprocess.Popen[str]:
        if self._process is None or self._process.poll() is not None:
            self._process = subprocess.Popen(
                [*python_command(), "-m", "pcsx", *self._arguments],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env={**os.environ, "PCSX_SOCKET": self._path},
                text=True,
                encoding="utf-8",
            )
        return self._process

    def close(self) -> None:
        """Kill the helper process."""
        process = self._process
        self._process = None
        if process is not None:
            process.kill()
            process.communicate()
