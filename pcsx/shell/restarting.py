"""Restart a node's daemon with a new version while its resources keep running.

The node is in maintenance during the restart, so the daemon leaves its resources running when it
stops, and no other node takes them over. The new daemon probes them. This does not work for a
remote node while a cluster node still runs release 0.2; its resources then move away.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from typing import Any, Final

from pcsx.errors import Failed

REJOIN_TIMEOUT_S: Final = 300
"""How long to wait for the node to be online again with the new daemon, in seconds."""
POLL_S: Final = 0.5

Status = dict[str, Any]
"""The `data` of `pcsx --json status`."""


def restart(
    status: Callable[[], Status | None],
    maintain: Callable[[str, bool], None],
    restart_daemon: Callable[[], None],
    *,
    holds_locks: bool = False,
    outdated: Callable[[], Collection[str]] = tuple,
    back_s: float = REJOIN_TIMEOUT_S,
) -> bool:
    """Restart the daemon, and return whether its resources kept running.

    Raises `Failed` if that would stop the resources of a cluster node, or the node stays offline.
    *status* returns None if this node is not in a cluster, and raises `Failed` if that is unknown.
    *maintain* turns maintenance of a node on or off. *holds_locks* means that the kernel's lock
    manager (DLM) is in use. *outdated* returns the nodes that still run an older release.
    """
    current = status()
    if current is None:
        restart_daemon()
        return True
    name = str(current["cluster"]["me"])
    # An older cluster node cannot keep a remote node's resources running, so they move.
    if _is_remote(_find_node(current, name)) and any(
        _find_node(current, other).get("online") and not _is_remote(_find_node(current, other))
        for other in outdated()
    ):
        if _find_node(current, name).get("maintenance"):
            raise Failed(
                "the daemon was not restarted and is still running the old version. Resources "
                f"must first move off {name}, which is in maintenance",
                f"pcsx node unmaintenance {name}; pcsx install-unit --restart",
            )
        restart_daemon()
        return False
    if holds_locks:
        raise Failed(
            f"the daemon was not restarted and is still running the old version, because {name} "
            "has a cluster file system mounted and would be fenced after a restart",
            f"Drain the node before the restart: pcsx node standby {name}; pcsx install-unit "
            f"--restart; pcsx node unstandby {name}",
        )
    if not current["cluster"]["quorate"]:
        raise Failed(
            "the daemon was not restarted and is still running the old version, because a restart "
            "without quorum would stop this node's resources",
            "Restart the daemon when the cluster has quorum: pcsx install-unit --restart",
        )
    needs_maintenance = not (
        current["cluster"]["maintenance"] or _find_node(current, name).get("maintenance")
    )
    if needs_maintenance:
        maintain(name, True)
    restart_daemon()
    deadline = time.monotonic() + back_s
    while not _is_online_again(status, name):
        if time.monotonic() > deadline:
            raise Failed(
                f"{name} is still not online {back_s:.0f} s after the restart; it remains in "
                "maintenance, and its resources are not being monitored",
                "Check journalctl -u pcsx. Once the node is online, run: pcsx node unmaintenance "
                f"{name}",
            )
        time.sleep(POLL_S)
    if needs_maintenance:
        maintain(name, False)
    return True


def _find_node(status: Status, name: str) -> dict[str, Any]:
    return next((node for node in status["nodes"] if node["name"] == name), {})


def _is_remote(node: dict[str, Any]) -> bool:
    return node.get("type") in ("remote", "guest")


def _is_online_again(status: Callable[[], Status | None], name: str) -> bool:
    try:
        current = status()
    except Failed:
        return False
    if current is None or not current["cluster"]["quorate"]:
        return False
    node = _find_node(current, name)
    return bool(node.get("online")) and not node.get("pending") and not node.get("left_running")
