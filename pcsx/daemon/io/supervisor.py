"""The supervisor process: starts the heart and the brain, and restarts both when either exits.

The *heart* sends heartbeats and the *brain* does everything else; one run of the pair is a *boot*.
When one of them exits, the supervisor kills the other and the brain's running operations. It then
sends death notices, which tell the peers at once that this boot is over, and starts a new boot.
Only a crash loop (`crash_records.py`) keeps the daemon down. The supervisor loads few modules and
has no threads, so that little in it can fail.

A dead heart cannot supply anything, so the running one sends the supervisor in advance what it
needs for the death notices: a session, a key and the addresses for each peer.

`ProcessGroupNames.begin` records a process group before a program runs in it, and `end` removes it.
Only recorded groups are killed with the brain; services that agents started have their own sessions
and keep running. If the supervisor itself is killed, the next one kills the recorded groups before
its first boot (`process_groups.py`).
"""

import contextlib
import gc
import os
import select
import signal
import socket
import sys
import time
from collections.abc import Callable
from dataclasses import field
from pathlib import Path
from typing import Final, NoReturn

from pcsx.common.lean import dataclass
from pcsx.daemon.io import faults, frame_socket, journal, panic
from pcsx.daemon.io.datagrams import Sender
from pcsx.daemon.io.process_groups import GroupRecords, end_groups, end_recorded
from pcsx.daemon.state import crash_records
from pcsx.daemon.state.crash_records import Crash
from pcsx.ring.codec import Malformed
from pcsx.ring.port import Priority
from pcsx.ring.transport.death_notice import DEATH_NOTICES, seal_death_notice
from pcsx.system.process_state import (
    start_time_of,
)
from pcsx.system.realtime import die_with_parent

EXIT_CANNOT_RUN: Final = 2
"""The brain cannot use its socket or its state directory. A restart would not help."""
EXIT_BUG: Final = faults.EXIT_BUG
"""The heart or the brain exited with an exception.

If the daemon itself exits with this status, that happened too often to keep restarting.
"""
EXIT_TOO_OFTEN: Final = 71
"""The heart or the brain crashed without an exception, too often to keep restarting."""
EXIT_STUCK: Final = 72
"""An operation cannot be killed, so no new boot begins and no death notice is sent."""

EXIT_RESTART: Final = 10
"""The exit status of a brain that requests a restart. This is not a crash."""
EXIT_RESTART_AT_ONCE: Final = 11
"""Likewise without a pause: other nodes wait for an idle remote node, or for a recovered disk."""

GROUP_WAIT_S: Final = 20.0
HEART_WAIT_S: Final = 6.0
"""How long the heart may take to announce a clean leave, with WAN timers, in seconds."""
BRAIN_WAIT_S: Final = 2.0
"""How long the brain may take to exit after closing its socket to the heart, in seconds."""
EXIT_NO_BRAIN: Final = 3
"""The exit status of a heart whose brain has exited."""
NOTICE_ROUNDS: Final = 3
NOTICE_PAUSE_S: Final = 0.02
_MESSAGE_MAX: Final = 256 << 10
_STUCK: Final = (
    "an operation could not be killed, so the daemon is exiting; this node should be fenced"
)

type RunHeart = Callable[[socket.socket, socket.socket], int]
"""Runs the heart with its sockets to the brain and to the supervisor; returns the exit status."""
type RunBrain = Callable[[socket.socket, socket.socket], int]
"""Runs the brain with its sockets to the heart and to the supervisor; returns the exit status.

Status 0 means that this node has left the cluster cleanly, and stops the daemon.
"""


