"""Aligns the `nodes` section of a CIB with the membership layer's (the *ring's*) node list.

The ring's list is authoritative.
"""

from collections.abc import Collection

from pcsx.cib.document import Cib
from pcsx.cib.edit.nodes import with_core_node, with_node_id, with_node_renamed, without_core_node
from pcsx.cib.nodes.members import members_of


def with_ring_nodes(cib: Cib, ring: dict[str, str], former: Collection[str] = ()) -> Cib:
    """Return *cib* with the nodes of *ring* (ids by name). A renamed node keeps its settings.

    Nodes whose ids are in *former* have left the ring and are removed. Other nodes stay, because
    they may still join.
    """
    if members_of(cib) == sorted((id, name) for name, id in ring.items()):
        return cib
    names = {id: name for name, id in ring.items()}
    for id, name in members_of(cib):
        if name in ring:
            cib = with_node_id(cib, name, ring[name])
        elif id in names and names[id] not in dict(members_of(cib)).values():
            cib = with_node_renamed(cib, name, names[id])
        elif id in former or id in names:  # it has left, or the CIB also has it by its new name
            cib = without_core_node(cib, name)
    for name in sorted(ring.keys() - dict(members_of(cib)).values()):
        cib = with_core_node(cib, ring[name], name)
    return cib
