"""Group the cluster's event history into incidents: what failed, and when each service recovered.

Incidents come only from events that the cluster has recorded, never from the view of a single node,
which may be partitioned or starting.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import field
from typing import Final, TypedDict

from pcsx.common.history_model import EventJson, EventKind, EventTask
from pcsx.common.lean import dataclass
from pcsx.shell.web.overview import format_names
from pcsx.shell.web.overview_model import Overview
from pcsx.text import released_texts
from pcsx.text.released_texts import PROMOTED_SERVICE

LEAD_MS: Final = 1000
"""How much time before the failure is shown, in ms."""
SAME_INCIDENT_MS: Final = 600_000
"""A further failure of a stopped resource within this time is part of the same incident, in ms."""
INCIDENTS_MAX: Final = 50
NAMED_MAX: Final = 4
"""With more recovered services than this, they are counted by node instead of being listed."""
_TITLES: Final = (
    (released_texts.LOST_BY_FENCING, "was fenced"),
    (released_texts.LOST_BY_EXCLUSION, "was excluded"),
    (released_texts.LOST_BEFORE_ELECTION, "was lost"),
)
"""The verb for the title, by the reason for the loss, if the node did not just fail."""

ServiceOutage = TypedDict(
    "ServiceOutage",
    {
        "service": str,
        "from": str,
        "to": str,
        "began": int,
        "started": int,
        "back": int,
        "down": bool,
        "promoted": bool,
    },
)
"""The interruptions of one service's resources. `back` is 0 unless all of them have recovered."""


class NodeLane(TypedDict):
    """A node in the chart of an incident, with the time at which it entered each phase."""

    node: str
    phases: list[tuple[int, str]]


class IncidentJson(TypedDict):
    """An incident for the web UI and the metrics. The times of its `steps` count from `began`."""

    began: int
    ended: int
    node: str
    recovered: bool
    exact: bool
    title: str
    had_run: bool
    cause: str
    text: str
    services: list[ServiceOutage]
    lanes: list[NodeLane]
    steps: list[list[int | str]]


@dataclass(slots=True)
class Interruption:
    """A resource that a failure stopped on *node*.

    It began to start on the node *to* at *started_ms*, and was running again at *back_ms*. *name*
    is as in the event history: `ID`, `ID promoted` or `ID on NODE`.
    """

    name: str
    node: str
    began_ms: int
    to: str = ""
    started_ms: int = 0
    back_ms: int = 0
    is_open: bool = True
    """Whether a later event may still report the recovery."""


@dataclass(slots=True)
class Incident:
    """The loss of a node or the failure of a resource, which is the first of *events*."""

    began_ms: int
    events: list[EventJson]
    interruptions: list[Interruption] = field(default_factory=list)

    @property
    def node(self) -> str:
        """Return the node that was lost; empty if a resource has failed."""
        first = self.events[0]
        return first["node"] if first["kind"] == EventKind.NODE else ""


def incidents_in(events: Iterable[EventJson]) -> list[Incident]:
    """Return the latest incidents in *events*. Both are ordered oldest first."""
    grouper = _IncidentGrouper()
    for event in events:
        grouper.add(event)
    return grouper.incidents[-INCIDENTS_MAX:]


