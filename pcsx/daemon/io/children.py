"""Starts the daemon's child processes, reads their output and enforces timeouts, without blocking.

Each child has its own process group and inherits only stdin, stdout and stderr. The last 64 kB of
each output are kept. A service that the child starts may hold the pipes open forever, so the
child's exit is detected with a pidfd instead of end of file.

A fence agent can be preloaded to save its startup time: `load` starts it with an open, empty stdin,
and `spawn` later sends its options (see `held_input.py`). Some bundled resource agents run in forks
of a preloaded process instead, which reports their exit (see `agent_forks.py`).

To keep children from outliving the daemon, a process group can be recorded before its program runs.
A placeholder process (`true`) is started first and left unreaped to reserve the group id; the
program then joins that group.
"""

import asyncio
import contextlib
import errno
import hashlib
import os
import signal
import socket
import time
from collections.abc import Callable
from dataclasses import field, replace
from functools import partial
from pathlib import Path
from typing import Final

from pcsx.agents.invoke import SECRET
from pcsx.agents.types import Exit, Invocation, RecordedOperation, Secret
from pcsx.common.lean import dataclass
from pcsx.daemon.io import started
from pcsx.daemon.io.agent_forks import AgentForks
from pcsx.daemon.io.evidence import evidence_of
from pcsx.daemon.io.held_input import WITH_PARENT, HeldInput, is_bundled
from pcsx.system.memory_file import memory_file
from pcsx.system.priority import share_priority
from pcsx.text.redact import without_values

TAIL_BYTES: Final = 64 << 10
"""How many bytes are kept from the end of each output."""

GRACE_MS: Final = 2000
"""Time in ms between SIGTERM, sent at the timeout, and SIGKILL."""

LOGOUT_MS: Final = 10_000
"""Time in ms that a cancelled bundled fence agent gets to finish its login and log out."""

STUCK_MS: Final = 5000
"""Time in ms after SIGKILL until a child that has not ended counts as timed out."""

POLL_S: Final = 0.02
"""Interval in seconds between checks of a child, if the kernel has no pidfds."""

DRAIN_BYTES_MAX: Final = 4 << 20
"""Maximum bytes read after a child exits. Processes that it left behind may write forever."""

EVIDENCE_FRACTION: Final = 0.8
"""Fraction of a child's timeout after which its process tree is recorded for diagnosis."""

_CHUNK: Final = 64 << 10
_SIGNALS_TO_RESET: Final = (
    signal.SIGPIPE,
    signal.SIGINT,
    signal.SIGTERM,
    signal.SIGHUP,
    signal.SIGCHLD,
    signal.SIGXFSZ,
    signal.SIGUSR1,
    signal.SIGUSR2,
)


def boottime_ms() -> int:
    """Return CLOCK_BOOTTIME in milliseconds."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


@dataclass(slots=True)
class OutputPipe:
    """The read end of a child's stdout or stderr, and the last bytes read from it."""

    fd: int
    tail: bytearray = field(default_factory=bytearray)

    def read(self, limit: int) -> bool:
        """Read up to *limit* bytes into `tail`; return False at end of file or on an error."""
        while limit > 0:
            try:
                chunk = os.read(self.fd, _CHUNK)
            except BlockingIOError:
                return True
            except OSError:
                return False
            if not chunk:
                return False

            limit -= len(chunk)
            self.tail += chunk
            if len(self.tail) > 2 * TAIL_BYTES:
                del self.tail[:-TAIL_BYTES]
        return True

    def text(self) -> bytes:
        return bytes(self.tail[-TAIL_BYTES:])


Program = tuple[tuple[str, ...], tuple[tuple[str, str], ...]]
"""The arguments and the whole environment of a program."""


@dataclass(slots=True)
class _Child:
    """A child process. *number* is the caller's id for it; *pidfd* is -1 if it must be polled.

    *hidden* are secret values to remove from its output. *recorded* is the operation whose begin
    and result `started.py` stores. *input* is set only for a preloaded agent. *timer* is the next
    step towards killing it: SIGTERM at the timeout, then SIGKILL, then reporting it as stuck.
    """

    number: int
    pid: int
    group: int
    pidfd: int
    began_ms: int
    outputs: tuple[OutputPipe, OutputPipe]
    hidden: tuple[str, ...] = ()
    timer: asyncio.TimerHandle | None = None
    evidence_timer: asyncio.TimerHandle | None = None
    evidence: str = ""
    timed_out: bool = False
    watched_fds: set[int] = field(default_factory=set)
    recorded: RecordedOperation | None = None
    input: HeldInput | None = None
    logs_out: bool = False
    """Whether the program reacts to SIGTERM only by closing its session with the device."""
    control: socket.socket | None = None
    """Set for a child of the fork server. *pid* is then that of the group's placeholder."""


