"""The transition summary in Pacemaker's format.

One line for each node that is fenced and each resource that changes, with the reason.
"""

from collections.abc import Iterator

from pcsx.common.lean import dataclass
from pcsx.pe.assign.nodes import current_node
from pcsx.pe.flags import OPTIONAL, RUNNABLE
from pcsx.pe.model import (
    Action,
    Bundle,
    MultipleActive,
    Node,
    Primitive,
    Resource,
    Role,
    WorkingSet,
)
from pcsx.pe.output.report import is_active

_ROLES_TO_SHOW = (Role.UNPROMOTED, Role.PROMOTED)


@dataclass(frozen=True, slots=True)
class PlannedChange:
    """The change of one resource: *word* (Start, Move, …), *details* in parentheses, and reason."""

    word: str
    resource: str
    details: str
    because: str


def summary_lines(work: WorkingSet) -> list[str]:
    """Return the lines of the summary, aligned."""
    lines = [f"  * Fence {text}" for text in fencings(work)]
    planned = list(changes(work))
    width = detail_width = 5
    for change in planned:
        if len(change.resource) > width:
            width = len(change.resource) + 2
        detail_width = max(detail_width, len(change.details))
    for change in planned:
        line = (
            f"  * {change.word:<8}   {change.resource:<{width}}   "
            f"( {change.details:>{detail_width}} )"
        )
        lines.append(f"{line}  {change.because}" if change.because else line)
    return lines


def fencings(work: WorkingSet) -> Iterator[str]:
    """Return the operation, node and reason of each planned fencing, newest request first."""
    for action in reversed(work.actions):
        node = action.node
        if (
            action.task != "stonith"
            or action.flags & OPTIONAL
            or action.reason is None
            or node is None
        ):
            continue
        name = node.name
        if node.is_guest and node.connection is not None and node.connection.launcher is not None:
            name = f"{name} (resource: {node.connection.launcher.id})"
        operation = action.meta.get("stonith_action", "")
        yield f"({operation}) {name} '{action.reason}'"


def changes(work: WorkingSet) -> Iterator[PlannedChange]:
    """Return the planned changes of resources, in their order."""
    for top in work.resources:
        for rsc in in_summary_order(top):
            yield from _ChangeClassifier(rsc).changes()


def in_summary_order(rsc: Resource) -> Iterator[Primitive]:
    """Return the primitives in *rsc*; for a bundle, replica by replica, the address first."""
    if not isinstance(rsc, Bundle):
        yield from rsc.primitives()
        return
    for replica in rsc.replicas:
        for part in (replica.ip, replica.container, replica.connection, replica.child):
            if part is not None:
                yield part