class _IncidentGrouper:
    """Assigns each event to the incident that it begins or continues."""

    def __init__(self) -> None:
        self.incidents: list[Incident] = []
        self._by_lost_node: dict[str, Incident] = {}
        self._down: dict[str, list[tuple[Incident, Interruption]]] = {}
        """The outages of each service that is down."""
        self._restarted: dict[str, list[tuple[Incident, Interruption]]] = {}
        """The outages that each service's last start has ended, in case that start fails."""

    def add(self, event: EventJson) -> None:
        task = event["task"]
        if event["kind"] == EventKind.NODE and task == EventTask.LOST:
            self._by_lost_node[event["node"]] = self._begin_incident(event, event["services"])
        elif event["interrupts"]:
            self._add_failure(event)
        elif event["ends_outage"] or task == EventTask.FOUND:
            self._add_recovery(event)
        elif task in (EventTask.START, EventTask.RESTART, EventTask.MOVE):
            # A later start does not belong to that outage.
            self._restarted.pop(event["service"], None)
        elif event["node"] in self._by_lost_node:
            self._add_to_lost_node(event)

    def _begin_incident(self, event: EventJson, services: Iterable[str]) -> Incident:
        incident = Incident(event["began_ms"], [event])
        self.incidents.append(incident)

        for name in services:
            interruption = Interruption(name, event["node"], incident.began_ms)
            incident.interruptions.append(interruption)
            for _, earlier in self._down.get(name, ()):
                earlier.is_open = False
            self._down.setdefault(name, []).append((incident, interruption))
        return incident

    def _add_failure(self, event: EventJson) -> None:
        name = event["service"]
        outages = self._restarted.pop(name, [])
        if outages and event["services"]:  # the restart has not worked, so they continue
            self._down[name] = outages
            for _, interruption in outages:
                interruption.to = ""
                interruption.back_ms = 0
                interruption.is_open = True

        if name in self._down:
            incident, _ = self._down[name][-1]
            if event["at_ms"] - incident.events[-1]["at_ms"] < SAME_INCIDENT_MS:
                incident.events.append(event)
                return
        self._begin_incident(event, [name])

    def _add_recovery(self, event: EventJson) -> None:
        outages = self._down.pop(event["service"], [])
        self._restarted[event["service"]] = outages
        for incident, interruption in outages:
            _close_interruption(incident, interruption, event)

        # If the start of a move has failed, the downtime began with the planned stop.
        if outages:
            incident, first = outages[0]
            if first.back_ms and not incident.node:
                first.began_ms = min(first.began_ms, event["at_ms"] - event["away_ms"])

    def _add_to_lost_node(self, event: EventJson) -> None:
        tasks = (EventTask.FENCE, EventTask.LEASE_EXPIRED, EventTask.ONLINE)
        if event["kind"] == EventKind.FENCING or event["task"] in tasks:
            self._by_lost_node[event["node"]].events.append(event)
        if event["task"] == EventTask.ONLINE:
            del self._by_lost_node[event["node"]]


def _close_interruption(incident: Incident, interruption: Interruption, event: EventJson) -> None:
    """Record the recovery, if *event* ends an outage that began with *incident*."""
    interruption.is_open = False
    false_starts = (
        e for e in incident.events if e["interrupts"] and interruption.name in e["services"]
    )
    failed_ms = max(failure["at_ms"] for failure in (incident.events[0], *false_starts))
    if event["ends_outage"] and event["at_ms"] - event["away_ms"] <= failed_ms:
        interruption.to = event["node"]
        interruption.back_ms = event["at_ms"]
        interruption.started_ms = event["began_ms"]
        incident.events.append(event)


def incidents_json(incidents: Sequence[Incident], overview: Overview) -> list[IncidentJson]:
    """Return *incidents* for the web UI, newest first; *overview* has the current services."""
    owners = {
        resource_id: id for id, row in overview["rows"].items() for resource_id in row["parts"]
    }
    down = {id for id, row in overview["rows"].items() if row["level"] == "critical"}
    devices = {id for id, row in overview["rows"].items() if row["power"]}
    return [
        _incident_json(incident, _services(incident, owners, down, devices))
        for incident in reversed(incidents)
    ]


def _services(
    incident: Incident, owners: Mapping[str, str], down: set[str], fence_devices: set[str]
) -> list[ServiceOutage]:
    """Return the interruptions by service. A service has recovered when all its resources have."""
    outages_by_service: dict[str, list[Interruption]] = {}
    for outage in incident.interruptions:
        id = released_texts.service_resource(outage.name).partition(":")[0]
        # A fence device that moves with the services of a lost node is not one of them.
        if not (incident.node and owners.get(id) in fence_devices):
            outages_by_service.setdefault(owners.get(id, id), []).append(outage)

    services: list[ServiceOutage] = []
    for service, outages in outages_by_service.items():
        last = max(outages, key=lambda outage: (not outage.back_ms, outage.back_ms))
        services.append(
            {
                "service": service,
                "from": last.node,
                "to": last.to,
                "began": last.began_ms,
                "started": min(outage.started_ms for outage in outages),
                "back": last.back_ms,
                "down": service in down and any(outage.is_open for outage in outages),
                "promoted": all(PROMOTED_SERVICE.matches(outage.name) for outage in outages),
            }
        )
    return services


