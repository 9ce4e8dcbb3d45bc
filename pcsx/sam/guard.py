"""The I/O side of `pcsx sam`, which runs a program and restarts it when it is unhealthy.

`machine.Sam` makes the decisions, and this module applies them. The program reports its health
through a pipe. The daemon's local socket provides the quorum state, and publishes the program's
state.
"""

import contextlib
import os
import select
import signal
import subprocess
import time
from datetime import UTC, datetime
from types import FrameType
from typing import Any, Final

from pcsx.client import Client, Stream, watch_quorum
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import ProcessShow
from pcsx.sam import machine
from pcsx.values import Now, Tick

_LINE_MAX: Final = 2 * machine.DATA_MAX + 64
_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


class ProgramGuard:
    """Runs *command* according to *policy*; `run` returns the exit status."""

    def __init__(self, command: list[str], policy: machine.Policy, *, publishes: bool) -> None:
        self._command = command
        self._quorum: Stream | None = None
        quorate = True
        if policy.quorum:
            self._quorum = watch_quorum()
            initial = self._quorum.next()
            quorate = bool(initial and initial["quorate"])
        self._client = Client() if publishes else None
        self._sam = machine.Sam(policy, quorate=quorate)
        self._child: subprocess.Popen[bytes] | None = None
        self._pipe = -1
        self._buffer = b""
        self._is_stop_requested = False
        self._status: int | None = None
        self._wakeup_reader, self._wakeup_writer = os.pipe()

    def run(self) -> int:
        """Watch the program until no further instance is to start; return the exit status."""
        for number in _SIGNALS:
            signal.signal(number, self._request_stop)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        os.set_blocking(self._wakeup_writer, False)
        signal.set_wakeup_fd(self._wakeup_writer, warn_on_full_buffer=False)
        self._apply(self._sam.start(_now()))
        while self._status is None:
            self._wait()
        return self._status

    def _request_stop(self, _number: int, _frame: FrameType | None) -> None:
        self._is_stop_requested = True

    def _wait(self) -> None:
        deadline_ms = self._sam.deadline_ms
        timeout_s = (
            1.0 if deadline_ms is None else min(1.0, max(0.0, (deadline_ms - _now().ms) / 1000))
        )

        readers: list[Any] = [self._wakeup_reader]
        if self._pipe >= 0:
            readers.append(self._pipe)
        if self._quorum is not None:
            readers.append(self._quorum)
        has_quorum_update = self._quorum is not None and self._quorum.waiting
        ready, _, _ = select.select(readers, [], [], 0 if has_quorum_update else timeout_s)

        if self._wakeup_reader in ready:
            os.read(self._wakeup_reader, 512)
        if self._pipe in ready:
            self._read_pipe()
        if self._quorum is not None and (has_quorum_update or self._quorum in ready):
            self._read_quorum()

        if self._child is not None and (status := self._child.poll()) is not None:
            self._child = None
            self._drain_pipe()
            self._apply(
                self._sam.step(
                    machine.InstanceExited(status if status >= 0 else 128 - status), _now()
                )
            )

        if self._is_stop_requested:
            self._is_stop_requested = False
            self._apply(self._sam.step(machine.Stop(), _now()))
        if (deadline_ms := self._sam.deadline_ms) is not None and deadline_ms <= _now().ms:
            self._apply(self._sam.step(Tick(), _now()))

    def _read_quorum(self) -> None:
        """Handle a quorum update. A lost connection to the daemon counts as a loss of quorum."""
        assert self._quorum is not None
        try:
            update = self._quorum.next()
        except PcsxError:
            update = None
        if update is None:
            self._quorum.close()
            self._quorum = None
        self._apply(
            self._sam.step(machine.SamQuorumChanged(bool(update and update["quorate"])), _now())
        )

    def _read_pipe(self) -> None:
        """Read the program's messages from its pipe."""
        received = os.read(self._pipe, 65536)
        if not received:
            os.close(self._pipe)
            self._pipe = -1
        self._buffer += received
        *lines, self._buffer = self._buffer.split(b"\n")
        if len(self._buffer) > _LINE_MAX:
            self._buffer = b""
        for line in lines:
            keyword, _, argument = line.decode("ascii", "replace").partition(" ")
            if keyword == "healthy":
                self._apply(self._sam.step(machine.Healthy(), _now()))
            elif keyword == "keep":
                with contextlib.suppress(ValueError):
                    self._apply(self._sam.step(machine.DataSaved(bytes.fromhex(argument)), _now()))

    def _apply(self, effects: list[machine.SamEffect]) -> None:
        for effect in effects:
            match effect:
                case machine.StartInstance(instance, data):
                    self._spawn(instance, data)
                case machine.Signal(force):
                    if self._child is not None:
                        self._child.send_signal(signal.SIGKILL if force else signal.SIGTERM)
                case machine.PublishState(state, reason):
                    self._publish(state, reason)
                case machine.SamExited(status):
                    self._status = status

    def _spawn(self, instance: int, data: bytes) -> None:
        self._pipe, child_pipe = os.pipe()
        environment = {
            **os.environ,
            "PCSX_SAM_INSTANCE": str(instance),
            "PCSX_SAM_DATA": data.hex(),
            "PCSX_SAM_FD": str(child_pipe),
        }
        try:
            self._child = subprocess.Popen(self._command, env=environment, pass_fds=(child_pipe,))
        except OSError as error:
            raise Failed(f"cannot run {self._command[0]}: {error.strerror}") from error
        finally:
            os.close(child_pipe)

    def _drain_pipe(self) -> None:
        while self._pipe >= 0 and select.select([self._pipe], [], [], 0)[0]:
            self._read_pipe()
        if self._pipe >= 0:  # a child process of the program still has the other end open
            os.close(self._pipe)
        self._pipe = -1
        self._buffer = b""

    def _publish(self, state: machine.SamState, reason: str) -> None:
        if self._client is None:
            return
        pairs = [("state", state.value), ("command", " ".join(self._command))]
        pairs += [("instance", str(self._sam.instance)), ("why", reason)]
        with contextlib.suppress(PcsxError):
            self._client.call(ProcessShow(tuple(pairs)))


def _now() -> Now:
    ms = time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000
    return Now(ms, datetime.now(UTC))