class Children:
    """All child processes of the daemon, each identified by a number.

    *exited* is called with (number, exit) once for each `spawn`, but never during it.
    *group_begins* is called with a process group's id before the program in it runs, and
    *group_ends* after it has exited.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        exited: Callable[[int, Exit], None],
        *,
        group_begins: Callable[[int], None] | None = None,
        group_ends: Callable[[int], None] | None = None,
        clock_ms: Callable[[], int] = boottime_ms,
        grace_ms: int = GRACE_MS,
        stuck_ms: int = STUCK_MS,
    ) -> None:
        self._loop = loop
        self._exited = exited
        self._group_begins = group_begins
        self._group_ends = group_ends
        self._clock_ms = clock_ms
        self._grace_ms = grace_ms
        self._stuck_ms = stuck_ms

        self._children: dict[int, _Child] = {}
        self._loaded: dict[int, tuple[Program, _Child]] = {}
        """Preloaded agents that are waiting for their options, each with its program."""
        self._cancelled: dict[int, _Child] = {}
        """Cancelled preloaded agents that may still be logging out, by process id."""

        self._null = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)
        self._forks = AgentForks(loop, self._start_fork_server, self._reap_later)
        _make_descriptors_uninheritable()

    def __len__(self) -> int:
        return len(self._children)

    def load(self, number: int, program: Program, login: bytes = b"") -> None:
        """Preload *program* as child *number*, if it is known to wait for its options from `spawn`.

        A bundled agent logs in with the options *login*. Its exit is reported only if `spawn` was
        called.
        """
        argv, env = program
        if not is_bundled(argv):
            return

        invocation = Invocation((*WITH_PARENT, *argv), env, b"", 0)
        with contextlib.suppress(OSError, ValueError):  # `spawn` will start it, or report why not
            held = HeldInput()
            if login:
                held.log_in(login)
            self._loaded[number] = program, self._start(number, invocation, 0, held)

    def spawn(self, number: int, invocation: Invocation) -> None:
        """Start *invocation* as child *number*. If it cannot start, its exit has the errno."""
        assert number not in self._children, f"child {number} already exists"
        if invocation.process and self._watch_foreign_process(number, invocation.process):
            return

        began_ms = self._clock_ms()
        complete, missing = with_secrets(invocation)
        if missing:
            if number in self._loaded:
                self._cancel_preloaded(self._loaded.pop(number)[1])
            exit = Exit(secret=missing, began_ms=began_ms)
            self._loop.call_soon(self._exited, number, exit)
            return

        started.record_begin(invocation.recorded)
        try:
            child = self._take_loaded(number, complete) or self._start(number, complete, began_ms)
        except (OSError, ValueError) as error:
            error_number = error.errno if isinstance(error, OSError) else errno.EINVAL
            exit = Exit(errno=error_number or errno.EINVAL, began_ms=began_ms)
            started.record_result(invocation.recorded, exit)
            self._loop.call_soon(self._exited, number, exit)
            return

        if invocation.is_urgent:
            share_priority(child.group)
        child.began_ms = began_ms
        child.recorded = invocation.recorded
        self._children[number] = child

        limit_s = invocation.timeout_ms / 1000
        child.timer = self._loop.call_later(limit_s, self._on_timeout, child)
        child.evidence_timer = self._loop.call_later(
            limit_s * EVIDENCE_FRACTION, self._record_evidence, child
        )

        for pipe in child.outputs:
            self._loop.add_reader(pipe.fd, self._on_readable, child, pipe)
            child.watched_fds.add(pipe.fd)

        if child.control is not None:
            self._loop.add_reader(child.control, self._on_fork_exit, child, child.control)
        elif child.pidfd >= 0:
            self._loop.add_reader(child.pidfd, self._on_exit, child)
        else:
            self._loop.call_later(POLL_S, self._poll, child)

    def _watch_foreign_process(self, number: int, process: int) -> bool:
        """Watch *process*, which is not our child, and report its exit as that of child *number*.

        Return False if the kernel cannot watch it.
        """
        try:
            pidfd = os.pidfd_open(process)  # noqa: TID251
        except ProcessLookupError:
            self._loop.call_soon(self._exited, number, Exit(code=0))
            return True
        except AttributeError, OSError:
            return False

        def on_exit() -> None:
            self._loop.remove_reader(pidfd)
            os.close(pidfd)
            self._exited(number, Exit(code=0))

        self._loop.add_reader(pidfd, on_exit)
        return True

    def _take_loaded(self, number: int, invocation: Invocation) -> _Child | None:
        """Send the preloaded child *number* its options; return None if a new one is needed."""
        if number not in self._loaded:
            return None

        program, child = self._loaded.pop(number)
        assert child.input is not None
        is_same_program = program == (invocation.argv, invocation.env)
        if is_same_program and child.input.send_options(invocation.stdin):
            child.hidden = invocation.hidden
            return child
        self._cancel_preloaded(child)
        return None

    def _cancel_preloaded(self, child: _Child) -> None:
        """Terminate a preloaded child that never got its options, without reporting its exit."""
        if child.logs_out:
            self._cancelled[child.pid] = child
            self._signal(child, signal.SIGTERM)
            self._restart_timer(child, LOGOUT_MS, self._discard)
        else:
            self._discard(child)

    def _discard(self, child: _Child) -> None:
        self._cancelled.pop(child.pid, None)
        self._signal(child, signal.SIGKILL)
        self._release(child)
        self._reap_later(child.pid)

    def kill(self, number: int) -> None:
        """Kill the process group of child *number*. Its exit is reported afterwards.

        A bundled fence agent may log out first, because a BMC allows only a few sessions.
        """
        if number in self._loaded:
            self._cancel_preloaded(self._loaded.pop(number)[1])

        child = self._children.get(number)
        if child is None:
            return
        if child.logs_out:
            self._signal(child, signal.SIGTERM)
            self._restart_timer(child, LOGOUT_MS, self._force_kill)
        else:
            self._force_kill(child)

    def close(self) -> None:
        """Kill all children without waiting for them, and report no more exits."""
        loaded = [child for _, child in self._loaded.values()]
        for child in [*self._children.values(), *loaded, *self._cancelled.values()]:
            self._signal(child, signal.SIGKILL)
            self._release(child)

        self._forks.retire()
        if self._null >= 0:
            os.close(self._null)
            self._null = -1

    # --- starting ---

    def _start(
        self, number: int, invocation: Invocation, began_ms: int, held: HeldInput | None = None
    ) -> _Child:
        """Start a program with the input of *invocation*, or with *held*."""
        opened: list[int] = []
        group = 0
        try:
            stdin = self._null
            if invocation.stdin:
                stdin = _make_stdin_file(invocation.stdin)
                opened.append(stdin)
            elif held is not None:
                stdin = held.reader

            out_read, out_write = os.pipe2(os.O_CLOEXEC)
            opened += [out_read, out_write]
            err_read, err_write = os.pipe2(os.O_CLOEXEC)
            opened += [err_read, err_write]
            os.set_blocking(out_read, False)
            os.set_blocking(err_read, False)

            group = self._new_group()
            run = partial(
                _posix_spawn,
                env=dict(invocation.env),
                file_actions=[
                    (os.POSIX_SPAWN_DUP2, stdin, 0),
                    (os.POSIX_SPAWN_DUP2, out_write, 1),
                    (os.POSIX_SPAWN_DUP2, err_write, 2),
                    *([] if held is None else [(os.POSIX_SPAWN_DUP2, held.writer, 3)]),
                ],
                group=group,
            )

            control = self._forks.call(invocation, group, (out_write, err_write))
            try:
                pid = group if control else run(_join_cgroup_first(invocation))
            except OSError as error:
                if error.errno != errno.ENOEXEC or not _is_text(invocation.argv[0]):
                    raise
                pid = run((_SHELL, *invocation.argv))
        except BaseException:
            for fd in opened:
                os.close(fd)
            if held is not None:
                held.close()
            self._end_group(group)
            raise

        for fd in opened:
            if fd not in (out_read, err_read):
                os.close(fd)

        pidfd = -1 if control else _open_pidfd(pid)
        outputs = (OutputPipe(out_read), OutputPipe(err_read))
        child = _Child(
            number,
            pid,
            group=group or pid,
            pidfd=pidfd,
            began_ms=began_ms,
            outputs=outputs,
            hidden=invocation.hidden,
        )
        child.logs_out = is_bundled(invocation.argv)
        child.control = control
        if held is not None:
            held.close_reader()
            child.input = held
        return child

    def _start_fork_server(self, argv: tuple[str, ...], env: dict[str, str], stdin: int) -> int:
        streams = enumerate((stdin, self._null, self._null))
        actions = [(os.POSIX_SPAWN_DUP2, descriptor, stream) for stream, descriptor in streams]
        pid = _posix_spawn(argv, env=env, file_actions=actions, group=0)

        # An urgent call must not wait for the processor before it has even been forked.
        share_priority(pid)
        return pid

    def _new_group(self) -> int:
        """Return the id of a recorded, empty group, or 0 if groups are not recorded."""
        if self._group_begins is None:
            return 0
        placeholder = os.posix_spawn(_TRUE, (_TRUE,), {}, setpgroup=0, setsigmask=())
        try:
            self._group_begins(placeholder)
        except BaseException:
            self._end_group(placeholder)
            raise
        return placeholder

    def _end_group(self, group: int) -> None:
        """Reap the process that holds *group*, if any, and report the group's end."""
        if self._group_begins is None or not group:
            return
        os.waitpid(group, 0)
        if self._group_ends is not None:
            self._group_ends(group)

    # --- while it runs ---

    def _on_readable(self, child: _Child, pipe: OutputPipe) -> None:
        if not pipe.read(4 * _CHUNK):
            self._stop_reading(child, pipe)

    def _stop_reading(self, child: _Child, pipe: OutputPipe) -> None:
        if pipe.fd in child.watched_fds:
            child.watched_fds.discard(pipe.fd)
            self._loop.remove_reader(pipe.fd)

    def _record_evidence(self, child: _Child) -> None:
        """Record the child's processes, because it may soon be killed at its time limit."""
        child.evidence = without_values(evidence_of(child.group).encode(), child.hidden).decode()

    def _on_timeout(self, child: _Child) -> None:
        child.timed_out = True
        self._signal(child, signal.SIGTERM)
        self._restart_timer(child, self._grace_ms, self._force_kill)

    def _force_kill(self, child: _Child) -> None:
        self._signal(child, signal.SIGKILL)
        self._restart_timer(child, self._stuck_ms, self._on_stuck)

    def _on_stuck(self, child: _Child) -> None:
        """Report a child that survived SIGKILL (uninterruptible sleep) as timed out."""
        child.timed_out = True
        if child.control is None:
            self._reap_later(child.pid)
        else:
            self._forks.retire()  # it may be the server that hangs, and the stop must not
        self._finish(child, None)

    def _restart_timer(self, child: _Child, ms: int, callback: Callable[[_Child], None]) -> None:
        if child.timer is not None:
            child.timer.cancel()
        child.timer = self._loop.call_later(ms / 1000, callback, child)

    def _signal(self, child: _Child, number: signal.Signals) -> None:
        if child.control is not None:  # a fork that has not joined the group yet checks for this
            child.control.shutdown(socket.SHUT_WR)
        # A recorded group's id cannot be reused: its placeholder is not reaped before `_release`.
        try:
            os.killpg(child.group, number)
        except ProcessLookupError:
            pass
        except PermissionError:
            os.kill(child.pid, number)

    # --- exit ---

    def _poll(self, child: _Child) -> None:
        if self._children.get(child.number) is not child:
            return
        wait_result = os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        if wait_result is not None:
            self._on_exit(child)
        else:
            self._loop.call_later(POLL_S, self._poll, child)

    def _on_exit(self, child: _Child) -> None:
        if child.timed_out:
            # The group leader has exited after SIGTERM, but its children may have ignored it.
            self._signal(child, signal.SIGKILL)
        _, status = os.waitpid(child.pid, os.WNOHANG)
        self._finish(child, status)

    def _on_fork_exit(self, child: _Child, control: socket.socket) -> None:
        status = control.recv(16)
        if not status:  # if the next server died too, the stop would fail and get the node fenced
            self._forks.disable()
        # Without a status, the server has died. Its fork must not run on beside the next operation.
        if child.timed_out or not status:
            self._signal(child, signal.SIGKILL)
        self._finish(child, int(status or signal.SIGKILL))

    def _reap_later(self, pid: int) -> None:
        if not os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG):
            self._loop.call_later(1, self._reap_later, pid)

    def _finish(self, child: _Child, status: int | None) -> None:
        for pipe in child.outputs:
            pipe.read(DRAIN_BYTES_MAX)
        exit = self._build_exit(child, status)
        started.record_result(child.recorded, exit)
        self._release(child)
        self._exited(child.number, exit)

    def _build_exit(self, child: _Child, status: int | None) -> Exit:
        code = signal_number = None
        if status is not None and os.WIFEXITED(status):
            code = os.WEXITSTATUS(status)
        elif status is not None:
            signal_number = os.WTERMSIG(status)

        stdout, stderr = (without_values(pipe.text(), child.hidden) for pipe in child.outputs)
        took_ms = max(0, self._clock_ms() - child.began_ms)

        # A preloaded agent that exited without reading its options did not run the action.
        if child.input is not None and code is not None and not child.input.was_read():
            return Exit(errno=errno.EPIPE, stderr=stderr, began_ms=child.began_ms, took_ms=took_ms)

        return Exit(
            code=code,
            signal=signal_number,
            timed_out=child.timed_out,
            stdout=stdout,
            stderr=stderr,
            began_ms=child.began_ms,
            took_ms=took_ms,
            evidence=child.evidence,
        )

    def _release(self, child: _Child) -> None:
        for timer in (child.timer, child.evidence_timer):
            if timer is not None:
                timer.cancel()

        for pipe in child.outputs:
            self._stop_reading(child, pipe)
            os.close(pipe.fd)
        if child.input is not None:
            child.input.close()

        if child.control is not None:
            self._loop.remove_reader(child.control)
            child.control.close()
        if child.pidfd >= 0:
            self._loop.remove_reader(child.pidfd)
            os.close(child.pidfd)

        self._end_group(child.group)
        self._children.pop(child.number, None)


