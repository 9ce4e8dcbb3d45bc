"""Access control for the Pacemaker-compatible tools, such as `crm_attribute`, run in the daemon.

It filters the cluster state (`ToolFacts`) that a call may see, and checks the attributes that it
may set. The *subject* is the calling user. Its rights come from its ACL roles, or, for the agents
on a remote node or in a container, from the resources that run there.

In `ToolFacts`, `cib` is the configuration alone, and `document` includes the status. Changes to the
configuration are not checked here: `tools.py` commits them like those of any client.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import (
    primitives,
    transient_attributes,
    with_transient_attribute,
)
from pcsx.cib.security.access import Mode, Rights, can, has_roles, is_limited, readable
from pcsx.cib.security.agent_rights import AgentRights
from pcsx.cib.security.subject import AskingNode, Subject
from pcsx.cib.state.status import placed
from pcsx.cib.state.transient import PRIVATE, Delay, Update
from pcsx.common.lean import dataclass
from pcsx.daemon.executor.attributes import AttributeEvent
from pcsx.errors import NotAuthorised
from pcsx.tools.port import NodeFacts, ToolFacts

_RING_TOOLS: Final = ("crm_node", "pacemakerd")
"""Tools that print nothing of the CIB, so that they need no role."""
_PARTS_MAX: Final = 64


class ReadableParts:
    """Caches the part of the configuration that each subject may read, until the next change.

    Agents in containers call tools at every monitor, and filtering visits the whole configuration.
    """

    def __init__(self) -> None:
        self._unfiltered: Cib | None = None
        self._parts: dict[tuple[AskingNode, frozenset[str]], Cib] = {}

    def of(self, cib: Cib, subject: Subject, private: frozenset[str]) -> Cib:
        """Return the part of *cib* that *subject* may read, given that it has only agent rights."""
        assert subject.node is not None
        # Without roles, all replicas of a bundle see the same part.
        node = replace(subject.node, name="") if subject.is_container else subject.node
        key = (node, private)
        if cib is not self._unfiltered or len(self._parts) >= _PARTS_MAX:
            self._unfiltered = cib
            self._parts = {}
        if key not in self._parts:
            self._parts[key] = readable(cib, subject, private)
        return self._parts[key]


@dataclass(frozen=True, slots=True)
class RoleView:
    """The configuration and the full CIB, filtered by the ACL roles of a subject."""

    cib: Cib
    document: Cib
    has_whole_status: bool


def role_view(
    facts: ToolFacts, tool: str, subject: Subject, private: frozenset[str]
) -> RoleView | None:
    """Return the view of *subject*; None if no role applies. Raise `NotAuthorised` if empty."""
    if not _is_filtered(facts, tool, subject) or _is_only_agent(facts.cib, subject):
        return None
    unfiltered = facts.document()
    document = readable(unfiltered, subject, private)
    try:
        cib = readable(facts.cib, subject, private)
    except NotAuthorised:  # a role may show only the status section
        cib = document
    return RoleView(
        cib, document, can(unfiltered, subject, "/cib/status | /cib/status//*", Mode.READ)
    )


def _is_filtered(facts: ToolFacts, tool: str, subject: Subject) -> bool:
    return is_limited(facts.cib, subject) and tool not in _RING_TOOLS


def visible(
    facts: ToolFacts,
    tool: str,
    subject: Subject,
    private: frozenset[str],
    *,
    parts: ReadableParts,
    view: RoleView | None,
) -> ToolFacts:
    """Return the *facts* that *subject* may read with *tool*. *view* is from `role_view`."""
    if not _is_filtered(facts, tool, subject):
        return facts
    if view is None:  # the subject has no role, only the rights of a node's agents
        assert subject.node is not None
        return replace(
            facts,
            cib=parts.of(facts.cib, subject, private),
            document=cache(lambda: readable(facts.document(), subject, private)),
            # A container sees no fencings: `tuple` is a function that returns none.
            fencings=tuple if subject.node.is_container else facts.fencings,
        )
    cib = view.cib
    document = view.document
    shown = set(primitives(cib))
    # The (node, resource) pairs whose history is readable. A clone instance `id:N` counts as `id`.
    histories = {
        (state.get("uname"), resource_element.get("id", "").partition(":")[0])
        for state in document.tree.iterfind("status/node_state")
        for resource_element in state.iterfind("lrm/lrm_resources/lrm_resource")
    }

    def is_shown(node: str, resource: str) -> bool:
        id = resource.partition(":")[0]
        return id in shown and (node, id) in histories

    def filter_node(node: NodeFacts) -> NodeFacts:
        if view.has_whole_status:
            return node
        names = transient_attributes(document, node.name)
        return replace(node, attributes={n: v for n, v in node.attributes.items() if n in names})

    return replace(
        facts,
        cib=cib,
        document=lambda: document,
        nodes=tuple(map(filter_node, facts.nodes)),
        remotes=tuple(map(filter_node, facts.remotes)),
        running=lambda: tuple(
            entry for entry in facts.running() if is_shown(entry.node, entry.resource)
        ),
        devices=lambda target: tuple(id for id in facts.devices(target) if id in shown),
    )


def require_attributes(
    facts: ToolFacts, events: Sequence[AttributeEvent], subject: Subject
) -> None:
    """Raise `NotAuthorised` unless *subject* may make all transient attribute changes in *events*.

    *facts* are the unfiltered ones.
    """
    if not events or not is_limited(facts.cib, subject):
        return
    names = {node.id: node.name for node in (*facts.nodes, *facts.remotes)}
    for event in events:
        # A delay concerns the attribute on all nodes, and a flush all attributes.
        node = names[event.node] if isinstance(event, Update) else ""
        stored_name = event.name if isinstance(event, Update | Delay) else ""
        _, name = placed(stored_name.removeprefix(PRIVATE))
        if not _may_set(facts, node, name, subject):
            description = f"the attribute {name} of {node}" if node else "the status section"
            raise NotAuthorised(subject.name, f"change {description}")


def _may_set(facts: ToolFacts, node: str, name: str, subject: Subject) -> bool:
    """Return whether *subject* may set the attribute *name* of *node*; "" stands for all.

    ACLs select XML elements, so a new attribute is first added to a copy with a dummy value. A
    change for all nodes needs the right to write the status section.
    """
    if _is_only_agent(facts.cib, subject):
        assert subject.node is not None
        return AgentRights(facts.cib, subject.node).may_set(node, name)
    document = facts.document()
    if node and name not in transient_attributes(document, node):
        document = with_transient_attribute(document, node, name, "0")
    pairs = [
        pair
        for state in document.tree.iterfind("status/node_state")
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair")
        if state.get("uname") == node and pair.get("name") == name
    ]
    rights = Rights(document, subject)
    return all(
        rights.may_set(element, node, name) for element in pairs or document.tree.findall("status")
    )


def _is_only_agent(cib: Cib, subject: Subject) -> bool:
    """Return whether *subject* has only the rights of a node's agents, and no ACL role."""
    if subject.node is None or not subject.is_privileged:
        return False
    return not has_roles(cib, subject.node.name)
