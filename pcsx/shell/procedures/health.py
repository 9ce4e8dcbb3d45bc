"""The one test of whether services *work* after they have been moved, restarted or changed.

A service works if all its members are running, its health checks pass, no agent reports a critical
state, it answers at its virtual IP if it did before, and all that stays so for `STABLE_S`.
"""

import time
from collections.abc import Callable, Collection
from datetime import UTC, datetime
from functools import partial
from typing import Final

from pcsx.change.impact.rehearsal import ServicePart
from pcsx.change.impact.verification import Scope, find_missing_parts, find_scope
from pcsx.cib.document import Cib
from pcsx.cib.resources.health_checks import HOLDS, ConfiguredCheck, configured
from pcsx.common.health import STABLE_S
from pcsx.common.status_model import Status, StatusFailure, leaves
from pcsx.errors import Failed, NotAuthorised, Refused
from pcsx.pe.health.checks import instances_on
from pcsx.pe.model import Node
from pcsx.pe.transition import REPORTED
from pcsx.protocol import RunMonitors
from pcsx.shell.change.temporary import POLL_INTERVAL_S, RETRY_TIMEOUT_S, retry
from pcsx.shell.nodes.checks import try_on_node
from pcsx.shell.output.running import active_nodes, read_now
from pcsx.shell.procedures.blockers import Blocker, describe_failure
from pcsx.shell.procedures.clients import ClientAccess, find_moving_address
from pcsx.shell.procedures.session import SHORT_WAIT_S, ProcedureSession, require
from pcsx.shell.sources.live import limit_waits
from pcsx.status.agent_health import health_problems

SOAK_S: Final = 15.0
"""Replaces `STABLE_S` where a move has the purpose of testing a node."""


class ServiceWatch:
    """Compares the services that a command affects with their state before it.

    By default, a health check that was not passing is ignored, and so is a failed start if another
    node takes over. A watch that *is_strict* accepts neither.
    """

    def __init__(self, session: ProcedureSession, *, is_strict: bool = False) -> None:
        self.session = session
        self._is_strict = is_strict
        self._status_before = session.status()
        self.cib_before = session.cib()
        self._excused = [] if is_strict else _checks_not_passing(self.cib_before)
        self._accepted_failures: list[StatusFailure] = []
        self._access = ClientAccess(session)
        self.scope = Scope()
        self.accepts_stops = False
        """Whether a service may stop because the configuration leaves it no node."""

    def include(self, named: Collection[str], new: Cib | None = None) -> None:
        """Watch the resources *named*, and those that the uncommitted CIB *new* affects."""
        before = self.cib_before
        run = self.session.run
        if before.tree.find("status/node_state") is None:
            self.session.warn_unchecked("the services", "you may not read their state")
        added = find_scope(before, new or before, named, run.wanted.empty_nodes, datetime.now(UTC))
        self.scope = added._replace(resources=added.resources | self.scope.resources)
        limit_waits(run.source, lambda: self.scope)
        self._access.record(self.scope.resources)

    def require_working(self, limit_s: float, stable_s: float = STABLE_S) -> None:
        """Raise an error unless the services come up within *limit_s*, and stay up."""
        until_s = time.monotonic() + limit_s
        self.require_running(limit_s)
        self.require_serving(until_s - time.monotonic())
        self.require_stable(until_s - time.monotonic(), stable_s)

    def require_running(self, limit_s: float) -> None:
        """Wait for the actions of the services, and raise `Failed` if a member is down then."""
        self.session.settle(limit_s)
        if not self._is_strict:
            self.accept_failures()
        # The cluster can be idle while a promotion is still waiting for its agent.
        awaits_promotion = all(part.is_promoted for part in self._missing_parts())
        patience_s = RETRY_TIMEOUT_S if awaits_promotion else 1
        self._await(self.find_missing, min(patience_s, limit_s))

    def require_serving(self, limit_s: float, reach_s: float = RETRY_TIMEOUT_S) -> None:
        """Wait for the health checks, and then *reach_s* for virtual IPs that move at once."""
        until_s = time.monotonic() + limit_s
        ids = self.scope.resources
        checks = (entry.check for entry in required_checks(self.session.cib(), ids))
        grace_ms = max((c.start_ms + c.interval_ms + c.timeout_ms for c in checks), default=0)
        for find, patience_s in (
            (partial(self._find_failing_check, ids), SHORT_WAIT_S + grace_ms / 1000),
            # Before the critical reports, because a move that fails ends in one.
            (partial(find_moving_address, self.session.run, ids), limit_s),
            (lambda: self.find_missing() or self._find_critical(), RETRY_TIMEOUT_S),
            (partial(self._access.find_blocked, ids), self._access.patience_s(reach_s)),
        ):
            self._await(find, min(patience_s, until_s - time.monotonic()))

    def require_stable(self, limit_s: float, stable_s: float = STABLE_S) -> None:
        """Watch for *stable_s*. A broken program often starts, passes one check, and then exits."""
        if not self.scope.resources:
            return
        until_s = time.monotonic() + stable_s
        while time.monotonic() < until_s:
            require(self._find_new_failure)
            time.sleep(2 * POLL_INTERVAL_S)
        self._run_monitors()
        self.require_serving(limit_s - stable_s)
        for entry in self._excused:
            if entry.resource in self.scope.resources:
                what = f"the health check {entry.check.label} of {entry.resource}"
                self.session.warn_unchecked(what, "it was not passing before")

    def _await(self, find: Callable[[], Blocker | None], limit_s: float) -> None:
        """Wait until *find* finds nothing. Give up at a failure, which a restart would hide."""

        def find_unless_failed() -> Blocker | None:
            require(self._find_new_failure)
            return find()

        require(find_unless_failed, limit_s)

    def new_failures(self) -> list[StatusFailure]:
        """Return the operations of the watched resources that have failed since the watch began."""
        return [
            failure
            for failure in self.session.status()["failures"]
            if failure not in self._status_before["failures"]
            if failure["resource"].partition(":")[0] in self.scope.resources
        ]

    def accept_failures(self) -> None:
        """Judge the services only by the failures that happen from now on."""
        self._accepted_failures = self.new_failures()

    def _find_new_failure(self) -> Blocker | None:
        unhealthy_before = {entry.resource for entry in self._excused}
        for failure in self.new_failures():
            is_excused = failure["task"] == REPORTED and failure["resource"] in unhealthy_before
            if not is_excused and failure not in self._accepted_failures:
                return describe_failure(failure)
        return None

    def _missing_parts(self) -> list[ServicePart]:
        before = self.cib_before
        now = self.session.cib()
        wall = datetime.now(UTC)
        return find_missing_parts(before, now, self.scope, wall, accepts_stops=self.accepts_stops)

    def find_missing(self) -> Blocker | None:
        """Return a member that was up and still should be, but is not."""
        for id, is_promoted in self._missing_parts():
            verb = "was not promoted" if is_promoted else "did not come up"
            return Blocker(f"{id} {verb} on any node", f"pcsx why {id}")
        return None

    def is_serving(self, ids: Collection[str]) -> bool:
        """Return whether the resources *ids* pass their checks and are reachable right now."""
        return not (
            self._find_failing_check(ids)
            or find_moving_address(self.session.run, ids)
            or self._access.find_blocked(ids)
        )

    def _find_failing_check(self, ids: Collection[str]) -> Blocker | None:
        return find_failing_check(self.session, ids, excused=self._excused)

    def _find_critical(self) -> Blocker | None:
        old = _critical_reports(self._status_before)
        new = _critical_reports(self.session.status())
        return next((new[id] for id in new if id in self.scope.resources and id not in old), None)

    def _run_monitors(self) -> None:
        """Run the monitors now, or a crash would go unnoticed for the rest of their interval."""
        cib = self.session.cib()
        ids_by_node = dict[str, list[str]]()
        checked = {entry.resource for entry in required_checks(cib) if entry.check.can_restart}
        for rsc in (rsc for top in read_now(cib).resources for rsc in top.primitives()):
            needs_monitor = (
                rsc.agent[0] not in ("systemd", "stonith") and rsc.base_id not in checked
            )
            if needs_monitor and rsc.base_id in self.scope.resources:
                for node in active_nodes([rsc]):
                    ids_by_node.setdefault(node, []).append(rsc.base_id)

        def find_busy(node: str, *, only_asks: bool = True) -> Blocker | None:
            request = RunMonitors(node, tuple(ids_by_node[node]), only_asks)
            is_busy = retry(lambda: self.session.run.source.call(request))["busy"]
            return Blocker("a monitor is still running") if is_busy else None

        for node in ids_by_node:
            try:
                find_busy(node, only_asks=False)  # this starts the monitors; later calls only poll
                require(partial(find_busy, node), 2 * SHORT_WAIT_S)
            except (Failed, NotAuthorised, Refused) as error:
                self.session.warn_unchecked(
                    f"the latest state of the services on {node}", str(error)
                )