def _incident_json(incident: Incident, services: list[ServiceOutage]) -> IncidentJson:
    first = incident.events[0]
    began_ms = incident.began_ms
    phases = [(at_ms, phase) for at_ms, phase, _ in _node_steps(incident) if phase]
    steps = [(at_ms, text) for at_ms, _, text in _node_steps(incident)] + [
        *_recovery_steps(services)
    ]

    nodes = {first["node"], *(entry["to"] for entry in services)} - {""}
    is_recovered = not any(entry["down"] for entry in services)
    is_back = not incident.node or phases[-1][1] == "online"
    verb = next((verb for reason, verb in _TITLES if reason.matches(first["reason"])), "failed")
    initial_phases = [(began_ms - LEAD_MS, "online")]

    return {
        "began": began_ms,
        "ended": max(steps)[0] if is_recovered and is_back else 0,
        "node": incident.node,
        "recovered": is_recovered,
        "exact": True,
        "title": f"{incident.node} {verb}" if incident.node else f"{services[0]['service']} failed",
        "had_run": first["task"] != EventTask.START,
        "cause": first["text"] + (f" ({first['remark']})" if first["remark"] else ""),
        "text": _summarize_outcome(services),
        "services": services,
        "lanes": [
            {"node": node, "phases": initial_phases + (phases if node == incident.node else [])}
            for node in sorted(nodes)
        ],
        "steps": [[at - began_ms, text] for at, text in sorted(steps, key=lambda entry: entry[0])],
    }


def _node_steps(incident: Incident) -> Iterator[tuple[int, str, str]]:
    """Yield the time, the node's new phase (if any) and the text of each event but recoveries."""
    for event in incident.events:
        at_ms = event["at_ms"]
        node = event["node"]
        task = event["task"]
        if event["kind"] == EventKind.FAILURE:
            yield at_ms, "", event["text"]
        elif task == EventTask.LOST:
            if event["began_ms"] < at_ms:
                yield event["began_ms"], "silent", f"{node} stops sending heartbeats"
            yield at_ms, "lost", f"{node} is declared lost"
        elif task == EventTask.FENCE:
            yield at_ms, "fencing", f"{node} is being fenced"
        elif task == EventTask.DONE:
            is_confirmed = event["source"] == released_texts.MANUAL_DEVICE
            yield at_ms, "off", event["reason"] if is_confirmed else f"{node} is fenced"
        elif task == EventTask.LEASE_EXPIRED:
            yield at_ms, "expired", event["text"]
        elif event["kind"] == EventKind.FENCING:
            yield at_ms, "lost", event["text"]
        elif task == EventTask.ONLINE:
            yield at_ms, "online", f"{node} is back online"


def _recovery_steps(services: Sequence[ServiceOutage]) -> Iterator[tuple[int, str]]:
    """Yield the steps in which services recover, one by one or grouped by node."""
    restarted = [service for service in services if service["back"]]
    for node in dict.fromkeys(service["to"] for service in restarted):
        on_node = [service for service in restarted if service["to"] == node]
        if len(restarted) > NAMED_MAX and len(on_node) > 1:
            recovered = max(service["back"] for service in on_node)
            yield recovered, f"{len(on_node)} services are running again on {node}"
            continue
        for service in on_node:
            verb = "is promoted" if service["promoted"] else "is running again"
            yield service["back"], f"{service['service']} {verb} on {node}"


def _summarize_outcome(services: Sequence[ServiceOutage]) -> str:
    """Return a sentence about the interrupted *services*."""
    if not services:
        return "No services were running exclusively on this node."
    if down := [service["service"] for service in services if service["down"]]:
        return f"{format_names(down)} {'is' if len(down) == 1 else 'are'} down."
    sentences = []
    if recovered := [service for service in services if service["back"]]:
        last = max(recovered, key=lambda service: service["back"])
        seconds = (last["back"] - last["began"]) / 1000
        took = f"{seconds:.1f} s" if seconds < 120 else f"{seconds / 60:.0f} min"
        verb = "was promoted" if last["promoted"] else "was running again"
        sentences.append(
            f"{last['service']} {verb} on {last['to']} after {took}."
            if len(recovered) == 1
            else f"{len(recovered)} services were running again within {took}."
        )
    if unrecovered := [service["service"] for service in services if not service["back"]]:
        sentences.append(f"No restart of {format_names(unrecovered)} was recorded.")
    return " ".join(sentences)
