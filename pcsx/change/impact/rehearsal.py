"""Simulate an operation to its end, while the starts that are known to fail do fail.

The scheduler plans, its actions are carried out on a copy of the CIB, and it plans again, as the DC
would. So `on-fail`, fatal errors and dependencies have the effect that they have in the cluster.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.resources.removals import removal_of
from pcsx.cib.sections import with_configuration
from pcsx.pe.health.checks import is_checker
from pcsx.pe.model import Bundle, Primitive, Role, WorkingSet
from pcsx.pe.probing.reprobe_scopes import DUE
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.simulate import carry_out
from pcsx.pe.simulation.whatif import inject_events, with_removal
from pcsx.pe.transition import MOVES, GraphAction
from pcsx.readiness.connectivity import with_connectivity
from pcsx.readiness.known_faults import without_outdated_faults
from pcsx.readiness.reader_fallback import attributes_after_promotions

_TRANSITIONS_MAX: Final = 40
_STATE_CHANGES: Final = ("start", "stop", "promote", "demote", "migrate_to", "clear_failcount")
_NOT_INSTALLED: Final = 5
"""The exit code of a failed start after which the scheduler tries the next node."""
_NOT_CONFIGURED: Final = 6
"""The exit code after which it tries no other node."""

Place = tuple[str, str]
"""A resource and a node."""


class StartFault(NamedTuple):
    """The reason *why* a start would fail. After a fatal one, no other node is tried."""

    why: str
    is_fatal: bool = False
    is_certain: bool = True


class ServicePart(NamedTuple):
    """A *primitive* or a bundle in one role. It is up if at least one instance has that role."""

    primitive: str
    is_promoted: bool = False


class Rehearsal:
    """A simulated cluster that starts as *cib*, and records what it does."""

    def __init__(self, cib: Cib, wall: datetime, faults: Mapping[Place, StartFault]) -> None:
        self._wall = wall
        self._faults = faults
        # A simulated probe finds nothing, so a repeated one would lose what is running.
        self._cib = cib.edited(lambda tree: tree.set(DUE, ""))
        self.work: WorkingSet
        """The last plan, which shows the final state."""
        self._actions: set[tuple[str, Place]] = set()

    def places(self, task: str) -> set[Place]:
        """Return the primitives for which *task* has been attempted, each with the node."""
        return {place for done, place in self._actions if done == task}

    def finish_under_way(self, now: WorkingSet) -> None:
        """Complete the stops and migrations that are running *now*. No change can call them off."""
        primitives = (rsc for top in now.resources for rsc in top.primitives())
        running = {rsc.id: rsc for rsc in primitives if rsc.pending_task in (*MOVES, "stop")}
        if not running:
            return

        transition = decide(working_set(self._cib, self._wall))
        planned = [action for action in transition.actions if _id_of(action) in running]
        migrations = [action for action in planned if action.task in MOVES]
        steps = [action for action in migrations if running[_id_of(action)].pending_task != "stop"]

        stops = {(_id_of(action), action.meta_value("migrate_source")) for action in steps}
        stops |= {
            (id, rsc.pending_node.name)
            for id, rsc in running.items()
            if rsc.pending_task == "stop" and rsc.pending_node is not None
        }
        steps += [
            action
            for action in planned
            if action.task == "stop" and (_id_of(action), action.node) in stops
        ]

        rest = replace(transition, actions=tuple(steps))
        self._cib = carry_out(self._cib, rest, wall=self._wall).cib
        self._actions |= {(action.task, _place_of(action)) for action in steps}

    def inject(self, events: InjectedEvents) -> None:
        """Let *events* happen."""
        if events:
            self._cib = inject_events(self._cib, events, self._wall, start_is_fatal=True).cib

    def configure(self, new: Cib) -> None:
        """Replace the configuration, and keep the stop order of what it removes, as the DC does."""
        removal = removal_of(self._cib, new)
        self._cib = without_outdated_faults(self._cib, with_configuration(self._cib, new))
        if removal.removed or removal.orders:
            self._cib = with_removal(self._cib, removal)

    def settle(self) -> None:
        """Run transitions until nothing changes any more."""
        previous: set[tuple[str, Place]] = set()
        for _ in range(_TRANSITIONS_MAX):
            self.work = working_set(self._cib, self._wall)
            self.work.retries_starts = False  # here a retry would succeed, and hide the outage
            transition = decide(self.work)

            changes = [action for action in transition.actions if action.task in _STATE_CHANGES]
            actions = {(action.task, _place_of(action)) for action in changes}
            if not actions or actions == previous:  # a repeated transition makes no progress
                return

            failures = [
                f"{action.resource}_start_0@{action.node}="
                f"{_NOT_CONFIGURED if fault.is_fatal else _NOT_INSTALLED}"
                for action in changes
                if action.task == "start" and (fault := self._faults.get(_place_of(action)))
            ]

            # Clear the old failures first, or those of this transition would go with them.
            cleaned = ("@".join(place) for task, place in actions if task == "clear_failcount")
            self.inject(InjectedEvents(cleaned=tuple(sorted(cleaned))))
            self._cib = carry_out(
                self._cib, transition, wall=self._wall, failures=failures, aborts=False
            ).cib
            self._cib = with_connectivity(self._cib, self.work, changes)

            promotions = sorted(place for task, place in actions if task == "promote")
            attributes = tuple(attributes_after_promotions(self.work, promotions))
            self.inject(InjectedEvents(attributes=attributes))

            self._actions |= actions
            previous = actions


def _id_of(action: GraphAction) -> str:
    return action.instance or action.resource or ""


def _place_of(action: GraphAction) -> Place:
    return (action.resource or "").partition(":")[0], action.node or ""


def service_parts(work: WorkingSet) -> Iterator[tuple[ServicePart, Primitive]]:
    """Yield each part of each configured service, once with each of its instances."""
    for top in work.resources:
        if isinstance(top, Bundle):
            instances = [(top.id, replica.child or replica.container) for replica in top.replicas]
        else:
            instances = [(rsc.base_id, rsc) for rsc in top.primitives() if not rsc.is_connection]
        for id, instance in instances:
            if not (top.removed or instance.is_fence_device or is_checker(top)):
                yield ServicePart(id), instance
                if instance.promotable:
                    yield ServicePart(id, is_promoted=True), instance


def serving_nodes(work: WorkingSet, *, with_starting: bool = True) -> dict[ServicePart, set[str]]:
    """Return the nodes of each part that is up or, if *with_starting*, is being started."""
    serving: dict[ServicePart, set[str]] = {}
    for part, instance in service_parts(work):
        has_role = instance.role >= (Role.PROMOTED if part.is_promoted else Role.STARTED)
        if has_role and not instance.failed and (with_starting or not instance.start_pending):
            for node in (node for node in instance.active if node.online and not node.unclean):
                serving.setdefault(part, set()).add(node.name)
    return serving
