"""The mark of a node whose daemon is being restarted for an upgrade.

It is a permanent node attribute with a deadline, so that nodes of all releases can store it. Until
the deadline, other nodes wait with their own restarts. The maintenance that protects the node's
resources is recognized by its id, so that an administrator's maintenance is never ended.
"""

from typing import Final

from pcsx.cib.document import Cib, by_sections
from pcsx.cib.edit import nodes
from pcsx.cib.edit.nodes import RESTART_MAINTENANCE_ID
from pcsx.cib.edit.tree import Element, edited, free_id, remove
from pcsx.values import parse_bool, parse_count

MARK: Final = "pcsx-restart-until"


@by_sections("nodes")
def deadlines(cib: Cib) -> dict[str, int]:
    """Return the deadline of each restart in seconds since the epoch, by node name."""
    # The end of a timed maintenance can bring back that of a restart that is long over. Only a
    # remote node restarts without a mark.
    overdue = {
        node.get("uname", ""): 0
        for node in cib.tree.iterfind("configuration/nodes/node")
        for pair in node.iterfind("instance_attributes/nvpair[@name='maintenance']")
        if node.get("type") != "remote" and pair.get("id", "").startswith(RESTART_MAINTENANCE_ID)
    }
    return overdue | {
        node.get("uname", ""): parse_count(pair.get("value", "")) or 0
        for node in cib.tree.iterfind("configuration/nodes/node")
        for pair in node.iterfind(f"instance_attributes/nvpair[@name='{MARK}']")
    }


def has_maintenance(cib: Cib, node: str) -> bool:
    """Return whether *node* is in the maintenance of a restart, and not of an administrator."""
    pairs = (pair for conf in cib.tree.iterfind("configuration") for pair in _pairs(conf, node))
    return any(pair.get("id", "").startswith(RESTART_MAINTENANCE_ID) for pair in pairs)


def with_restart(cib: Cib, node: str, until_s: int) -> Cib:
    """Return *cib* with *node* marked as restarting, and in maintenance."""
    return _with_maintenance(nodes.set_attributes(cib, node, {MARK: str(until_s)}), node)


def _with_maintenance(cib: Cib, node: str) -> Cib:
    """Return *cib* with *node* in maintenance, which `without_restart` ends if it is new."""
    if parse_bool(nodes.attributes(cib).get(node, {}).get("maintenance", "")):
        return cib

    def claim_maintenance(conf: Element) -> None:
        pair = next(pair for pair in _pairs(conf, node) if pair.get("name") == "maintenance")
        pair.set("id", free_id(conf, RESTART_MAINTENANCE_ID))

    return edited(nodes.set_attributes(cib, node, {"maintenance": "on"}), claim_maintenance)


def without_restart(cib: Cib, node: str) -> Cib:
    """Return *cib* without the mark of *node*, and without the maintenance that came with it."""

    def change(conf: Element) -> None:
        for pair in _pairs(conf, node):
            if pair.get("name") == MARK or pair.get("id", "").startswith(RESTART_MAINTENANCE_ID):
                remove(pair)

    return edited(cib, change)


def _pairs(conf: Element, name: str) -> list[Element]:
    named = (node for node in conf.iterfind("nodes/node") if node.get("uname") == name)
    return [pair for node in named for pair in node.iterfind("instance_attributes/nvpair")]
