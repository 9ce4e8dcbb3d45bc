"""An agent's word to this node's health checks that a port is open, but its server does not work.

A container engine accepts connections whatever state the container is in, so a TCP check alone
would never fail.
"""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from pcsx.system.files import write_atomically
from pcsx.text.typed_json import decode


class UnhealthyPorts(NamedTuple):
    """The ports from *first* to *last*, and why they do not work."""

    first: int
    last: int
    reason: str


def publish_unhealthy_ports(run_dir: Path, resource: str, ports: Sequence[UnhealthyPorts]) -> None:
    """Replace what is known about the ports of *resource*."""
    path = _locate(run_dir, resource)
    if not ports:
        path.unlink(missing_ok=True)
        return

    path.parent.mkdir(mode=0o700, exist_ok=True)
    write_atomically(path, json.dumps(ports), is_durable=False)


def explain_unhealthy_port(run_dir: Path, resource: str, port: int) -> str:
    """Return why the agent of *resource* regards *port* as unhealthy; empty if it does not."""
    try:
        ports = decode(list[UnhealthyPorts], json.loads(_locate(run_dir, resource).read_bytes()))
    except OSError, ValueError:
        return ""
    return next((entry.reason for entry in ports if entry.first <= port <= entry.last), "")


def _locate(run_dir: Path, resource: str) -> Path:
    return run_dir / "unhealthy-ports" / f"{resource}.json"
