"""Keep the CIB's list of nodes in step with the cluster's membership (the ring).

A `<node>` element holds the attributes of a member. Its id and name change only when nodes join or
leave the cluster, never through an ordinary edit.
"""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.validation.touched import ChangedElement
from pcsx.common.lean import dataclass
from pcsx.errors import Finding
lazy from pcsx.cib.changes.replica import Proposal

CHANGED: Final = "members-changed"
"""The code of the error. Forcing this code allows such a change."""

_NODES: Final = "configuration/nodes/node"


@dataclass(frozen=True, slots=True)
class Restored:
    """The CIB with the ring's members, and the names of members that an edit had changed."""

    cib: Cib
    kept: tuple[str, ...] = ()
    """Members that the edit had deleted, renamed, or given another id."""
    left_out: tuple[str, ...] = ()
    """Nodes in the edit that are not members."""


def members_of(cib: Cib) -> list[tuple[str, str]]:
    """Return id and name of each node that is not a remote node, sorted."""
    return sorted(_key(node) for node in cib.tree.iterfind(_NODES) if _is_member(node))


def same_members(old: Cib, new: Cib) -> bool:
    """Return whether both CIBs have the same members. This is fast if the section is unchanged."""
    before = old.sections.get("nodes")
    after = new.sections.get("nodes")
    return (before is not None and before == after) or members_of(old) == members_of(new)


def check_members(
    old: Cib, new: Cib, proposal: Proposal, touched: Sequence[ChangedElement] | None = None
) -> list[Finding]:
    """Return an error if a change deletes, adds or renames members. The leader runs this check.

    A caller that knows the ring's members can force it, to repair a CIB that has lost them.
    """
    if touched is not None and all(child.section != "nodes" for child in touched):
        return []
    if same_members(old, new):
        return []
    names = sorted({name for _, name in {*members_of(old)} ^ {*members_of(new)}})
    return [
        Finding.error(
            CHANGED,
            ", ".join(names),
            "Cluster nodes cannot be added, removed or renamed by editing the configuration "
            f"(affected nodes: {', '.join(names)})",
            hint=(
                "To add a node, use pcsx cluster join. To remove one, use pcsx cluster node remove."
            ),
            force=CHANGED,
        )
    ]


def with_ring(new: Cib, base: Cib, ring: Mapping[str, str]) -> Restored:
    """Return *new*, an edit of *base*, with the members of *ring* (name to id).

    Members keep their settings from *new*. Members that are missing there are taken from *base*.
    """
    kept: list[str] = []
    left_out: list[str] = []
    before = {str(node.get("uname")): node for node in base.tree.iterfind(_NODES)}

    def change(tree: etree._Element) -> None:
        configuration = tree.find("configuration")
        assert configuration is not None, "a CIB without a configuration"
        section = configuration.find("nodes")
        if section is None:
            section = etree.Element("nodes")
            previous_section = configuration.find("crm_config")
            configuration.insert(
                0 if previous_section is None else configuration.index(previous_section) + 1,
                section,
            )

        seen: set[str] = set()
        for node in list(section.iterfind("node")):
            name = str(node.get("uname"))
            if not _is_member(node) and name not in ring:
                continue
            if name not in ring or name in seen:
                section.remove(node)
                left_out.append(name)
                continue
            seen.add(name)
            if node.get("id") != ring[name] or not _is_member(node):
                node.set("id", ring[name])
                node.attrib.pop("type", "")
                kept.append(name)

        for name, id in ring.items():
            if name not in seen:
                node = deepcopy(before[name]) if name in before else etree.Element("node")
                node.set("id", id)
                node.set("uname", name)
                section.append(node)
                kept.append(name)

        # Restore the previous order, so that the correction is no larger than it has to be.
        if kept or left_out:
            order = {name: index for index, name in enumerate(before)}
            section[:] = sorted(
                section, key=lambda node: order.get(str(node.get("uname")), len(order))
            )

    restored = new.edited(change)
    if not (kept or left_out):
        return Restored(new)
    return Restored(restored, tuple(kept), tuple(left_out))


def _is_member(node: etree._Element) -> bool:
    return node.get("type") in (None, "member", "normal")


def _key(node: etree._Element) -> tuple[str, str]:
    return str(node.get("id")), str(node.get("uname"))
