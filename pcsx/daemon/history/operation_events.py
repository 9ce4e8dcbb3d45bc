"""Turns the results of resource operations into events of the cluster's history."""

from dataclasses import replace
from typing import Final

from pcsx.agents.outcome import OK, RUNNING_PROMOTED, plain
from pcsx.cib.document import Cib
from pcsx.cib.resources.health_checks import CHECKER
from pcsx.common.history_model import EventKind, EventTask
from pcsx.daemon.history.false_starts import has_worked
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.event_history import HistoryEvent
from pcsx.daemon.state.node_states import PENDING, failed, follows_migration
from pcsx.daemon.state.records import RELOADED, OpRecord
from pcsx.pe.transition import MOVES, REPORTED
from pcsx.text import released_texts
from pcsx.text.plain_text import one_line
from pcsx.text.redact import redacted

REASON_MAX: Final = 300
"""Maximum recorded length of a reason."""
_TASKS: Final = {
    "start": EventTask.START,
    "stop": EventTask.STOP,
    "promote": EventTask.PROMOTE,
    "demote": EventTask.DEMOTE,
    "migrate_from": EventTask.MIGRATE,
}
"""The event for the success of each operation."""
type _KindAndTask = tuple[EventKind, EventTask]


def recorded(text: str) -> str:
    """Return *text*, from a user or an agent, as the history stores it: one line, no secrets."""
    line = one_line(redacted(text[: 8 * REASON_MAX]))
    return line if len(line) <= REASON_MAX else f"{line[: REASON_MAX - 3]}..."


