"""Fence a node on request, for `pcsx stonith fence` and for drills."""

import time
from typing import Final

from pcsx.cib.validation.unsupported_agents import reader_reports
from pcsx.errors import Failed, NoQuorum
from pcsx.protocol import Fence, FenceHistory
from pcsx.shell.change.outage_guard import guard_departure
from pcsx.shell.core.run import Run

REPORTED_S: Final = 15.0
"""The time after which all remaining nodes know whether a fence request was accepted."""


def fence_node(run: Run, node: str) -> None:
    """Fence *node* as the options of *run* say; raise `Failed` if no device succeeds."""
    run.live_only("it fences a node")
    guard_departure(run, [node], is_fenced=True)

    action = "off" if run.flag("off") else "reboot"
    limit_s = run.wait_s or 120.0
    began_s = time.time()
    request = Fence(node, action, int(limit_s * 1000))
    if not run.wait_s:
        reports = reader_reports(run.cib()).values()
        limit_s += max((report.wait_s for report in reports if report), default=0)

    try:
        answer = run.source.call(request, timeout_s=limit_s + 10)
    except NoQuorum as error:
        # The fenced node may have been the leader. The next leader then finishes the fencing.
        answer = await_fence_result(run, node, began_s, limit_s, error)

    run.give(answer)
    if answer.get("ok") is False:
        raise Failed(f"Node '{node}' was not fenced: {answer.get('reason', 'no device succeeded')}")
    run.mark_changed()
    if answer.get("is_lease_wait"):
        run.print(f"The lease of {node} has expired, so its services have stopped.")
    else:
        run.print(f"Node: {node} fenced")


def await_fence_result(
    run: Run, node: str, began_s: float, limit_s: float, error: NoQuorum
) -> dict[str, object]:
    """After a leader change, wait for the result of the fencing of *node* since *began_s*.

    Raise *error* if none was recorded. Sending the request again could fence the node twice, so the
    history is used to find out whether the first one was accepted.
    """
    while time.time() < began_s + limit_s:
        time.sleep(0.2)
        try:
            history = run.source.call(FenceHistory(node))["history"]
        except NoQuorum:
            continue
        recent = [case for case in history if case["began_s"] >= int(began_s)]
        if not recent and time.time() > began_s + REPORTED_S:
            raise error
        if recent and recent[-1]["verdict"] != "pending":
            return dict(recent[-1])
    raise error
