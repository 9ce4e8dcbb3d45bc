"""Failures from before the page was opened, reconstructed from the daemons' records.

These are the fencing history and the stored decisions with their input. The first decision shows
what ran on the lost node, and later ones show where it started again. Their times have whole
seconds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.lean import dataclass
from pcsx.pe.state import status_object
from pcsx.protocol import FenceHistory, GetCib, Transitions
from pcsx.web.incidents import Incident, Interruption, Tracks
from pcsx.web.overview import UP, Overview, overview_of

RECALLED_MAX: Final = 3
LATER_MAX: Final = 6
"""How many decisions after the fencing are read to find out where the services run."""
NEAR_S: Final = 10
Json = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class PastMoment:
    """The input of a decision, and its time."""

    at_ms: int
    cib: Cib
    overview: Overview

    @classmethod
    def of(cls, record: Json) -> PastMoment:
        """Return the decision in the daemon's answer *record*."""
        cib, wall = Cib.from_bytes(record["cib"].encode()), datetime.fromisoformat(record["wall"])
        overview = overview_of(status_object(cib, None, wall)[0])
        return cls(int(wall.timestamp() * 1000), cib, overview)


def recall(path: str, before_s: float) -> list[dict[str, Any]]:
    """Ask the daemon at the socket *path* for the latest failures before that time; blocks."""
    with Client(path, timeout_s=30, only_asks=True) as client:

        def read(number: int) -> PastMoment:
            if number:
                return PastMoment.of(client.call(Transitions(number)))
            now = datetime.now(UTC).isoformat()
            return PastMoment.of({"cib": client.call(GetCib())["cib"], "wall": now})

        cases = client.call(FenceHistory())["history"]
        fencings = [case for case in cases if case["began_s"] < before_s]
        return recalled(fencings, client.call(Transitions())["transitions"], read)


def recalled(
    fencings: Iterable[Json], rows: Sequence[Json], read: Callable[[int], PastMoment]
) -> list[dict[str, Any]]:
    """Return the latest failures that caused *fencings* (newest first), for the page.

    *rows* are the stored decisions. *read* returns a decision by its number, and the present state
    for 0.
    """
    found: list[dict[str, Any]] = []
    decisions = sorted(rows, key=lambda row: (row["wall"], row["number"]))
    for case in fencings:
        if len(found) == RECALLED_MAX:
            break
        about = [
            place
            for place, row in enumerate(decisions)
            if case["target"] in row["fenced"]
            and abs(datetime.fromisoformat(row["wall"]).timestamp() - case["began_s"]) <= NEAR_S
        ]
        if about and case["origin"].startswith("the cluster"):
            later = decisions[about[-1] + 1 :][:LATER_MAX]
            moments = (read(number) for number in [*(int(row["number"]) for row in later), 0])
            incident, tracks = _incident(case, read(int(decisions[about[0]]["number"])), moments)
            found.append(incident.to_json(tracks))
    return found


def _incident(case: Json, lost: PastMoment, later: Iterable[PastMoment]) -> tuple[Incident, Tracks]:
    """Return the failure that caused the fencing *case*; the decision *lost* saw it first."""
    node = case["target"]
    began_ms = min(lost.at_ms, case["began_s"] * 1000)
    services = [
        Interruption(id, node, began_ms)
        for id, row in lost.overview["rows"].items()
        if list(row["on"]) == [node] and not row["power"] and row["kind"] != "clone"
    ]
    incident = Incident(began_ms, node, services, is_exact=False)
    tracks = {each["name"]: [(0, "online")] for each in lost.overview["nodes"]}
    tracks[node] += [(began_ms, "lost"), (case["began_s"] * 1000, "fencing")]
    incident.enter(began_ms, "lost")
    if case["verdict"] == "done":
        ended_ms = max(case["ended_s"] * 1000, case["began_s"] * 1000 + case["took_ms"])
        tracks[node].append((ended_ms, "off"))
        incident.enter(ended_ms, "off")
    for moment in later:
        for each in services:
            if not each.back_ms:
                _look_for(each, moment, incident)
        phase = next((n["phase"] for n in moment.overview["nodes"] if n["name"] == node), "")
        if phase in UP and not incident.ended_ms:
            tracks[node].append((moment.at_ms, "online"))
            incident.enter(moment.at_ms, "online")
            incident.ended_ms = moment.at_ms
        if incident.ended_ms and incident.is_recovered:
            break
    incident.steps.sort()
    return incident, tracks


def _look_for(lost: Interruption, moment: PastMoment, incident: Incident) -> None:
    """Record where the service *lost* runs again at *moment*, and since when."""
    row = moment.overview["rows"].get(lost.service)
    if row is None or row["level"] not in ("good", "warning"):
        return
    for node, parts in row["on"].items():
        if node != lost.node and all(mark in ("runs", "promoted") for _, mark in parts):
            started_s = [_started_s(moment.cib, node, part) for part, _ in parts]
            lost.to, lost.back_ms = node, max(incident.began_ms, *(s * 1000 for s in started_s))
            incident.note(lost.back_ms, f"{lost.service} runs again on {node}")


def _started_s(cib: Cib, node: str, resource: str) -> int:
    """Return the time of the last start of *resource* on *node*, in s since 1970, or 0."""
    for state in cib.tree.iterfind("status/node_state"):
        if state.get("uname") != node:
            continue
        for operation in state.iterfind("lrm/lrm_resources/lrm_resource/lrm_rsc_op"):
            if (
                operation.get("id") == f"{resource}_last_0"
                and operation.get("operation") == "start"
            ):
                return int(operation.get("last-rc-change") or 0)
    return 0
