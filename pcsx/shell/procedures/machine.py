"""The local side of a rolling update: its lock file, the update command, and the reboot.

A node's *turn* is the period in which it is being updated. The turn is stored in the cluster
configuration, so it outlasts the reboot; `pcsx-rolling.service` completes it at the next boot.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from pcsx.client import socket_path
from pcsx.errors import Failed
from pcsx.system.programs import ProgramResult, run_program

UNIT: Final = "pcsx-rolling.service"
_RESUME_MARKER: Final = Path("/var/lib/pcsx/rolling")
"""If this file exists, systemd starts `UNIT` together with the daemon."""


def _runtime_path(name: str) -> Path:
    """Return the path of *name* in the runtime directory, which a reboot clears."""
    return Path(socket_path()).with_name(name)


@contextmanager
def update_lock(*, waits: bool) -> Iterator[None]:
    """Hold this machine's update lock. If it is taken, wait if *waits*, or else raise `Failed`."""
    path = _runtime_path("rolling.lock")
    try:
        file = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    except OSError as error:
        raise Failed(f"cannot open {path}: {error.strerror}", "Run this as root.") from None
    try:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | (0 if waits else fcntl.LOCK_NB))
        except BlockingIOError:
            raise Failed("a rolling update is already running or queued on this node") from None
        yield
    finally:
        os.close(file)


def check_prerequisites(command: Sequence[str], *, reboots: bool) -> None:
    """Raise `Failed` if *command* cannot be run, or the node would not rejoin after a reboot."""
    if command and not shutil.which(command[0]):
        raise Failed(f"cannot run {command[0]}: it does not exist, or is not executable")
    if not reboots:
        return
    if not _is_systemd_service():
        raise Failed("--reboot requires root, and the daemon must be running as pcsx.service")
    if _systemctl("is-enabled", "pcsx.service").returncode:
        raise Failed("the daemon would not start after the reboot", "systemctl enable pcsx")
    if _systemctl("cat", UNIT).returncode:
        raise Failed(
            f"{UNIT} is not installed, but is needed to finish the update after the reboot",
            "pcsx install-unit",
        )


def _is_systemd_service() -> bool:
    has_default_paths = (
        Path(socket_path()).parent == Path("/run/pcsx") and _RESUME_MARKER.parent.is_dir()
    )
    return has_default_paths and os.geteuid() == 0 and os.path.isdir("/run/systemd/system")


def _systemctl(*words: str) -> ProgramResult:
    return run_program(["systemctl", *words])


def resume_at_boot(*, wanted: bool) -> None:
    """Enable or disable the unit that resumes this node's update at the next boot."""
    if not _is_systemd_service():
        return
    if wanted:
        _RESUME_MARKER.touch()
    else:
        _RESUME_MARKER.unlink(missing_ok=True)


def resumes_at_boot() -> bool:
    """Return whether this node has an unfinished update to resume at boot."""
    return _is_systemd_service() and _RESUME_MARKER.exists()


def run_command(command: Sequence[str], *, to_stderr: bool) -> None:
    """Run *command*, and raise `Failed` unless it succeeds. Its arguments may be secret."""
    sys.stdout.flush()
    try:
        child = subprocess.Popen(command, stdout=sys.stderr if to_stderr else None)
    except OSError as error:
        raise Failed(f"cannot run {command[0]}: {error.strerror}") from None
    try:
        status = child.wait()
    except KeyboardInterrupt:
        child.terminate()
        child.wait()
        raise
    if status:
        how = f"exited with status {status}" if status > 0 else f"was killed by signal {-status}"
        raise Failed(f"{command[0]} {how}")


def reboot(turn_since: str) -> None:
    """Reboot, and record that this is for the reboot phase that began at *turn_since*."""
    _runtime_path("rolling.reboot").write_text(turn_since)
    if (result := _systemctl("reboot")).returncode:
        raise Failed(f"systemctl reboot failed: {result.stderr.strip()}")


def awaits_reboot(turn_since: str) -> bool:
    """Return whether the reboot for the phase that began at *turn_since* is still pending."""
    path = _runtime_path("rolling.reboot")
    return path.exists() and path.read_text() == turn_since
