"""Saves this node's transient attributes for a daemon that is too old to do that itself.

Otherwise an upgrade from release 0.3 or 0.4 would lose them. The private ones are not visible here;
the bundled agents send theirs again when they are probed.
"""

from __future__ import annotations

import os
import time
from collections.abc import Collection
from datetime import UTC, datetime
from pathlib import Path

from pcsx import __version__
from pcsx.cib.document import Cib
from pcsx.cib.saved_attributes import BY_SHELL, REFRESH_MS, SavedAttributes, carried
from pcsx.cib.status import SET
from pcsx.client import socket_path
from pcsx.protocol import GetStatus
from pcsx.shell.core.context import Source
from pcsx.shell.core.run import Run
from pcsx.system import handover_file


def prepare_for_restart(run: Run, nodes: Collection[str] | None = None) -> None:
    """Save the attributes as maintenance of *nodes* (None: all) begins; a restart may follow."""
    if not run.is_live or run.flag("dry-run"):
        return
    try:
        save_for_old_daemon(run.source, nodes)
    except OSError as error:
        run.warn(
            f"A restart of this node's daemon would lose its transient attributes "
            f"({error.strerror}). To restart it, run as root: pcsx install-unit --restart"
        )


def save_for_old_daemon(source: Source, nodes: Collection[str] | None = None) -> None:
    """Save the attributes if the daemon does not, and this node is among *nodes*. Raise OSError."""
    run_dir = os.path.dirname(socket_path())
    # Every daemon creates this directory. Without it, the socket is not in the run directory.
    if not (Path(socket_path()).is_socket() and Path(run_dir, "agents").is_dir()):
        return
    live = source.call(GetStatus())
    cluster, now_ms = live["cluster"], time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000
    if nodes is not None and cluster["me"] not in nodes:
        return
    # A remote node is told the version of the member that it is connected to, not its own.
    is_member = any(node["name"] == cluster["me"] for node in live["nodes"])
    if cluster["version"] == __version__ if is_member else _is_saved_by_daemon(run_dir, now_ms):
        return
    cib = Cib.from_bytes(live["cib"].encode())
    saved = SavedAttributes(
        cluster["uuid"], BY_SHELL, now_ms, carried(_stored_attributes(cib, cluster["me"])),
        is_drained=not _runs_services(cib, cluster["me"]),
    )  # fmt: skip
    handover_file.write(run_dir, saved.to_text())


def _is_saved_by_daemon(run_dir: str, now_ms: int) -> bool:
    saved = SavedAttributes.from_text(handover_file.read(run_dir))
    return saved is not None and saved.run != BY_SHELL and now_ms - saved.at_ms < 2 * REFRESH_MS


def _stored_attributes(cib: Cib, node: str) -> list[tuple[str, str]]:
    """Return the transient attributes of *node*, under the names that a daemon stores them by."""
    pairs = []
    for state in cib.tree.iterfind("status/node_state"):
        blocks = state.findall("transient_attributes/instance_attributes")
        for block in blocks if state.get("uname") == node else ():
            is_default = block.get("id") == f"status-{state.get('id')}"
            prefix = "" if is_default else f"{SET}{block.get('id')}:"
            pairs += [(prefix + pair.get("name", ""), pair.get("value", "")) for pair in block]
    return pairs


def _runs_services(cib: Cib, name: str) -> bool:
    from pcsx.pe.read.working_set import working_set

    node = working_set(cib, datetime.now(UTC)).node_of(name)
    return node is not None and any(not rsc.is_fence_device for rsc in node.running)