class ProcessGroupNames:
    """Reports the process groups of the brain's operations to the supervisor.

    They are also recorded in the directory *groups_dir*, unless that is empty.
    """

    def __init__(self, supervisor: socket.socket, groups_dir: str = "") -> None:
        self._supervisor = supervisor
        self._records = GroupRecords(groups_dir) if groups_dir else None

    def begin(self, group: int) -> None:
        """Record *group* before a program runs in it. The message has been sent on return."""
        self._supervisor.send(b"+%d" % group, socket.MSG_NOSIGNAL)
        if self._records is not None:
            self._records.add(group)

    def end(self, group: int) -> None:
        """Remove *group*: its operation is over, and any service that it started keeps running."""
        if self._records is not None:
            self._records.remove(group)
        self._supervisor.send(b"-%d" % group, socket.MSG_NOSIGNAL)


@dataclass(slots=True)
class _Boot:
    """The pids of one boot, and the data that its processes gave to the supervisor.

    *notices* is the socket from the heart, and *groups* that from the brain.
    """

    heart: int
    brain: int
    notices: socket.socket
    groups: socket.socket
    death_notices: bytes = b""
    group_starts: dict[int, str] = field(default_factory=dict)
    """The start time of the leader of each running operation's process group."""
    statuses: dict[int, int] = field(default_factory=dict)
    """The exit status of each reaped process, by pid; negative if a signal killed it."""

    @property
    def running_pids(self) -> list[int]:
        return [pid for pid in (self.heart, self.brain) if pid not in self.statuses]


def supervise(
    run_heart: RunHeart,
    run_brain: RunBrain,
    *,
    group_wait_s: float = GROUP_WAIT_S,
    panic_file: str = "",
    crash_file: str = "",
    groups_dir: str = "",
) -> int:
    """Run the heart and the brain, restarting them as necessary; return the exit status.

    The status is 0 after a clean shutdown, else one of the `EXIT_` constants. *panic_file* is the
    file for a crash kernel (`panic.py`), and *crash_file* records crashes (`crash_records.py`);
    either may be empty. *groups_dir* is the directory that the brain gives to `ProcessGroupNames`.
    """
    signals = _Signals()
    panic_writer = _PanicFileWriter(panic_file, signals)

    exit_times: list[float] = []
    """The times at which recent boots ended, by a crash or not."""
    pause_times: list[float] = []
    """Those of them that make the next pause longer."""
    crash_times: list[float] = []
    version = _installed_version()

    try:
        while True:
            if not end_recorded(groups_dir, group_wait_s):
                _log(_STUCK)
                return EXIT_STUCK

            boot = _start_boot(run_heart, run_brain, signals)
            code = _wait_for_exit(boot, signals, panic_writer)
            if code == 0 or (signals.stopping and code == -signal.SIGTERM):
                _end_heart(boot)
                return 0

            # Peers trust a death notice to mean that this boot changes nothing more, so none may be
            # sent while one of its operations could still be running.
            if not _kill_boot(boot, group_wait_s):
                _log(_STUCK)
                return EXIT_STUCK

            now = time.monotonic()
            exit_times = [*crash_records.recent(exit_times, now), now]
            if code == EXIT_RESTART_AT_ONCE:
                code = EXIT_RESTART
                pause_s = 0.0
            else:
                pause_s = crash_records.pause_s(len(crash_records.recent(pause_times, now)))
                pause_times = [*crash_records.recent(pause_times, now), now]

            # Give up at once only if no other boot ended recently; otherwise the problem may be
            # temporary, and counts as a crash.
            cannot_run = code == EXIT_CANNOT_RUN and len(exit_times) == 1
            if code != EXIT_RESTART and not cannot_run:
                crash_times = [*crash_records.recent(crash_times, now), now]
            too_many = len(crash_times) >= crash_records.CRASHES_MAX

            _send_death_notices(boot, EXIT_TOO_OFTEN if too_many else code)
            if cannot_run:
                _log("not restarting the daemon, because it cannot run on this node")
                return code

            if code != EXIT_RESTART:
                crash = Crash(int(time.time()), code, faults.read_traceback(), too_many)
                _log(f"crash {len(crash_times)} of {crash_records.CRASHES_MAX}: {crash.cause}")
                if crash_file:
                    faults.store_crash(crash_file, crash)
                if too_many:
                    _log(
                        f"not restarting the daemon, because it has crashed {len(crash_times)} "
                        f"times within {crash_records.WITHIN_S / 60:.0f} minutes. To collect the "
                        "details, run pcsx report FILE. To try again, run systemctl start pcsx"
                    )
                    return EXIT_BUG if code == EXIT_BUG else EXIT_TOO_OFTEN

            if signals.stopping or signals.wait_for_stop(pause_s):
                _log("not restarting the daemon, because a stop was requested", Priority.NOTICE)
                return EXIT_BUG if code == EXIT_BUG else EXIT_TOO_OFTEN
            if _installed_version() != version:
                break
            _log("restarting the heart and brain processes", Priority.WARNING)
    finally:
        panic_writer.close()
        signals.close()

    _log("pcsx has been upgraded since the daemon started; starting the new version")
    return _exec_new_version()


