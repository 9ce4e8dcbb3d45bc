"""Keeps a watchdog device open after the process that feeds it has died.

Linux feeds an armed watchdog when its last descriptor is closed without the magic character. A
daemon that hangs, and is killed just before the reset, would thereby postpone the reset by a whole
timeout, while other nodes already take over. So a *holder*, a shell process that never feeds, has
the device open too. It outlives its owner until the reset, or until the next owner arms the device.

Under systemd the holder has a scope of its own, so killing the daemon's whole unit spares it.
"""

import contextlib
import os
import signal
import socket
from pathlib import Path
from typing import Final

HOLDER: Final = "pcsx-watchdog-holder"
TIMEOUTS_HELD: Final = 2
"""For how many timeouts a holder outlives its owner. A working watchdog has fired by then."""

_SCOPE: Final = (
    "systemd-run",
    "--scope",
    "--quiet",
    "--collect",
    "--no-ask-password",
    "--description=Keeps the watchdog of pcsx counting down if the daemon dies",
    "--property=DefaultDependencies=no",  # the daemon stops its services late in a shutdown
    "--",
)


class DeviceHolder:
    """The holder of the device at *path*, which this process has open as *fd*."""

    def __init__(self, path: str, fd: int, timeout_s: int) -> None:
        self._path = path
        self._fd = fd
        self._timeout_s = timeout_s
        self._needs_scope = "INVOCATION_ID" in os.environ
        self._pid: int | None = None
        self._lifeline: socket.socket | None = None
        """The holder's input, which ends when this process does."""

    def ensure_running(self) -> None:
        """Start the holder, unless it is running. Raise OSError if that fails."""
        if self._pid is not None:
            pid, status = os.waitpid(self._pid, os.WNOHANG)
            if not pid:
                return
            self._pid = None

            # systemd has refused the scope. Inside the unit, a holder still outlives a crash.
            if os.WIFEXITED(status):
                self._needs_scope = False

        self.stop()
        self._start()

    def stop(self) -> None:
        """End the holder, so that this process has the last descriptor of the device."""
        if self._pid is not None:
            os.kill(self._pid, signal.SIGKILL)
            os.waitpid(self._pid, 0)
            self._pid = None
        if self._lifeline is not None:
            self._lifeline.close()
            self._lifeline = None

    def _start(self) -> None:
        script = f"read _; sleep {TIMEOUTS_HELD * self._timeout_s} 3<&-; exit"
        argv = ["/bin/sh", "-c", script, HOLDER, self._path, str(os.getpid())]
        if self._needs_scope:
            argv = [*_SCOPE, *argv]

        self._lifeline, holder_input = socket.socketpair()
        sender, mailbox = socket.socketpair()
        with holder_input, sender, mailbox:
            # The descriptor stays in a message that is never read. If the holder had it open
            # visibly, `fuser -k` would kill it together with its owner.
            socket.send_fds(sender, [b"\0"], [self._fd])
            self._pid = os.posix_spawnp(
                argv[0],
                argv,
                {"PATH": "/usr/bin:/bin"},
                file_actions=[
                    (os.POSIX_SPAWN_DUP2, holder_input.fileno(), 0),
                    (os.POSIX_SPAWN_DUP2, mailbox.fileno(), 3),
                    (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0),
                    (os.POSIX_SPAWN_DUP2, 1, 2),
                ],
                setpgroup=0,
                setsigmask=(),
                # It keeps its owner's protection from the OOM killer, but needs no real time.
                scheduler=(os.SCHED_OTHER, os.sched_param(0)),
            )


def kill_orphaned_holders(path: str) -> bool:
    """Kill the holders of the device at *path* whose owner has died; return if there were any.

    That feeds the device, so call this only when it may be fed.
    """
    has_killed = False
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            argv = file.read_bytes().removesuffix(b"\0").split(b"\0")
            if argv[-3:-1] != [HOLDER.encode(), os.fsencode(path)]:
                continue

            # An owner that is alive may be hung, and then needs its holder most.
            if b"\nPPid:\t%s\n" % argv[-1] not in file.with_name("status").read_bytes():
                os.kill(int(file.parent.name), signal.SIGKILL)
                has_killed = True
    return has_killed
