"""Incremental updates of the CIB for the scheduler's worker process.

In the brain (the daemon's main process), `UpdateWriter` splits a `Situation` (the configuration and
the nodes' states) into small parts, and omits what has not changed since the last one. In the
worker, `CibMirror` applies these parts to a single CIB, which it modifies in place.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.state.status import (
    NodeStateRecord,
    ResourceHistory,
    Situation,
    history_element,
    node_element,
    removals_elements,
)
from pcsx.cib.state.tickets import Pairs, tickets_element
from pcsx.common.lean import dataclass

PIECE: Final = 100
"""Maximum number of operation histories in one part."""


@dataclass(frozen=True, slots=True)
class Configured:
    """The CIB without node states, as bytes."""

    text: bytes


@dataclass(frozen=True, slots=True)
class StateRoot:
    """Attributes of the root, the ids of the nodes with a state in order, tickets and removals."""

    attributes: tuple[tuple[str, str], ...]
    nodes: tuple[str, ...]
    tickets: tuple[tuple[str, Pairs], ...] = ()
    removals: str = ""


@dataclass(frozen=True, slots=True)
class NodeChanged:
    """A node's *state* without operation histories, and the changes to those.

    *updated* are the new or changed histories, and *deleted_ids* the ids of the deleted ones.
    """

    state: NodeStateRecord
    updated: tuple[ResourceHistory, ...] = ()
    deleted_ids: tuple[str, ...] = ()


type Part = Configured | StateRoot | NodeChanged


class UpdateWriter:
    """Creates updates in the brain."""

    def __init__(self) -> None:
        self._configuration: Cib | None = None
        self._root: StateRoot | None = None
        self._states: dict[str, NodeStateRecord] = {}

    def parts(self, new: Situation) -> Iterator[Part]:
        """Yield the parts that turn the previous situation into *new*; all of them must be sent."""
        if new.configuration is not self._configuration:
            self._configuration = new.configuration
            yield Configured(new.configuration.packed())
            self._root = None
        ids = tuple(state.id for state in new.states)
        root = StateRoot(new.attributes, ids, new.tickets, new.removals)
        if root != self._root:
            self._root = root
            yield root
        for state in new.states:
            yield from _node_parts(self._states.get(state.id), state)
        self._states = {state.id: state for state in new.states}


def _node_parts(old: NodeStateRecord | None, new: NodeStateRecord) -> Iterator[NodeChanged]:
    without_histories = replace(new, resources=())
    previous: dict[str, ResourceHistory] = {}
    is_same_state = False
    if old is not None:
        is_same_state = replace(old, resources=()) == without_histories
        if is_same_state and old.resources is new.resources:
            return
        previous = {history.id: history for history in old.resources}

    known = {history.id for history in new.resources}
    deleted = tuple(id for id in previous if id not in known)
    changed = [
        history
        for history in new.resources
        if (before := previous.get(history.id)) is not history and before != history
    ]

    if not is_same_state or deleted or changed:
        yield NodeChanged(without_histories, deleted_ids=deleted)
    for begin in range(0, len(changed), PIECE):
        yield NodeChanged(without_histories, tuple(changed[begin : begin + PIECE]))


class CibMirror:
    """The worker's copy of the CIB, to which it applies the updates."""

    def __init__(self) -> None:
        self._tree: etree._Element | None = None
        self._states: dict[str, etree._Element] = {}
        self._histories: dict[str, dict[str, etree._Element]] = {}
        self._changed: set[str] | None = None
        self._root_names: set[str] = set()
        """The attributes of the root that the last `StateRoot` has set."""

    def apply_update(self, part: Part) -> None:
        """Apply one part to the CIB."""
        match part:
            case Configured(text):
                self._tree = Cib.from_bytes(text).tree
                for old in self._tree.findall("status"):
                    self._tree.remove(old)
                etree.SubElement(self._tree, "status").extend(self._states.values())
                self._changed = None
            case StateRoot():
                self._set_root(part)
            case NodeChanged():
                self._update_node(part)

    def _set_root(self, root: StateRoot) -> None:
        assert self._tree is not None
        nodes = root.nodes

        attributes = {name.replace("_", "-"): value for name, value in root.attributes}
        for name in self._root_names - attributes.keys():
            self._tree.attrib.pop(name, "")
        self._tree.attrib.update(list(attributes.items()))
        self._root_names = set(attributes)

        for id in nodes:
            if id not in self._states:
                self._states[id] = etree.Element("node_state", id=id)
                self._histories[id] = {}
        for id in [id for id in self._states if id not in nodes]:
            del self._states[id], self._histories[id]
        self._states = {id: self._states[id] for id in nodes}
        self._histories = {id: self._histories[id] for id in nodes}

        status = self._tree.find("status")
        assert status is not None
        status[:] = [*self._states.values(), *removals_elements(root.removals)]
        if (tickets := tickets_element(root.tickets)) is not None:
            status.append(tickets)
        self._changed = None

    def _update_node(self, part: NodeChanged) -> None:
        """Change a node's state. Its element and its list of histories remain the same objects."""
        id = part.state.id
        state = self._states[id]
        histories = self._histories[id]
        entries = state.find("lrm/lrm_resources")

        fresh = node_element(part.state)
        for name, value in fresh.attrib.items():
            state.set(name, value)
        if entries is None:
            state[:] = list(fresh)
            entries = state.find("lrm/lrm_resources")
            assert entries is not None
        else:
            transient = fresh.find("transient_attributes")
            assert transient is not None
            state[0] = transient  # the transient attributes are the first child

        needs_sorting = False
        for deleted_id in part.deleted_ids:
            entries.remove(histories.pop(deleted_id))
        for history in part.updated:
            element = history_element(history)
            old = histories.get(history.id)
            if old is not None:
                entries.replace(old, element)
            needs_sorting |= old is None
            histories[history.id] = element

        if needs_sorting:
            histories = self._histories[id] = dict(sorted(histories.items()))
            entries[:] = list(histories.values())

        if self._changed is not None:
            self._changed.add(part.state.uname)

    def current_cib(self) -> tuple[Cib, frozenset[str] | None]:
        """Return the CIB, and the names of the nodes changed since the last call (None: any).

        If only nodes changed, the tree is the same object as last time, modified in place.
        """
        assert self._tree is not None
        changed = None if self._changed is None else frozenset(self._changed)
        self._changed = set()
        return Cib(self._tree), changed
