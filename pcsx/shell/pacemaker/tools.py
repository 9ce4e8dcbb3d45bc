"""Run the tools of the Pacemaker that is installed on this machine."""

import os
import shutil
from pathlib import Path
from typing import Final

from pcsx.errors import Failed
from pcsx.shell.install.displacing import original
from pcsx.system.programs import run_program

COROSYNC_CONF: Final = "/etc/corosync/corosync.conf"
_PATH: Final = "/usr/sbin:/usr/bin:/sbin:/bin"
"""The directories of Pacemaker's tools; pcsx's tools of the same names may be elsewhere."""
_CALL_TIMEOUT_S: Final = 60.0


def call(program: str, *words: str, limit_s: float = _CALL_TIMEOUT_S) -> str:
    """Return the output of *program*, even if pcsx has replaced it; raise `Failed`."""
    environment = {**os.environ, "PATH": _PATH, "LC_ALL": "C"}
    for name in ("CIB_file", "CIB_shadow"):
        environment.pop(name, None)
    path = shutil.which(program, path=_PATH)
    path = path and str(original(Path(path)))
    try:
        process = run_program(
            [program, *words], executable=path, timeout_s=limit_s, env=environment
        )
    except FileNotFoundError as error:
        raise Failed(f"{program} is not installed on this node") from error
    except TimeoutError as error:
        raise Failed(f"{program} did not respond within {limit_s:.0f} s") from error
    if process.returncode:
        raise Failed(
            f"{program}: {(process.stderr or process.stdout).strip() or process.returncode}"
        )
    return process.stdout
