"""The actions of the agent `ocf:pcsx:backup`: those of a job whose command takes a backup."""

import os
import shlex
import sys
from pathlib import Path

from pcsx.client import socket_path
from pcsx.files.places import find_run_dir
from pcsx.services.backup.runner.workspace import abandon_workspace
from pcsx.services.job.runner import actions as job_actions
from pcsx.services.ocf.call import NOT_RUNNING, OK, get_parameter


def _build_command() -> str:
    variables = (f"PCSX_RUN_DIR={find_run_dir()}", f"PCSX_SOCKET={socket_path()}")
    program = (sys.executable, "-I", str(Path(__file__).with_name("__main__.py")))
    resource = os.environ.get("OCF_RESOURCE_INSTANCE", "")
    return shlex.join(("exec", "env", *variables, *program, "back-up", resource))


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    if action == "meta-data":
        print(Path(__file__).with_name("metadata.xml").read_text(), end="")
        return 0

    job = {"command": _build_command(), "drain_timeout": "0s", "stop_timeout": "2s"}
    os.environ.update({f"OCF_RESKEY_{name}": value for name, value in job.items()})
    status = job_actions.main(action)

    # The next run may be on another node, or there may be none.
    if (action, status) in (("stop", OK), ("monitor", NOT_RUNNING)):
        abandon_workspace(get_parameter("app"))
    return status
