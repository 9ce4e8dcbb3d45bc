"""Asks every online node "could it run there?", for `pcsx cluster check` and for recipes."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator
from typing import Any, Final

from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.errors import Finding, PcsxError
from pcsx.pe.reserve.readiness import FAULTS, INVALID, absent_files, remarks_of
from pcsx.pe.reserve.verdict import reserve_of
from pcsx.protocol import CheckReadiness, GetStatus, ProbeDevices

TIMEOUT_S: Final = 1800.0
"""Longest wait for the nodes' checks, in seconds."""
PLANNED_S: Final = 5.0
"""Longest wait for the DC's forecast, in seconds."""
_LOOK_S: Final = 0.2
_REPORT_S: Final = 0.5
"""Time for the nodes to ask a device for its list of nodes, and to report the result."""


def could_run(
    cib: Cib | None = None, resources: Collection[str] | None = None, reported: Collection[str] = ()
) -> list[Finding]:
    """Return whether each node could start the services that it may take over. Nothing is started.

    A start that would fail is an error, a risk is a warning, and what cannot be checked is a note.
    *cib* is a configuration that is not committed yet; `--force` overrides its errors. Without it
    the committed one is checked, and the results enter the status. *resources* limits the findings
    to these primitives. A reason that is part of a text in *reported* is not repeated.
    """
    text = cib.to_bytes().decode() if cib is not None else ""
    reports: dict[str, dict[str, Any]] = {}
    findings = []
    with Client(timeout_s=TIMEOUT_S) as client:
        names = [node["name"] for node in client.call(GetStatus())["nodes"] if node["online"]]
        for request, answer in client.calls(CheckReadiness(name, text) for name in names):
            assert isinstance(request, CheckReadiness)
            if isinstance(answer, PcsxError):
                why = f"the services were not checked on {request.node}: {answer}"
                findings.append(Finding.warning("not-checked", request.node, why))
            else:
                reports[request.node] = answer
    found = _findings(reports, reported, is_new=cib is not None)
    findings.sort(key=lambda finding: finding.subject)
    return findings + [each for each in found if resources is None or each.subject in resources]


def _query_fence_devices(client: Client) -> None:
    """Have all nodes query the fence devices, unless the fencing of every node is checked."""
    live = client.call(GetStatus())
    rows = reserve_of(live.get("reserve_facts"))["fencing"]
    if all(row["answer"] in ("tested", "checked") for row in rows):
        return
    requests = [ProbeDevices(node["name"], "") for node in live["nodes"] if node["online"]]
    with Client(timeout_s=TIMEOUT_S) as patient:
        for _ in patient.calls(requests):
            pass  # each node reports its results to all members
    time.sleep(_REPORT_S)


def reserve_findings(client: Client, known: Collection[Finding]) -> list[Finding]:
    """Return the warnings about failover that are not *known*, once the DC has its forecast."""
    _query_fence_devices(client)
    until_s = time.monotonic() + PLANNED_S
    while True:
        live = client.call(GetStatus())
        facts = live.get("reserve_facts")
        is_coming = facts and facts["forecast"] is None and live["cluster"]["quorate"]
        if not is_coming or time.monotonic() >= until_s:
            break
        time.sleep(_LOOK_S)
    texts = {f"{finding.text.removesuffix('.')}." for finding in known}
    return [
        Finding.warning("reserve", "reserve", problem["text"], hint=problem["next"])
        for problem in reserve_of(facts)["problems"]
        if problem["text"] not in texts
    ]


def _findings(
    reports: dict[str, dict[str, Any]], reported: Collection[str], *, is_new: bool
) -> Iterator[Finding]:
    for remark in remarks_of(reports):
        if any(remark.why.partition(". Run there")[0] in text for text in reported):
            continue
        if remark.kind == FAULTS:
            force = "cannot-start" if is_new else ""
            yield Finding.error("cannot-start", remark.resource, remark.text, force=force)
        elif remark.is_problem or (is_new and remark.kind == INVALID):
            yield Finding.warning("start-risk", remark.resource, remark.text)
        else:
            yield Finding.info("not-checked", remark.resource, remark.text)
    for resource, file in absent_files(reports) if is_new else ():
        yield Finding.warning("start-risk", resource, f"{resource}: no node has the file {file}")
