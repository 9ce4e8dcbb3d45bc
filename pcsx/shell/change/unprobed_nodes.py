"""Warn about nodes that cannot be probed when a change ends maintenance."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pcsx.cib.left_alone import left_alone, nodes_left_alone
from pcsx.errors import PcsxError
from pcsx.protocol import GetStatus

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.context import CommandContext


def warn_of_unprobed_nodes(run: CommandContext, base: Cib, new: Cib) -> None:
    """Warn about each offline node if the change from *base* to *new* manages resources again."""
    if not ends_maintenance(base, new):
        return
    try:
        live = run.source.call(GetStatus())
    except PcsxError:
        return  # the commit will report why the cluster is not responding
    recovery = live["cluster"].get("recovery", {})
    for name in (node["name"] for node in live["nodes"] if not node["online"]):
        running = ", ".join(recovery.get(name, {}).get("left_running", ()))
        consequence = (
            f"It left {running} running, and will be fenced when the cluster resumes managing "
            "those resources."
            if running
            else (
                "If you started a service there manually, stop it, or the cluster might start a "
                "second copy."
            )
        )
        run.warn(
            f"Node {name} is offline and cannot be probed. {consequence}",
            code="not-checked",
            subject=name,
            hint=f"To let the cluster probe it, run: pcsx cluster start {name}",
        )


def ends_maintenance(base: Cib, new: Cib) -> bool:
    """Return whether a node or resource leaves maintenance, or becomes managed, in *new*."""
    names = [node.get("uname") or "" for node in new.tree.iterfind("configuration/nodes/node")]
    if set(nodes_left_alone(base, names)) - set(nodes_left_alone(new, names)):
        return True
    managed_again = {id.removesuffix("/") for id in set(left_alone(base)) - set(left_alone(new))}
    return bool(managed_again) and any(
        element.get("id") in managed_again for element in new.tree.iter("primitive", "bundle")
    )
