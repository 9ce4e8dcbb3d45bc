"""Event histories as the web UI receives them, merged by the real `EventHistory`."""

from pcsx.daemon.state.event_history import EventHistory, HistoryEvent, HistoryWritten
from pcsx.daemon.state.history_text import event_json
from pcsx.shell.history.recorded_events import NO_HISTORY
from pcsx.shell.web.records import ClusterRecords
from tests.shell.web.states import FAILOVER

BEGAN = FAILOVER[1][0]
"""When n3 fell silent."""


def event(after_ms: int, kind: str, task: str, node: str, resource: str = "", **facts):
    """Return an event that ends *after_ms* after `BEGAN`."""
    facts = {"began_ms": BEGAN + after_ms - 50} | facts
    key = f"{after_ms}.{task}.{node}.{resource}"
    return HistoryEvent(key, BEGAN + after_ms, kind, task, node, resource, **facts)


def loss(*services: str, reason: str = "it stopped sending heartbeats") -> list[HistoryEvent]:
    """Return the events from the loss of n3, which ran *services*, until it is fenced."""
    return [
        event(2800, "node", "lost", "n3", began_ms=BEGAN, services=services, reason=reason),
        event(2850, "decision", "fence", "n3", id=7, source="reboot", reason=reason),
        event(3000, "fencing", "done", "n3", id=7, source="power", reason=reason),
    ]


LOSS = [
    *loss("web", "note"),
    event(3080, "decision", "start", "n2", "web", id=6),
    event(3100, "decision", "start", "n2", "note", id=6),
    event(6000, "node", "online", "n3"),
]
"""The history of `FAILOVER`."""


def records_of(events, **more) -> ClusterRecords:
    """Return the records of a cluster in which *events* have happened."""
    history = EventHistory()
    history.apply(HistoryWritten(tuple(events), (), False))
    facts = NO_HISTORY | {"is_kept": True, "began_ms": history.began_ms}
    return ClusterRecords(
        tuple(map(event_json, history.events.values())), **{"facts": facts} | more
    )
