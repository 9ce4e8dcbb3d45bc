"""Let the surviving node of a two-node cluster continue, once its partner is confirmed as off.

A node that started without its partner cannot know what the partner has committed since. So on such
a node the confirmation forces a new cluster, which the partner must then rejoin.

*solo* is the part of the daemon's status that describes a node running without its partner.
"""

from pcsx.shell.core.run import Run
lazy from pcsx.common.status_model import SoloNode
lazy from pcsx.protocol import ClusterForceNew, ConfirmFence, GetStatus


def solo_status(run: Run) -> SoloNode | None:
    """Return the `solo` status, which is None unless this node has lost its partner."""
    return run.source.call(GetStatus())["cluster"]["fencing"].get("solo")


def has_started_without(solo: SoloNode | None, node: str) -> bool:
    """Return whether this node started alone, and *node* is its partner."""
    return solo is not None and (solo["state"], solo["partner"]) == ("started-alone", node)


def warn_of_new_cluster(run: Run, solo: SoloNode) -> None:
    """Print the risks of continuing on a node that started alone."""
    run.note(
        f"This node started without {solo['partner']}, so continuing will force a new cluster "
        f"(force-new). Configuration changes that exist only on {solo['partner']} will be lost. "
        f"{solo['warning']}."
    )


def confirm_off(run: Run, node: str, solo: SoloNode | None) -> dict[str, object]:
    """Record that *node* is powered off, print the result, and return the daemon's response."""
    is_forced = has_started_without(solo, node)
    response = run.source.call(ClusterForceNew((node,)) if is_forced else ConfirmFence(node))
    run.mark_changed()
    run.print(f"Node: {node} confirmed fenced")
    if is_forced:
        run.print(f"When {node} is back up, run this on that node: pcsx cluster rejoin")
    return {"confirmed": node, **response}
