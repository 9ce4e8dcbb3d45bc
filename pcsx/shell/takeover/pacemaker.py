"""Query and change the Pacemaker cluster on this machine, through its own tools."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from pcsx.cib.document import Cib
from pcsx.errors import Failed
from pcsx.protocol import SetupNode
from pcsx.shell.displacing import original
from pcsx.shell.foreign.corosync_nodes import nodes_of, read_corosync_conf
from pcsx.shell.takeover.compare import MAINTENANCE, check_pacemaker_ready

COROSYNC_CONF: Final = "/etc/corosync/corosync.conf"
_PATH: Final = "/usr/sbin:/usr/bin:/sbin:/bin"
"""The directories of Pacemaker's tools; pcsx's tools of the same names may be elsewhere."""
_CALL_TIMEOUT_S: Final = 60.0
_SYSTEMD_DIR: Final = "/run/systemd/system"


def configuration() -> Cib:
    """Return the CIB of the running Pacemaker, including the status section."""
    try:
        return Cib.from_bytes(_run("cibadmin", "--query").encode())
    except Failed as error:
        hint = (
            "Run this command on a machine where Pacemaker is running. To check, run: systemctl "
            "status pacemaker"
        )
        raise Failed(f"cannot read Pacemaker's configuration: {error}", hint) from error


def runs_sbd() -> bool:
    """Return whether sbd is running on this machine; raise `Failed` if systemd does not respond.

    A takeover that overlooked sbd would stop it, and leave the cluster without fencing.
    """
    if not Path(_SYSTEMD_DIR).is_dir():
        return False
    state = _run("systemctl", "show", "--property=ActiveState", "--value", "sbd.service")
    return state.strip() in ("active", "activating", "reloading")


def set_maintenance(value: str) -> None:
    """Set maintenance-mode in the running Pacemaker; an empty value removes it."""
    change = ["--update", value] if value else ["--delete"]
    _run("crm_attribute", "--type", "crm_config", "--name", MAINTENANCE, *change)


def wait_until_idle(limit_s: float) -> None:
    """Wait until no operation is in progress; retry, as a busy Pacemaker may drop a request."""
    deadline = time.monotonic() + limit_s
    while True:
        left_s = max(1, int(deadline - time.monotonic()))
        try:
            _run("crm_resource", "--wait", f"--timeout={left_s}", limit_s=left_s + 10)
            return
        except Failed:
            if time.monotonic() >= deadline:
                raise
            time.sleep(1)


def wait_until_ready(limit_s: float) -> None:
    """Wait until all nodes are online in Pacemaker again."""
    deadline, reason = time.monotonic() + limit_s, "it is not responding"
    while time.monotonic() < deadline:
        try:
            problems = [finding.text for finding in check_pacemaker_ready(configuration())]
        except Failed as error:
            problems = [str(error)]
        if not problems:
            return
        reason = "; ".join(problems)
        time.sleep(1)
    raise Failed(
        f"Pacemaker has not recovered after {limit_s:.0f} s: {reason}",
        "For details, run: crm_mon -1",
    )


def read_cluster_nodes(path: str, names: Mapping[str, str]) -> tuple[str, tuple[SetupNode, ...]]:
    """Return the name and the nodes of the cluster in the corosync.conf at *path*.

    *names* maps Pacemaker's node ids to node names.
    """
    root = read_corosync_conf(path)
    name = "cluster"
    for section in root.inside:
        if section.name == "totem":
            name = dict(section.keys).get("cluster_name") or name
    nodes = tuple(SetupNode(*node) for node in nodes_of(root, names))
    if not nodes:
        raise Failed(
            f"{path} does not list any nodes",
            "Create the cluster manually: pcsx cluster setup NAME NODE=ADDRESS...",
        )
    return name, nodes


def _run(program: str, *words: str, limit_s: float = _CALL_TIMEOUT_S) -> str:
    environment = {**os.environ, "PATH": _PATH, "LC_ALL": "C.UTF-8"}
    for name in ("CIB_file", "CIB_shadow"):
        environment.pop(name, None)
    path = shutil.which(program, path=_PATH)
    path = path and str(original(Path(path)))
    try:
        process = subprocess.run(
            [program, *words], executable=path, capture_output=True, text=True, timeout=limit_s,
            check=False, env=environment, stdin=subprocess.DEVNULL,
        )  # fmt: skip
    except FileNotFoundError as error:
        raise Failed(f"{program} is not installed on this node") from error
    except subprocess.TimeoutExpired as error:
        raise Failed(f"{program} did not respond within {limit_s:.0f} s") from error
    if process.returncode:
        raise Failed(
            f"{program}: {(process.stderr or process.stdout).strip() or process.returncode}"
        )
    return process.stdout