def _installed_version() -> tuple[tuple[int, int], ...]:
    """Return values that identify the installed release of this program; () in an archive.

    Brain and heart load modules when they start. If the supervisor still had modules of an older
    release, each start would fail.
    """
    top = Path(__file__).parents[2]
    with contextlib.suppress(OSError):
        files = (top / "__init__.py", top / "daemon" / "node.py", Path(__file__))
        return tuple((status.st_ino, status.st_mtime_ns) for status in map(os.stat, files))
    return ()


def _exec_new_version() -> int:
    """Replace this process by a supervisor of the installed release."""
    os.execv(sys.executable, sys.orig_argv)
    return EXIT_BUG


# --- a boot ---------------------------------------------------------------------------------------


def _start_boot(run_heart: RunHeart, run_brain: RunBrain, signals: _Signals) -> _Boot:
    """Start heart and brain, with a socket between them and one from each to the supervisor."""
    faults.create_trace_file()
    heart_end, brain_end = frame_socket.pair()
    notices, heart_notices = _pair()
    groups, brain_groups = _pair()

    gc.collect()
    gc.freeze()

    sockets = (heart_end, brain_end, notices, heart_notices, groups, brain_groups)
    heart_ends = (heart_end, heart_notices)
    brain_ends = (brain_end, brain_groups)
    heart = _fork(lambda: run_heart(*heart_ends), sockets, heart_ends, signals)
    brain = _fork(lambda: run_brain(*brain_ends), sockets, brain_ends, signals)

    for end in (heart_end, brain_end, heart_notices, brain_groups):
        end.close()
    return _Boot(heart, brain, notices, groups)


def _pair() -> tuple[socket.socket, socket.socket]:
    ends = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    for end in ends:
        for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
            with contextlib.suppress(OSError):
                end.setsockopt(socket.SOL_SOCKET, option, _MESSAGE_MAX)
    ends[0].setblocking(False)
    return ends


def _fork(
    run: Callable[[], int],
    sockets: tuple[socket.socket, ...],
    kept: tuple[socket.socket, ...],
    signals: _Signals,
) -> int:
    """Return the pid of a child that calls *run* and exits with its result.

    The child closes all *sockets* that are not *kept*.
    """
    parent = os.getpid()
    sys.stdout.flush()
    sys.stderr.flush()

    old_mask = signal.pthread_sigmask(signal.SIG_BLOCK, signals.WATCHED)
    pid = os.fork()
    if not pid:
        _run_child(run, sockets, kept, signals, parent)
    signal.pthread_sigmask(signal.SIG_SETMASK, old_mask)
    return pid


def _run_child(
    run: Callable[[], int],
    sockets: tuple[socket.socket, ...],
    kept: tuple[socket.socket, ...],
    signals: _Signals,
    parent: int,
) -> NoReturn:
    """Call *run* and exit. An exception never returns to the parent's code."""
    code = EXIT_BUG
    try:
        die_with_parent(parent)
        signals.reset_in_child()
        faults.enable_fault_handler()
        for end in sockets:
            if end not in kept:
                end.close()
        code = run()
    except SystemExit as error:
        code = error.code if isinstance(error.code, int) else EXIT_BUG
    except BaseException as fault:
        faults.write_traceback(fault)
    finally:
        with contextlib.suppress(OSError, ValueError):
            sys.stdout.flush()
            sys.stderr.flush()
        os._exit(code & 0xFF)