_TRUE: Final = next(
    (path for path in ("/usr/bin/true", "/bin/true") if os.access(path, os.X_OK)), "/bin/true"
)


def _posix_spawn(
    argv: tuple[str, ...],
    *,
    env: dict[str, str],
    file_actions: list[tuple[int, int, int]],
    group: int,
) -> int:
    """Start a program in the process *group* (0: a new one), and return its process id."""
    return os.posix_spawn(
        argv[0],
        argv,
        env,
        file_actions=file_actions,
        setpgroup=group,
        setsigmask=(),
        setsigdef=_SIGNALS_TO_RESET,
    )


_SHELL: Final = "/bin/sh"


def _join_cgroup_first(invocation: Invocation) -> tuple[str, ...]:
    """Return the command line that runs the program of *invocation* in its cgroup, if any."""
    # The shell would turn the error of a missing program into an exit status.
    if not (invocation.cgroup and os.access(invocation.argv[0], os.X_OK)):
        return invocation.argv

    # Moved any later, the program could have opened a socket that no filter sees.
    script = 'echo 0 >"$0/cgroup.procs" || exit 1; exec "$@"'
    return (_SHELL, "-c", script, invocation.cgroup, *invocation.argv)


def _is_text(path: str) -> bool:
    """Return whether the file may be a script without `#!`, which the shell runs (execvp(3))."""
    with open(path, "rb") as file:
        head = file.read(4096)
    return bool(head.strip()) and b"\0" not in head


