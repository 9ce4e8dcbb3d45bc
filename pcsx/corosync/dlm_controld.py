"""The `dlm_controld` that agents call: it starts the bridge first, then runs the real program.

The daemon places it before the real program in the agents' PATH (`tools/local/directory.py`), so
that the bridge starts only where it is needed.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Final, NoReturn

from pcsx.corosync import state_file
from pcsx.errors import Failed, PcsxError

PROGRAM: Final = "dlm_controld"
WAIT_S: Final = 30.0
"""Longest time until the bridge accepts programs, in seconds."""
_UNIT: Final = "pcsx-corosync.service"
_UNITS: Final = ("/etc/systemd/system", "/lib/systemd/system", "/usr/lib/systemd/system")


def main(called: str, words: list[str]) -> NoReturn:
    """Start the bridge, then run the real program; *called* is the path of this one."""
    try:
        program = real_program(os.path.dirname(called))
        ensure_bridge()
    except PcsxError as error:
        # The agent ignores why its daemon did not start, but the cluster reads this line.
        reason = f"{error}. {error.hint}" if error.hint else str(error)
        sys.exit(f"ocf-exit-reason:{reason}")
    os.execv(program, [program, *words])


def real_program(own: str) -> str:
    """Return the path of Debian's `dlm_controld`, which is not in the directory *own*."""
    for place in (*os.environ.get("PATH", os.defpath).split(":"), "/usr/sbin", "/sbin"):
        found = shutil.which(PROGRAM, path=place)
        if found and not os.path.samefile(place, own):
            return found
    raise Failed("the lock manager is not installed", "Install it: apt install dlm-controld")


def ensure_bridge() -> None:
    """Return once a bridge accepts programs; start one if none is running."""
    if is_served():
        if state_file.read().pid:
            return
        raise Failed(
            "a separate Corosync is running on this machine",
            "Stop it: systemctl disable --now dlm corosync",
        )
    log = state_file.path().with_suffix(".log")
    child = _start(log)
    until = time.monotonic() + WAIT_S
    while not state_file.read().pid:
        if child is not None and child.poll() is not None:
            raise Failed(f"the bridge to Corosync's libraries did not start: {_last_line(log)}")
        if time.monotonic() > until:
            raise Failed(f"the bridge to Corosync's libraries was not ready after {WAIT_S:.0f} s")
        time.sleep(0.1)


def is_served() -> bool:
    """Return whether any program serves libcpg on this machine."""
    return "@cpg" in [line.rpartition(" ")[2].rstrip("@") for line in _sockets()]


def _sockets() -> list[str]:
    return Path("/proc/net/unix").read_text().splitlines()


def _start(log: Path) -> subprocess.Popen[bytes] | None:
    """Start the bridge: with systemd if its unit is installed, otherwise as a process."""
    has_unit = any(Path(place, _UNIT).exists() for place in _UNITS)
    if has_unit and Path("/run/systemd/system").is_dir():
        done = subprocess.run(["systemctl", "start", _UNIT], capture_output=True, check=False)
        if done.returncode:
            raise Failed(done.stderr.decode(errors="replace").strip())
        return None
    with log.open("wb") as output:
        return subprocess.Popen(
            [sys.executable, "-P", "-m", "pcsx", "corosync"], stdin=subprocess.DEVNULL,
            stdout=output, stderr=output, start_new_session=True, cwd="/",
        )  # fmt: skip


def _last_line(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines()
    return lines[-1] if lines else "it ended at once"


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
