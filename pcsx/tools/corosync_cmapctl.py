"""`corosync-cmapctl`: the cluster's name, nodes and settings, presented as Corosync's cmap keys.

Scripts and agents such as `fence_scsi` read these keys. They cannot be set.
"""

from typing import Final

from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import ERROR
from pcsx.tools.port import ToolFacts, ToolResult, shown

_CLUSTER_NAME_KEY: Final = "totem.cluster_name"
_OWN_PREFIX: Final = "nodelist.pcsx."
"""Corosync has no such keys, so they are shown only on request. Every release answers a request for
keys below `nodelist` without an error, which an agent needs while its daemon is being upgraded.
"""


def corosync_cmapctl(call: ToolCall) -> ToolResult:
    """Print all keys, the keys with the given prefixes, or with -g exactly the given keys."""
    wanted = call.options.others or ("",)
    # The keys that `fence_scsi` asks for are answered by the daemon alone, which is faster. All
    # others need the caller's process.
    if call.options.get("map", "icmap") != "icmap":
        keys: dict[str, str] = {}
    elif all(
        key_name == _CLUSTER_NAME_KEY or key_name.startswith("nodelist") for key_name in wanted
    ):
        keys = _node_keys(call.facts)
        if any(key_name.startswith(_OWN_PREFIX) for key_name in wanted):
            keys[f"{_OWN_PREFIX}lineage (str)"] = f"{call.facts.lineage:016x}"
            keys[f"{_OWN_PREFIX}failure_timeout (u32)"] = str(call.facts.failure_timeout_ms)
    else:
        all_keys = call.host.corosync_keys().items()
        keys = {key: value for key, value in all_keys if not key.startswith("nodelist.")}
        keys |= _node_keys(call.view)
    prefixes = tuple(f"{key_name} (" for key_name in wanted) if "get" in call.options else wanted
    lines = [f"{key} = {value}" for key, value in sorted(keys.items()) if key.startswith(prefixes)]
    return shown(lines) if lines else ToolResult(ERROR, stderr="Can't get key\n")


def _node_keys(facts: ToolFacts) -> dict[str, str]:
    """Return the cluster name and node list keys, from which `fence_scsi` derives its SCSI keys.

    A node's index in the list is its id, which does not change when other nodes leave.
    """
    keys = {f"{_CLUSTER_NAME_KEY} (str)": cluster_options(facts.cib).cluster_name or "pcsx"}
    for node in facts.nodes:
        keys[f"nodelist.node.{node.id}.name (str)"] = node.name
        keys[f"nodelist.node.{node.id}.nodeid (u32)"] = str(node.id)
        for link, host in enumerate(node.hosts):
            keys[f"nodelist.node.{node.id}.ring{link}_addr (str)"] = host
        keys[f"runtime.members.{node.id}.status (str)"] = "joined" if node.online else "left"
    return keys


PROGRAM: Final = Program(
    corosync_cmapctl,
    "binary|b get|g map|m= quiet|q",
    {
        "s d D p= C=": "the keys are read-only; change the settings with pcsx quorum update",
        "t T": "to follow changes, use pcsx status --watch",
    },
)
