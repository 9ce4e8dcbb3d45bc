"""The node attributes that connectivity agents maintain, as a simulated transition changes them.

Location rules keep services on nodes that have such an attribute. The agent removes it when it
stops, so disabling a `ping` clone stops those services too, although no constraint names it.
"""

from collections.abc import Sequence

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.read.parameters import params_of
from pcsx.pe.transition import GraphAction


def _attribute_of(work: WorkingSet, action: GraphAction) -> str:
    """Return the attribute that the resource of *action* maintains; empty if there is none."""
    rsc = work.by_id.get(action.resource or "") or work.by_id.get(f"{action.resource}:0")
    if not isinstance(rsc, Primitive) or rsc.agent[2] not in ("ping", "pingd", "ethmonitor"):
        return ""
    params = params_of(work, rsc, work.node_of(action.node or ""))
    is_link = rsc.agent[2] == "ethmonitor"
    return params.get("name") or (f"ethmonitor-{params.get('interface')}" if is_link else "pingd")


def with_connectivity(cib: Cib, work: WorkingSet, actions: Sequence[GraphAction]) -> Cib:
    """Return *cib* with the attributes as they are after *actions*, which were planned in *work*.

    A stop hides the attribute under another name, so that a later start restores its value.
    """
    # Stops come first, so that the start has the last word in a restart.
    has_attribute = {
        (name, action.node or ""): task == "start"
        for task in ("stop", "start")
        for action in actions
        if action.task == task and (name := _attribute_of(work, action))
    }

    def rename(tree: etree._Element) -> None:
        for state in tree.iterfind("status/node_state"):
            for pair in state.iterfind("transient_attributes/*/nvpair"):
                name = pair.get("name", "").removeprefix("stopped#")
                if (is_set := has_attribute.get((name, state.get("uname", "")))) is not None:
                    pair.set("name", name if is_set else f"stopped#{name}")

    return cib.edited(rename) if has_attribute else cib
