"""Verify that services pass their health checks after they have been moved or changed.

Wherever *services* is a parameter, the default `("",)` selects all services.
"""

from __future__ import annotations

import time
from collections.abc import Collection
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.checks import HOLDS, ConfiguredCheck, configured
from pcsx.cib.document import Cib
from pcsx.pe.checks import instances_on
from pcsx.pe.model import Node
from pcsx.pe.read.working_set import working_set
from pcsx.shell.nodes.checks import try_on_node
from pcsx.shell.procedures.blockers import Blocker, find_new_failure
from pcsx.shell.procedures.session import POLL_INTERVAL_S, SHORT_WAIT_S, ProcedureSession, require
from pcsx.status.model import Status

SOAK_S: Final = 15.0
"""How long a service must keep running on a node after its health checks have first passed."""


def required_checks(cib: Cib, services: Collection[str] = ("",)) -> list[ConfiguredCheck]:
    """Return the checks of *services*, by default of all, except those that only warn."""
    entries = (entry for id in services for entry in configured(cib, id))
    return [entry for entry in entries if not entry.check.is_warning_only]


def warm_up_s(cib: Cib, services: Collection[str] = ("",)) -> float:
    """Return how long *services* may take to pass their checks after a start."""
    checks = (entry.check for entry in required_checks(cib, services))
    times_ms = (check.start_ms + check.interval_ms + check.timeout_ms for check in checks)
    return SHORT_WAIT_S + max(times_ms, default=0) / 1000


def checks_not_passing(cib: Cib) -> list[ConfiguredCheck]:
    """Return the checks of running services that have no published result of passing."""
    work = working_set(cib, datetime.now(UTC))
    return [
        entry
        for entry in required_checks(cib)
        for node in work.nodes
        if instances_on(work, entry, node) and node.attrs.get(entry.attribute) != HOLDS
    ]


def find_failing_check(
    session: ProcedureSession,
    services: Collection[str] = ("",),
    *,
    but: str = "",
    excused: Collection[ConfiguredCheck] = (),
) -> Blocker | None:
    """Return a check that is not known to pass on its service's node; skip the node *but*."""
    cib = session.cib()
    work = working_set(cib, datetime.now(UTC))
    for entry in (entry for entry in required_checks(cib, services) if entry not in excused):
        for node in work.nodes:
            is_running = any(rsc.managed for rsc in instances_on(work, entry, node))
            if is_running and node.name != but and (why := _why_not_passing(session, entry, node)):
                text = f"the health check {entry.check.label} of {entry.resource} {why}"
                return Blocker(text, f"pcsx resource check run {entry.resource}")
    return None


def require_stable(session: ProcedureSession, before: Status, services: Collection[str]) -> None:
    """Watch *services* for `SOAK_S`; raise `Failed` if an operation or a health check fails.

    A broken service often passes its first check, and crashes or hangs a few seconds later.
    Failures that are already in the status *before* are ignored.
    """

    def unhealthy() -> Blocker | None:
        require(lambda: find_new_failure(before, session.status()))
        return find_failing_check(session, services)

    session.report(f"Watching {', '.join(services)} for {SOAK_S:g} s ...")
    until_s = time.monotonic() + SOAK_S
    while time.monotonic() < until_s:
        require(lambda: find_new_failure(before, session.status()))
        time.sleep(2 * POLL_INTERVAL_S)
    require(unhealthy, warm_up_s(session.cib(), services))


def _why_not_passing(session: ProcedureSession, entry: ConfiguredCheck, node: Node) -> str:
    """Return why the check *entry* is not known to pass on *node*, or "" if it passes.

    Either a result published in a node attribute or a check run on request is accepted, because
    pcsx 0.3 does not publish results, and remote nodes cannot run a check on request.
    """
    published = node.attrs.get(entry.attribute)
    if published == HOLDS:
        return ""
    attempt = try_on_node(session.run, entry, node.name)
    if attempt.holds and not published:
        return ""
    if attempt.holds is False:
        return f"is failing on {node.name} ({attempt.answer})"
    return f"has not passed on {node.name}"
