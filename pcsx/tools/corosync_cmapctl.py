"""`corosync-cmapctl`: the cluster's name, nodes and settings as Corosync's keys."""

from __future__ import annotations

from typing import Final

from pcsx.cib.cluster_options import cluster_options
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import ERROR
from pcsx.tools.port import ToolFacts, ToolResult, shown

_NAME: Final = "totem.cluster_name"


def corosync_cmapctl(call: ToolCall) -> ToolResult:
    """Print all keys, those that begin with an argument, or with -g those that are named."""
    wanted = call.options.others or ("",)
    # Only the daemon answers `fence_scsi`, because that is quicker.
    if call.options.get("map", "icmap") != "icmap":
        known: dict[str, str] = {}
    elif all(each == _NAME or each.startswith("nodelist") for each in wanted):
        known = _of_nodes(call.facts)
    else:
        others = call.host.corosync_keys().items()
        known = {key: value for key, value in others if not key.startswith("nodelist.")}
        known |= _of_nodes(call.view)
    starts = tuple(f"{each} (" for each in wanted) if "get" in call.options else wanted
    lines = [f"{key} = {value}" for key, value in sorted(known.items()) if key.startswith(starts)]
    return shown(lines) if lines else ToolResult(ERROR, stderr="Can't get key\n")


def _of_nodes(facts: ToolFacts) -> dict[str, str]:
    """Return the keys from which `fence_scsi` makes its own.

    The number of a node is its id, which does not change when others leave.
    """
    known = {f"{_NAME} (str)": cluster_options(facts.cib).cluster_name or "pcsx"}
    for node in facts.nodes:
        known[f"nodelist.node.{node.id}.name (str)"] = node.name
        known[f"nodelist.node.{node.id}.nodeid (u32)"] = str(node.id)
        for link, host in enumerate(node.hosts):
            known[f"nodelist.node.{node.id}.ring{link}_addr (str)"] = host
        known[f"runtime.members.{node.id}.status (str)"] = "joined" if node.online else "left"
    return known


PROGRAM: Final = Program(
    corosync_cmapctl,
    "binary|b get|g map|m= quiet|q",
    {
        "s d D p= C=": "the keys can only be read; to change the settings: pcsx quorum update",
        "t T": "pcsx status --watch shows changes",
    },
)
