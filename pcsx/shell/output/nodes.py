"""Nodes as JSON, in the form that callers of pcs read, and as the commands that set attributes."""

import shlex
from collections.abc import Sequence

from pcsx.cib.objects.nodes import NodeDefinition
from pcsx.shell.output.pairs import pairs_of
from pcsx.shell.output.resources import block_object


def nodes_object(nodes: Sequence[NodeDefinition]) -> dict[str, object]:
    """Return *nodes* with their permanent attributes and their capacity."""
    return {
        "nodes": [
            {
                "id": node.id,
                "uname": node.uname,
                "description": node.description,
                "score": node.score,
                "type": node.type,
                "instance_attributes": [block_object(block) for block in node.attributes],
                "utilization": [block_object(block) for block in node.utilization],
            }
            for node in nodes
        ]
    }


def attribute_commands(nodes: Sequence[NodeDefinition], verb: str, name: str = "") -> list[str]:
    """Return the commands `node attribute` or `node utilization` for all values, or for *name*."""
    commands = []
    for node in nodes:
        blocks = node.attributes if verb == "attribute" else node.utilization
        pairs = [pair for block in blocks for pair in pairs_of(block)]
        words = [f"{key}={value}" for key, value in pairs if name in ("", key)]
        if words:
            commands.append(shlex.join(["pcs", "--", "node", verb, node.uname or "", *words]))
    return commands
