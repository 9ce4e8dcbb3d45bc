"""A wrapper for `dlm_controld` that starts the bridge, and then runs the real program.

The bridge is the pcsx process that stands in for Corosync. The daemon puts this wrapper first in
the agents' PATH (`tools/local/directory.py`), so the bridge starts only where it is needed.
"""

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Final, NoReturn

from pcsx.corosync import state_file
from pcsx.errors import Failed, PcsxError
from pcsx.system.interpreter import python_command
from pcsx.system.programs import run_program

PROGRAM: Final = "dlm_controld"
WAIT_S: Final = 30.0
"""How long to wait for the bridge to accept connections, in seconds."""
_UNIT: Final = "pcsx-corosync.service"
_UNIT_DIRS: Final = ("/etc/systemd/system", "/lib/systemd/system", "/usr/lib/systemd/system")


def main(wrapper: str, arguments: list[str]) -> NoReturn:
    """Start the bridge, then run the real program; *wrapper* is the path of this script."""
    try:
        program = find_real_program(os.path.dirname(wrapper))
        ensure_bridge()
    except PcsxError as error:
        # The agent does not report why its daemon failed to start, but the cluster reads this line.
        reason = f"{error}. {error.hint}" if error.hint else str(error)
        sys.exit(f"ocf-exit-reason:{reason}")
    os.execv(program, [program, *arguments])


def find_real_program(wrapper_dir: str) -> str:
    """Return the path of the distribution's `dlm_controld`, skipping *wrapper_dir*."""
    for directory in (*os.environ.get("PATH", os.defpath).split(":"), "/usr/sbin", "/sbin"):
        program = shutil.which(PROGRAM, path=directory)
        if program and not os.path.samefile(directory, wrapper_dir):
            return program
    raise Failed("the lock manager (DLM) is not installed", "Install it: apt install dlm-controld")


def ensure_bridge() -> None:
    """Return once a bridge accepts connections; start one if none is running."""
    if is_cpg_served():
        if state_file.read().pid:
            return
        raise Failed(
            "a separate Corosync is running on this machine",
            "Stop it: systemctl disable --now dlm corosync",
        )
    log = state_file.path().with_suffix(".log")
    child = _start_bridge(log)
    deadline = time.monotonic() + WAIT_S
    while not state_file.read().pid:
        if child is not None and child.poll() is not None:
            raise Failed(f"the Corosync compatibility bridge did not start: {_last_line(log)}")
        if time.monotonic() > deadline:
            raise Failed(f"the Corosync compatibility bridge was not ready after {WAIT_S:.0f} s")
        time.sleep(0.1)


def is_cpg_served() -> bool:
    """Return whether any program serves libcpg on this machine."""
    return "@cpg" in [line.rpartition(" ")[2].rstrip("@") for line in _list_unix_sockets()]


def _list_unix_sockets() -> list[str]:
    return Path("/proc/net/unix").read_text().splitlines()


def _start_bridge(log: Path) -> subprocess.Popen[bytes] | None:
    """Start the bridge: with systemd if its unit is installed, otherwise as a process."""
    has_unit = any(Path(directory, _UNIT).exists() for directory in _UNIT_DIRS)
    if has_unit and Path("/run/systemd/system").is_dir():
        result = run_program(["systemctl", "start", _UNIT])
        if result.returncode:
            raise Failed(result.stderr.strip())
        return None
    with log.open("wb") as output:
        return subprocess.Popen(
            [*python_command(), "-m", "pcsx", "corosync"],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            cwd="/",
        )


def _last_line(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines()
    return lines[-1] if lines else "it exited immediately"


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