def with_secrets(invocation: Invocation) -> tuple[Invocation, str]:
    """Return *invocation* with its secret values, and the path of an unreadable one or "".

    If a file `NAME.sign` exists, it must hold the MD5 digest of the secret.
    """
    if not invocation.secrets:
        return invocation, ""

    values: dict[str, str] = {}
    for secret in invocation.secrets:
        value = _read_secret(secret)
        if value is None:
            return invocation, secret.path
        values[secret.name] = value

    # In the environment and in the options on stdin, put each value in place of its placeholder.
    env = tuple((name, values.get(name, value)) for name, value in invocation.env)
    lines = {
        f"{secret_name}={SECRET}".encode(): f"{secret_name}={value}".encode()
        for secret_name, value in values.items()
    }
    stdin = b"\n".join(lines.get(line, line) for line in invocation.stdin.split(b"\n"))

    hidden = [values[secret.name] for secret in invocation.secrets if secret.is_hidden]
    return replace(invocation, env=env, stdin=stdin, hidden=(*invocation.hidden, *hidden)), ""


def _read_secret(secret: Secret) -> str | None:
    try:
        raw = Path(secret.path).read_bytes()
        digest_file = Path(f"{secret.path}.sign")
        if digest_file.exists():
            # cibsecret ends the file with a newline, which its digest leaves out.
            digests = [
                hashlib.md5(data, usedforsecurity=False).hexdigest() for data in (raw, raw.rstrip())
            ]
            if digest_file.read_text().strip().lower() not in digests:
                return None
        return raw.decode().rstrip("\n")
    except OSError, ValueError:
        return None


def _make_descriptors_uninheritable() -> None:
    """Keep children from inheriting the descriptors that this process has inherited."""
    for name in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            if int(name) > 2:
                os.set_inheritable(int(name), False)


def _make_stdin_file(text: bytes) -> int:
    """Return a descriptor of a new file in memory that holds *text*."""
    fd = memory_file("stdin")
    view = memoryview(text)
    while view:
        view = view[os.write(fd, view) :]
    os.lseek(fd, 0, os.SEEK_SET)
    return fd


def _open_pidfd(pid: int) -> int:
    try:
        return os.pidfd_open(pid)  # noqa: TID251
    except AttributeError, OSError:
        return -1