def _wait_for_exit(boot: _Boot, signals: _Signals, panic_writer: _PanicFileWriter) -> int:
    """Wait until the heart or the brain exits, and return its status; 0 is a clean shutdown."""
    poll = select.poll()
    for end in (boot.notices, boot.groups, signals.wakeup):
        poll.register(end, select.POLLIN)
    sources = {boot.notices.fileno(): boot.notices, boot.groups.fileno(): boot.groups}

    deadline: float | None = None
    while True:
        for fd, _ in poll.poll(None if deadline is None else 50):
            if fd not in sources:
                signals.drain()
            elif not _read_messages(boot, sources[fd]):
                poll.unregister(fd)
                del sources[fd]

        if signals.must_stop_brain and boot.brain not in boot.statuses:
            signals.must_stop_brain = False
            os.kill(boot.brain, signal.SIGTERM)

        _reap(boot)
        panic_writer.update(boot)

        if boot.brain in boot.statuses:
            code = boot.statuses[boot.brain]
            if code == 0:
                return 0
            _log(f"the brain process exited with status {code}")
            return code

        if boot.heart in boot.statuses:
            code = boot.statuses[boot.heart]
            # If the heart saw the brain exit, wait for the brain's status, which gives the cause.
            if code in (0, EXIT_NO_BRAIN):
                deadline = deadline or time.monotonic() + BRAIN_WAIT_S
                if time.monotonic() < deadline:
                    continue
            _log(f"the heart process exited with status {code}")
            return code or 1


def _read_messages(boot: _Boot, source: socket.socket) -> bool:
    """Store the messages of a child; return whether more may come."""
    while True:
        try:
            message = source.recv(_MESSAGE_MAX)
        except BlockingIOError, InterruptedError:
            return True
        except OSError:
            return False
        if not message:
            return False

        if source is boot.notices:
            boot.death_notices = message
            continue

        if not message[1:].isdigit():
            continue
        group = int(message[1:])
        if message[:1] == b"+":
            boot.group_starts[group] = start_time_of(group)
        else:
            boot.group_starts.pop(group, None)


def _reap(boot: _Boot) -> None:
    for pid in boot.running_pids:
        reaped, status = os.waitpid(pid, os.WNOHANG)
        if reaped:
            boot.statuses[pid] = os.waitstatus_to_exitcode(status)


class _PanicFileWriter:
    """Writes the file for a crash kernel in a separate process, because a disk may hang."""

    def __init__(self, path: str, watch: _Signals) -> None:
        self._path = path
        self._signals = watch
        self._written = b""
        """The death notices in the file, or those being written."""
        self._writer = 0

    def update(self, boot: _Boot) -> None:
        """Store the newest death notices of *boot*. Call this again whenever a child exits."""
        if not self._path:
            return

        if self._writer and os.waitpid(self._writer, os.WNOHANG)[0]:
            self._writer = 0
        if self._writer or boot.death_notices == self._written:
            return
        self._written = boot.death_notices

        def write() -> int:
            try:
                panic.store(self._path, panic.packets_of(DEATH_NOTICES.decode(boot.death_notices)))
            except (OSError, Malformed) as error:
                _log(f"cannot write the panic message for the crash kernel: {error}")
            return 0

        self._writer = _fork(write, (boot.notices, boot.groups), kept=(), signals=self._signals)

    def close(self) -> None:
        """Delete the file, which is useless once this daemon has exited."""
        if self._path and self._written:
            with contextlib.suppress(OSError):
                if self._writer:
                    os.kill(self._writer, signal.SIGKILL)
                os.unlink(self._path)


# --- the end of a boot ----------------------------------------------------------------------------


