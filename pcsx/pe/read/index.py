"""An index of operation histories by node and resource, and the order of their entries.

Entries are compared as in Pacemaker: on one node by call id, and between nodes by timestamp. A
pending entry has no call id yet (`PENDING`), so it is compared by its transition number.
"""

from pcsx.cib.evaluate import truth_of
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.status import HistoryOperation, ResourceOperations, transition_of
from pcsx.pe.model import Node, Resource
from pcsx.pe.sorting import merge_sorted

PENDING = -1
_UNKNOWN_RESULT = 193
_DONE = 0
_NOT_RUNNING = 7
_RUNNING_OR_PROMOTED = (0, 8)
_LOCATION_CHANGES = frozenset(("start", "stop", "migrate_to", "migrate_from"))


class HistoryIndex:
    """Finds histories by node and resource. A node is indexed when it is first needed."""

    def __init__(self, document: Document) -> None:
        self._states = {state.uname.lower(): state for state in document.states if state.uname}
        self._by_node: dict[str, dict[str, ResourceOperations]] = {}

    def is_in_cluster(self, node: str) -> bool:
        """Return whether the status section shows *node* as a member, or as connected."""
        state = self._states.get(node.lower())
        return state is not None and bool(truth_of(state.in_ccm))

    def of(self, node: str, rsc_id: str) -> ResourceOperations | None:
        """Return the history of the resource *rsc_id* on *node*."""
        name = node.lower()
        histories = self._by_node.get(name)
        if histories is None:
            state = self._states.get(name)
            histories = {history.id: history for history in state.histories} if state else {}
            self._by_node[name] = histories
        return histories.get(rsc_id)

    def operations(self, node: Node, rsc: Resource) -> tuple[HistoryOperation, ...]:
        """Return all entries of *rsc* on *node*, under any of its names."""
        entries: tuple[HistoryOperation, ...] = ()
        for name in dict.fromkeys((rsc.history_name or rsc.id, rsc.id, rsc.base_id)):
            history = self.of(node.name, name)
            if history is not None:
                entries += history.operations
        return entries

    def find(
        self, node: str, rsc_id: str, task: str, *, peer: tuple[str, str] | None = None
    ) -> HistoryOperation | None:
        """Return the entry for *task*; with *peer* (attribute, node), only one with this value."""
        history = self.of(node, rsc_id)
        if history:
            for entry in history.operations:
                if entry.task == task and (peer is None or entry.get(peer[0]) == peer[1]):
                    return entry
        return None

    def is_unknown(self, node: str, rsc_id: str) -> bool:
        """Return whether the resource has no history on *node*, or only pending operations."""
        history = self.of(node, rsc_id)
        return history is None or all(
            entry.exit_code == _UNKNOWN_RESULT for entry in history.operations
        )

    def moved_since(self, node: str, rsc_id: str, since: HistoryOperation) -> bool:
        """Return whether the resource was started, stopped or moved on *node* after *since*."""
        history = self.of(node, rsc_id)
        return history is not None and any(
            entry.task in _LOCATION_CHANGES and compare(entry, since) > 0
            for entry in history.operations
        )

    def changed_since(self, node: str, rsc_id: str, since: HistoryOperation) -> bool:
        """Return whether the state of the resource on *node* changed after *since*."""
        if self.moved_since(node, rsc_id, since):
            return True
        history = self.of(node, rsc_id)
        return history is not None and any(
            entry.task == "monitor"
            and entry.exit_code == _NOT_RUNNING
            and entry.status == _DONE
            and compare(entry, since) > 0
            for entry in history.operations
        )


def compare(left: HistoryOperation, right: HistoryOperation) -> int:
    """Compare the time of two entries: negative if *left* is older, 0 if it is unknown."""
    if left is right:
        return 0
    same_node = left.get("on_node").lower() == right.get("on_node").lower()
    if same_node and left.id == right.id:
        return 0
    left_call = left.call_id
    right_call = right.call_id
    if left_call == PENDING and right_call == PENDING:
        return 0

    # On one node, the call ids of finished operations decide.
    if same_node:
        if 0 <= left_call < right_call:
            return -1
        if 0 <= right_call < left_call:
            return 1

    # Between nodes, or for one call, the times decide if both are known.
    if (left_call >= 0 and left_call == right_call) or not same_node:
        if min(left.changed_s, right.changed_s) < 0:
            return 0
        return (left.changed_s > right.changed_s) - (left.changed_s < right.changed_s)

    return _compare_pending(left, right)


def _compare_pending(left: HistoryOperation, right: HistoryOperation) -> int:
    """Compare two entries, one of which is pending, by their transitions."""
    magic_left = left.get("transition-magic")
    magic_right = right.get("transition-magic")
    if not magic_left or not magic_right:
        return 0
    left_number, _, left_uuid = transition_of(magic_left)
    right_number, _, right_uuid = transition_of(magic_right)
    if not left_uuid or not right_uuid:
        return 0
    # The numbers cannot decide, so the pending entry counts as the newer one.
    if left_uuid != right_uuid or left_number == right_number:
        return 1 if left.call_id == PENDING else -1
    # The transition number -1 marks an operation that ran outside a transition.
    if left_number == -1 or (left_number > right_number and right_number != -1):
        return 1
    return -1


def in_order(entries: tuple[HistoryOperation, ...]) -> list[HistoryOperation]:
    """Return *entries*, oldest first. Entries that cannot be compared are in reverse CIB order."""
    ordered = list(reversed(entries))
    if len(ordered) < 2:
        return ordered

    # A shortcut for the usual case: finished operations on one node, each with its own call id.
    calls = {entry.call_id for entry in ordered}
    nodes = {entry.get("on_node") for entry in ordered}
    if len(calls) == len(ordered) and min(calls) >= 0 and len(nodes) == 1:
        ordered.sort(key=lambda entry: entry.call_id)
        return ordered
    return merge_sorted(ordered, compare)


def since_start(entries: list[HistoryOperation]) -> list[HistoryOperation]:
    """Return those of the ordered *entries* that belong to the current run of the resource."""
    # These are indexes into *entries*, or -1 for none. The last two are the first entries since
    # the last stop that imply a start.
    stop = start = implied_monitor = implied_role = -1
    for index, entry in enumerate(entries):
        task = entry.task
        if task == "stop" and entry.status == _DONE:
            stop = index
        elif task in ("start", "migrate_from"):
            start = index
        elif task == "monitor":
            if implied_monitor <= stop and entry.exit_code in _RUNNING_OR_PROMOTED:
                implied_monitor = index
        elif task in ("promote", "demote") and implied_role <= stop:
            implied_role = index

    # Without a recorded start, the first entry that shows the resource running stands in for it.
    if start == -1:
        start = implied_role if implied_role != -1 else implied_monitor
    if start < stop:
        return entries[stop + 1 :]
    return entries[max(start, 0) :]