class OperationEvents:
    """Turns results into events. Every member gets the same results, and so the same events."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self._failing: set[tuple[int, str]] = set()
        """The node and resource of each failed monitor, until the resource is stopped or recovers.
        """
        self._failed_checkers: set[int] = set()
        """The nodes whose health checker has failed, and is not running again yet."""
        self._starts: dict[tuple[int, str], HistoryEvent] = {}
        """The start of each running resource, by node and resource."""
        self._migrated: set[tuple[str, str]] = set()
        """The source node and resource of each migration, whose cleanup stop is not an event."""
        self._migration_began_ms: dict[str, int] = {}
        """When the last `migrate_to` of each resource began, until the resource has arrived."""
        self._cloned: tuple[Cib, frozenset[str]] | None = None
        """A cache: the CIB, and its primitives that are in clones or bundles."""

    def event_of(self, node: int, record: OpRecord, at_ms: int) -> HistoryEvent | None:
        """Return the event for a result that arrived from *node* at *at_ms*, if any."""
        state = self._cluster_state
        sender = state.node_table.nodes.get(node)
        if record.status == PENDING or sender is None:
            return None

        if record.task == "migrate_to":
            self._migration_began_ms[record.resource] = at_ms - record.exec_ms
        if (classified := self._classify(node, record)) is None:
            return None
        kind, task = classified
        if record.resource == CHECKER and not self._is_checker_news(node, kind, task):
            return None

        # Every member derives the same key, so that the event is committed only once.
        key = f"{node}.{sender.boot.counter}.{record.call}.{record.rc}.{record.changed_s % 100_000}"
        event = HistoryEvent(
            key,
            at_ms,
            kind,
            task,
            node=state.name_of(node),
            resource=record.resource,
            id=record.transition,
            began_ms=at_ms - record.exec_ms,
            is_instance=self._is_cloned(record.resource),
        )

        start = self._starts.pop((node, record.resource), None)
        if (kind, task) == (EventKind.DECISION, EventTask.START):
            self._starts[node, record.resource] = event

        if kind == EventKind.FAILURE:
            # A failure lists its own service if that has not worked since its start.
            is_failure_while_running = task in (EventTask.MONITOR, REPORTED)
            if start and is_failure_while_running and not has_worked(state, start, at_ms):
                event = replace(event, services=(event.service,))
            return self._failure_event(event, record)

        if task in (EventTask.MIGRATE, EventTask.STAYED):
            began_ms = self._migration_began_ms.pop(record.resource, at_ms)
            host = record.migrate_target if task == EventTask.MIGRATE else record.migrate_source
            return replace(event, node=host, source=record.migrate_source, began_ms=began_ms)
        return event

    def _is_checker_news(self, node: int, kind: EventKind, task: EventTask) -> bool:
        """Return whether the health checker's event is a failure, or part of the recovery."""
        if kind == EventKind.FAILURE:
            self._failed_checkers.add(node)
        has_failed = node in self._failed_checkers
        if kind != EventKind.FAILURE and task != EventTask.STOP:
            self._failed_checkers.discard(node)
        return has_failed

    def _failure_event(self, event: HistoryEvent, record: OpRecord) -> HistoryEvent:
        result = (record.rc, record.status, record.interval_ms)
        event = replace(event, reason=recorded(record.reason), result=result)
        if event.task not in MOVES:
            return event
        if follows_migration(record):
            return replace(event, reason="it is not running on either node")
        return replace(event, source=record.migrate_source)

    def _classify_migration_probe(self, node: int, probe: OpRecord) -> _KindAndTask | None:
        """Return the kind and task of the event once both ends of a migration are probed."""
        state = self._cluster_state
        is_source = state.name_of(node) == probe.migrate_source
        other = probe.migrate_target if is_source else probe.migrate_source
        other_state = state.node_table.nodes.get(state.id_of(other))
        if other_state is not None and other_state.present:
            paired = other_state.history.slots(probe.resource).get(f"{probe.resource}_last_0")
            if paired is None or paired.transition != probe.transition or failed(paired):
                return None
            runs_there = plain(paired.rc) == OK
        else:
            runs_there = False
        runs_here = plain(probe.rc) == OK

        if runs_here == runs_there:
            return None if runs_here else (EventKind.FAILURE, EventTask.MIGRATE_FROM)
        if runs_here == is_source:  # it is running only on the source
            return EventKind.RESOURCE, EventTask.STAYED
        return EventKind.DECISION, EventTask.MIGRATE

    def _classify(self, node: int, record: OpRecord) -> _KindAndTask | None:
        """Return kind and task of the event for *record*; None if it is not an event."""
        id_key = (node, record.resource)
        name_key = (self._cluster_state.name_of(node), record.resource)
        if failed(record):
            if record.interval_ms:
                self._failing.add(id_key)
            return EventKind.FAILURE, EventTask(record.task)

        was_failing = id_key in self._failing
        if record.task != "notify":
            self._failing.discard(id_key)
        if follows_migration(record):
            return self._classify_migration_probe(node, record)
        if record.reason == RELOADED:  # the history would show a start or a promotion
            return None

        if record.task == "monitor":
            if record.interval_ms:
                return (EventKind.RESOURCE, EventTask.RECOVERED) if was_failing else None
            is_running = plain(record.rc) in (OK, RUNNING_PROMOTED)
            return (EventKind.RESOURCE, EventTask.FOUND) if is_running else None

        if record.task == "migrate_from":
            self._migrated.add((record.migrate_source, record.resource))
        elif name_key in self._migrated:
            self._migrated.discard(name_key)
            if record.task == "stop":
                return None
        return (EventKind.DECISION, _TASKS[record.task]) if record.task in _TASKS else None

    def services_of(self, node: int) -> tuple[str, ...]:
        """Return the services that run only on *node*, named as in `HistoryEvent.service`."""
        node_state = self._cluster_state.node_table.nodes.get(node)
        services = []
        if node_state is not None:
            for id in node_state.history.left_running:
                if not self._is_cloned(id):
                    services.append(id)
                elif node_state is not None and _is_promoted(node_state.history.newest(id)):
                    services.append(released_texts.PROMOTED_SERVICE.format(resource=id))
        return tuple(services)

    def _is_cloned(self, resource: str) -> bool:
        cib = self._cluster_state.ledger.replica.cib
        if self._cloned is None or self._cloned[0] is not cib:
            section = cib.section("resources")
            clones = section.iter("clone", "master", "bundle") if section is not None else ()
            ids = (
                primitive.get("id", "") for clone in clones for primitive in clone.iter("primitive")
            )
            self._cloned = (cib, frozenset(ids))
        return resource.partition(":")[0] in self._cloned[1]


def _is_promoted(record: OpRecord | None) -> bool:
    return record is not None and (record.task == "promote" or plain(record.rc) == RUNNING_PROMOTED)