class _ChangeClassifier:
    """Classifies the planned change of one primitive as Start, Move, Promote and so on."""

    def __init__(self, rsc: Primitive) -> None:
        self.rsc = rsc
        self.current = current_node(rsc)
        self.assigned = rsc.assigned
        self.role = rsc.role
        if self.role == Role.STOPPED and rsc.active:
            self.role = Role.STARTED
        self.next_role = rsc.next_role

    def changes(self) -> Iterator[PlannedChange]:
        """Return the changes of the resource: none, one, or a Stop for each node."""
        rsc = self.rsc
        if rsc.removed and not is_active(rsc, partly=True):
            return
        if not rsc.managed or (self.current is None and self.assigned is None):
            return
        start = self.find_action("start", self.assigned)
        stop = None
        if start is not None and start.flags & RUNNABLE:
            stop = self.find_action("stop", self.current)
            if stop is None and rsc.multiple_active == MultipleActive.STOP_UNEXPECTED:
                stop = self.find_action("stop", None)
        else:
            stop = self.find_action("stop", None)
        if self.role == self.next_role:
            yield from self.same_role(start, stop)
        else:
            yield from self.other_role(start, stop)

    def find_action(self, task: str, node: Node | None) -> Action | None:
        """Return the first action for *task*, on *node* if given; else one without a node."""
        without_node = None
        for action in self.rsc.actions_by_key.get(f"{self.rsc.id}_{task}_0", ()):
            if node is None or action.node is node:
                return action
            if action.node is None and without_node is None:
                without_node = action
        return without_node

    @property
    def moves(self) -> bool:
        """Return whether the resource moves to another node."""
        return (
            self.current is not None
            and self.assigned is not None
            and self.current is not self.assigned
        )

    def same_role(self, start: Action | None, stop: Action | None) -> Iterator[PlannedChange]:
        """Return the change of a resource that keeps its role."""
        rsc = self.rsc
        migrate = self.find_action("migrate_from", self.assigned)

        if self.current is not None and migrate is not None and migrate.flags & RUNNABLE:
            yield self.describe("Migrate", self.current, self.assigned, start, start)
        elif rsc.reload:
            yield self.describe("Reload", self.current, self.assigned, start, start)
        elif start is None or start.flags & OPTIONAL:
            demote = self.find_action("demote", self.assigned)
            promote = self.find_action("promote", self.assigned)
            if (
                demote is not None
                and promote is not None
                and not (demote.flags | promote.flags) & OPTIONAL
            ):
                yield self.describe("Re-promote", self.current, self.assigned, promote, demote)
        elif not start.flags & RUNNABLE:
            yield self.describe("Stop", self.current, None, stop, _with_reason(stop, start))
        elif self.moves:
            word = "Recover" if rsc.failed else "Move"
            yield self.describe(word, self.current, self.assigned, stop, stop)
        elif rsc.failed:
            yield self.describe("Recover", self.current, None, stop, stop)
        else:
            yield self.describe("Restart", self.current, self.assigned, start, start)

    def other_role(self, start: Action | None, stop: Action | None) -> Iterator[PlannedChange]:
        """Return the changes of a resource that gets another role."""
        rsc = self.rsc
        cannot_start = start is not None and not start.flags & RUNNABLE

        if stop is not None and (self.next_role == Role.STOPPED or cannot_start):
            for node in rsc.active:
                here = self.find_action("stop", node)
                yield self.describe("Stop", node, None, here, _with_reason(here, start))
        elif stop is not None and rsc.failed and rsc.must_stop:
            yield self.describe("Recover", self.current, self.assigned, stop, start)
        elif self.moves:
            yield self.describe("Move", self.current, self.assigned, stop, stop)
        elif rsc.reload:
            yield self.describe("Reload", self.current, self.assigned, start, start)
        elif stop is not None and not stop.flags & OPTIONAL:
            yield self.describe("Restart", self.current, self.assigned, start, start)
        elif self.role == Role.PROMOTED:
            demote = self.find_action("demote", self.assigned)
            yield self.describe("Demote", self.current, self.assigned, demote, demote)
        elif self.next_role == Role.PROMOTED:
            promote = self.find_action("promote", self.assigned)
            yield self.describe("Promote", self.current, self.assigned, promote, promote)
        elif self.role == Role.STOPPED and self.next_role > Role.STOPPED:
            yield self.describe("Start", None, self.assigned, start, start)

    def describe(
        self,
        word: str,
        origin: Node | None,
        destination: Node | None,
        main_action: Action | None,
        cause: Action | None,
    ) -> PlannedChange:
        """Return a change. *main_action* shows whether it is blocked; *cause* has the reason."""
        blocked = main_action is not None and not main_action.flags & RUNNABLE
        because = ""
        if cause is not None and cause.reason is not None:
            because = f"due to {cause.reason}" + (" (blocked)" if blocked else "")
        elif blocked:
            because = "blocked"
        return PlannedChange(word, self.rsc.id, self.details(origin, destination), because)

    def details(self, origin: Node | None, destination: Node | None) -> str:
        """Return the old and new role and node, in the shortest form."""
        role = self.role
        next_role = self.next_role
        keeps_role = role == next_role
        need_role = role in _ROLES_TO_SHOW or next_role == Role.PROMOTED

        if origin is None:
            assert destination is not None
            return (
                f"{role.label} -> {next_role.label} {destination.name}"
                if need_role
                else destination.name
            )

        if destination is None:
            return f"{role.label} {origin.name}" if need_role else origin.name
        if keeps_role and origin is destination:
            return f"{role.label} {origin.name}" if need_role else origin.name

        if keeps_role:
            path = f"{origin.name} -> {destination.name}"
            return f"{path} {role.label}" if need_role else path
        if origin is destination:
            return f"{role.label} -> {next_role.label} {origin.name}"
        return f"{role.label} {origin.name} -> {next_role.label} {destination.name}"


def _with_reason(first: Action | None, second: Action | None) -> Action | None:
    return first if first is not None and first.reason is not None else second
