"""Control a demo cluster that was left running with `--keep`: kill and start nodes, or stop it."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from pcsx.client import Client
from pcsx.errors import Failed, PcsxError, unknown
from pcsx.protocol import GetStatus
from pcsx.shell.base import user_dirs
from pcsx.shell.demo.nodes import DemoNode, Nodes
from pcsx.system.interpreter import python_command
from pcsx.system.polling import poll

LIMIT_S: Final = 60.0


def program_name() -> str:
    """Return the name by which this program was called, for use in suggested commands."""
    called = sys.argv[0]
    in_path = called == shutil.which("pcsx")
    return called if "/" in called and os.access(called, os.X_OK) and not in_path else "pcsx"


def _record_path() -> Path:
    return user_dirs.directory("demo.json")


def save_nodes(nodes: Nodes) -> None:
    """Record the directory and the addresses of *nodes*, for later commands."""
    addresses = {node.name: node.address for node in nodes.nodes}
    _record_path().parent.mkdir(parents=True, exist_ok=True)
    _record_path().write_text(json.dumps({"place": str(nodes.place), "addresses": addresses}))


def load_nodes() -> Nodes:
    """Return the nodes of the running demo; raise `Failed` if there is none."""
    try:
        record = json.loads(_record_path().read_text())
        return Nodes(Path(record["place"]), record["addresses"])
    except OSError, ValueError, KeyError:
        hint = f"To start one, run: {program_name()} demo --keep"
        raise Failed("no demo is running", hint) from None


def kill(nodes: Nodes, name: str) -> None:
    """Kill all processes of the node *name*, and wait until the others have taken over."""
    node = _find_node(nodes, name)
    others = [other for other in nodes.nodes if other is not node and other.is_running]
    if not node.is_running:
        raise Failed(f"{name} is not running", f"{program_name()} demo start {name}")
    node.kill()
    print(f"Killed all processes on {name} to simulate a power failure.", flush=True)
    if others:
        _wait_for_node(others[0], name, online=False)
        _run_pcsx(others[0], "status", "wait", "30", quiet=True)
    show(nodes)


def start(nodes: Nodes, name: str) -> None:
    """Start the daemon of *name* and wait until the others see it online.

    A pending fencing action may still power it off, and after repeated failures the others delay
    its rejoining for a few seconds.
    """
    node = _find_node(nodes, name)
    others = [other for other in nodes.nodes if other is not node and other.is_running]
    if node.is_running:
        raise Failed(f"{name} is already running")
    nodes.start(node)
    print(f"Starting the daemon on {name}.", flush=True)
    _wait_for_node(
        (others or [node])[0], name, online=True, restart=partial(_restart_if_fenced, nodes, node)
    )
    _run_pcsx(node, "status", "wait", "30", quiet=True)
    show(nodes)


def stop(nodes: Nodes) -> None:
    """Kill all processes of the demo and remove its files."""
    nodes.clear()
    _record_path().unlink(missing_ok=True)
    print("Stopped the demo and deleted its files.")


def show(nodes: Nodes) -> None:
    """Print the status as one of the running nodes sees it."""
    running = [node for node in nodes.nodes if node.is_running]
    if not running:
        raise Failed("none of the demo's nodes are running", f"{program_name()} demo start n1")
    print(flush=True)
    _run_pcsx(running[0], "status")


def _find_node(nodes: Nodes, name: str) -> DemoNode:
    for node in nodes.nodes:
        if node.name == name:
            return node
    known = [node.name for node in nodes.nodes]
    raise Failed(*unknown("node", name, known, f"Nodes: {', '.join(known)}."))


def _run_pcsx(node: DemoNode, *words: str, quiet: bool = False) -> None:
    sink = subprocess.DEVNULL if quiet else None
    environment = {**os.environ, "PCSX_SOCKET": node.socket}
    command = [*python_command(), "-m", "pcsx", *words]
    subprocess.run(command, env=environment, stdout=sink, stderr=sink, check=False)


def _restart_if_fenced(nodes: Nodes, node: DemoNode) -> None:
    """Start *node* again if it was fenced."""
    if node.is_on and not node.is_running:
        nodes.start(node)


def _wait_for_node(
    observer: DemoNode, name: str, *, online: bool, restart: Callable[[], None] = lambda: None
) -> None:
    """Wait until *observer* reports *name* as online or offline; call *restart* meanwhile."""
    for _ in poll(LIMIT_S, 0.2):
        restart()
        with suppress(PcsxError):
            with Client(observer.socket, timeout_s=5) as client:
                nodes = client.call(GetStatus())["nodes"]
            if any(node["name"] == name and bool(node["online"]) is online for node in nodes):
                return
