"""Runs resource agents inside a container through its init process, bypassing the engine.

An `exec` through the container engine takes a third of a second. Instead, the host writes each call
as a script into the container's pipe directory, and the script's name to the pipe `calls`. The init
process (`container_idle.sh`) runs the script and reports its exit on the pipe `ask`. The output
comes through two more pipes.

Root in the container can put anything into that directory, so no symbolic link is followed, and
only pipes and new files are opened.
"""

import asyncio
import contextlib
import errno
import os
import secrets
import shlex
import stat
from collections.abc import Callable, Sequence
from typing import Final

from pcsx.agents.types import Exit, Inside, Invocation
from pcsx.common.lean import dataclass
from pcsx.daemon.io.children import OutputPipe, boottime_ms, with_secrets
from pcsx.daemon.remote.inside import TOOLS
from pcsx.text.redact import without_values

DRAIN_BYTES_MAX: Final = 1 << 20
"""Maximum bytes read after a call has ended. Services that it started may keep writing."""
_SUFFIXES: Final = ("in", "out", "err")


@dataclass(slots=True, eq=False)
class _Call:
    child: int
    name: str
    directory: int
    outputs: tuple[OutputPipe, ...]
    hidden: tuple[str, ...]
    began_ms: int
    timeout_timer: asyncio.TimerHandle


class ContainerCalls:
    """The running calls in all containers of this host. *exited* is called when one ends."""

    def __init__(self, exited: Callable[[int, Exit], None]) -> None:
        self._exited = exited
        self._calls: dict[str, _Call] = {}

    def begin(self, child: int, invocation: Invocation, directory: int, calls: int) -> bool:
        """Make the container run *invocation* as *child*, or return False if it cannot.

        *directory* is a descriptor of the container's pipe directory, and *calls* is a descriptor
        of its pipe `calls`.
        """
        complete, missing = with_secrets(invocation)
        if missing or invocation.inside is None:
            return False

        name = secrets.token_hex(8)
        loop = asyncio.get_running_loop()
        outputs: list[OutputPipe] = []
        try:
            _write(f"{name}.in", _build_script(name, complete, invocation.inside), directory)
            for suffix in _SUFFIXES[1:]:
                os.mkfifo(f"{name}.{suffix}", 0o600, dir_fd=directory)
                outputs.append(OutputPipe(open_pipe(f"{name}.{suffix}", os.O_RDWR, directory)))
            os.write(calls, f"{name}\n".encode())
        except OSError:
            _remove(name, outputs, directory)
            return False

        for pipe in outputs:
            loop.add_reader(pipe.fd, pipe.read, DRAIN_BYTES_MAX)
        timeout_timer = loop.call_later(invocation.timeout_ms / 1000, self._on_timeout, name)

        hidden = complete.hidden
        began_ms = boottime_ms()
        self._calls[name] = _Call(
            child,
            name,
            directory,
            outputs=tuple(outputs),
            hidden=hidden,
            began_ms=began_ms,
            timeout_timer=timeout_timer,
        )
        return True

    def ended(self, name: str, code: str, directory: int) -> None:
        """Report that the call *name* in the container of *directory* has exited with *code*."""
        call = self._calls.get(name)
        if call is not None and call.directory == directory and code.isdecimal():
            # The text comes from the container, so limit its length and its range.
            self._end(call, code=int(code[-8:]) & 0xFF)

    def kill(self, child: int) -> bool:
        """Report *child* as killed; return False if it is unknown. Its agent may still run."""
        call = next((call for call in self._calls.values() if call.child == child), None)
        if call is not None:
            self._end(call, signal=9)
        return call is not None

    def close(self, directory: int) -> None:
        """Report all calls of the container in *directory* as killed, because it is stopped."""
        for call in [call for call in self._calls.values() if call.directory == directory]:
            self._end(call, signal=9)

    def _on_timeout(self, name: str) -> None:
        # `remote/containers.py` kills the agent before it passes this result on to the executor.
        self._end(self._calls[name], timed_out=True)

    def _end(
        self,
        call: _Call,
        *,
        code: int | None = None,
        signal: int | None = None,
        timed_out: bool = False,
    ) -> None:
        del self._calls[call.name]
        call.timeout_timer.cancel()
        for pipe in call.outputs:
            asyncio.get_running_loop().remove_reader(pipe.fd)
            pipe.read(DRAIN_BYTES_MAX)
        stdout, stderr = (without_values(pipe.text(), call.hidden) for pipe in call.outputs)
        _remove(call.name, call.outputs, call.directory)
        exit = Exit(
            code=code,
            signal=signal,
            timed_out=timed_out,
            stdout=stdout,
            stderr=stderr,
            began_ms=call.began_ms,
            took_ms=boottime_ms() - call.began_ms,
        )
        self._exited(call.child, exit)


def open_pipe(name: str, mode: int, directory: int) -> int:
    """Open the named pipe *name* in *directory*; raises OSError if it is anything else."""
    pipe = os.open(name, mode | os.O_NONBLOCK | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=directory)
    if not stat.S_ISFIFO(os.fstat(pipe).st_mode):
        os.close(pipe)
        raise OSError(errno.EINVAL, "not a named pipe")
    return pipe


def _build_script(name: str, invocation: Invocation, inside: Inside) -> bytes:
    env = dict(invocation.env)
    lines = [f"rm -f {TOOLS}/io/{name}.in"]
    lines += [
        f"export {variable}={shlex.quote(env[variable])}"
        for variable in inside.names
        if variable in env
    ]
    return "\n".join((*lines, f"exec {shlex.join(inside.argv)}\n")).encode()


def _write(name: str, text: bytes, directory: int) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
    file = os.open(name, flags, 0o600, dir_fd=directory)
    with open(file, "wb") as out:
        out.write(text)


def _remove(name: str, outputs: Sequence[OutputPipe], directory: int) -> None:
    for pipe in outputs:
        os.close(pipe.fd)
    for suffix in _SUFFIXES:
        with contextlib.suppress(OSError):
            os.unlink(f"{name}.{suffix}", dir_fd=directory)