def _critical_reports(status: Status) -> dict[str, Blocker]:
    problems = health_problems(leaves(status["resources"]))
    critical = (problem for problem in problems if problem["severity"] == "critical")
    return {p["resources"][0].partition(":")[0]: Blocker(p["text"], p["next"]) for p in critical}


def required_checks(cib: Cib, ids: Collection[str] | None = None) -> list[ConfiguredCheck]:
    """Return the checks of the primitives *ids*, by default of all, except those that only warn."""
    entries = (entry for entry in configured(cib) if ids is None or entry.resource in ids)
    return [entry for entry in entries if not entry.check.is_warning_only]


def _checks_not_passing(cib: Cib) -> list[ConfiguredCheck]:
    work = read_now(cib)
    return [
        entry
        for entry in required_checks(cib)
        for node in work.nodes
        if instances_on(work, entry, node) and node.attrs.get(entry.attribute) != HOLDS
    ]


def find_failing_check(
    session: ProcedureSession,
    ids: Collection[str] | None = None,
    *,
    but: str = "",
    excused: Collection[ConfiguredCheck] = (),
) -> Blocker | None:
    """Return a check that is not known to pass on its service's node; skip the node *but*."""
    cib = session.cib()
    work = read_now(cib)
    for entry in (entry for entry in required_checks(cib, ids) if entry not in excused):
        for node in work.nodes:
            is_running = any(rsc.managed for rsc in instances_on(work, entry, node))
            if is_running and node.name != but and (why := _why_not_passing(session, entry, node)):
                text = f"the health check {entry.check.label} of {entry.resource} {why}"
                return Blocker(text, f"pcsx resource check run {entry.resource}")
    return None


def _why_not_passing(session: ProcedureSession, entry: ConfiguredCheck, node: Node) -> str:
    """Return why *entry* is not known to pass on *node*. Without a published result, run it."""
    published = node.attrs.get(entry.attribute)
    if published == HOLDS:
        return ""
    attempt = try_on_node(session.run, entry, node.name)
    if attempt.holds and not published:
        return ""
    if attempt.holds is False:
        return f"is failing on {node.name} ({attempt.answer})"
    return f"has not passed on {node.name}"