def _end_heart(boot: _Boot) -> None:
    """After a clean shutdown, let the heart finish announcing it, and then kill it."""
    _close(boot)
    deadline = time.monotonic() + HEART_WAIT_S
    _reap(boot)
    while boot.running_pids and time.monotonic() < deadline:
        time.sleep(0.01)
        _reap(boot)
    _kill(boot)


def _kill(boot: _Boot) -> None:
    """Kill and reap the processes that are still running."""
    for pid in boot.running_pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        _, status = os.waitpid(pid, 0)
        boot.statuses[pid] = os.waitstatus_to_exitcode(status)


def _close(boot: _Boot) -> None:
    boot.notices.close()
    boot.groups.close()


def _kill_boot(boot: _Boot, group_wait_s: float) -> bool:
    """Kill both processes and all their operations; return whether all are certainly gone."""
    _kill(boot)
    _read_messages(boot, boot.groups)
    _read_messages(boot, boot.notices)
    _close(boot)
    return end_groups(boot.group_starts, group_wait_s)


def _send_death_notices(boot: _Boot, status: int) -> None:
    """Send the death notices to the peers. Both processes must have exited."""
    assert not boot.running_pids, "a death notice of running processes"
    if not boot.death_notices:
        return

    try:
        death_notices = DEATH_NOTICES.decode(boot.death_notices)
    except Malformed:
        return

    with Sender() as sender:
        for round_number in range(NOTICE_ROUNDS):
            if round_number:
                time.sleep(NOTICE_PAUSE_S)
            for notice in death_notices.notices:
                packet = seal_death_notice(
                    key=notice.key,
                    session=notice.session,
                    boot=death_notices.boot,
                    status=status,
                    suite=notice.suite,
                )
                for address in notice.addresses:
                    sender.send(packet, address.host, address.port)


# --- signals --------------------------------------------------------------------------------------


class _Signals:
    """SIGTERM, SIGINT and SIGCHLD as bytes in a pipe; the handlers themselves do nothing."""

    WATCHED: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD)

    def __init__(self) -> None:
        self.stopping = False
        """Whether SIGTERM or SIGINT has ever been received."""
        self.must_stop_brain = False
        """Whether the brain must still be asked to stop."""

        self.wakeup, self._writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._previous_handlers = {number: signal.getsignal(number) for number in self.WATCHED}
        self._previous_wakeup_fd = signal.set_wakeup_fd(self._writer, warn_on_full_buffer=False)
        for number in self.WATCHED:
            signal.signal(number, lambda *_: None)

    def drain(self) -> None:
        """Read the pending signals."""
        with contextlib.suppress(BlockingIOError):
            for number in os.read(self.wakeup, 4096):
                if number in (signal.SIGTERM, signal.SIGINT):
                    self.stopping = self.must_stop_brain = True

    def wait_for_stop(self, seconds: float) -> bool:
        """Wait for *seconds*, or until a signal asks to stop; return whether one did."""
        deadline = time.monotonic() + seconds
        while not self.stopping and (left := deadline - time.monotonic()) > 0:
            if select.select((self.wakeup,), (), (), left)[0]:
                self.drain()
        return self.stopping

    def reset_in_child(self) -> None:
        """Restore the default handlers in a child, but ignore the terminal's interrupt."""
        signal.set_wakeup_fd(-1)
        for number in self.WATCHED:
            signal.signal(number, signal.SIG_DFL)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, self.WATCHED)
        os.close(self.wakeup)
        os.close(self._writer)

    def close(self) -> None:
        """Restore the previous handlers."""
        signal.set_wakeup_fd(self._previous_wakeup_fd)
        for number, handler in self._previous_handlers.items():
            signal.signal(number, handler)
        os.close(self.wakeup)
        os.close(self._writer)


def _log(text: str, priority: Priority = Priority.ERROR) -> None:
    with contextlib.suppress(OSError):
        sys.stderr.write(journal.line("supervisor", text, priority))
        sys.stderr.flush()
