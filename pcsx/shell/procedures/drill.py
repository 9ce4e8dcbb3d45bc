"""Run a failover drill: move or fence as planned, measure the downtime, and move back.

A service's *home* is the node that it was running on when the drill was planned. Every step ends
with all services back on their home nodes, even if the step failed.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from math import inf
from typing import TypedDict

from pcsx.change.impact.planner import PlannedOperation
from pcsx.cib.edit.procedures import with_drill_scores, without_drill_scores
from pcsx.cib.resources.health_checks import Check
from pcsx.common.health import STABLE_S
from pcsx.errors import Failed, PcsxError, TimedOut
from pcsx.readiness.reach_ratings import never_reached_problem
from pcsx.shell.change.temporary import RETRY_TIMEOUT_S, retry
from pcsx.shell.core.run import Run
from pcsx.shell.output.running import primitive_ids
from pcsx.shell.procedures import blockers
from pcsx.shell.procedures.blockers import Blocker, ProcedureStatus
from pcsx.shell.procedures.clients import VERDICT_S, await_verdicts, describe_silence
from pcsx.shell.procedures.drill_plan import (
    FENCE,
    MOVE,
    DrillPlan,
    DrillStep,
    Places,
    next_return,
    scores_for,
)
from pcsx.shell.procedures.fencing import fence_node
from pcsx.shell.procedures.health import SOAK_S, ServiceWatch, required_checks
from pcsx.shell.procedures.lock import DisruptionLock
from pcsx.shell.procedures.outages import OutageMeter, find_downtime_check
from pcsx.shell.procedures.relocation import MOVE_TIMEOUT_S, Relocator
from pcsx.shell.procedures.session import SHORT_WAIT_S, ProcedureSession, require
from pcsx.shell.procedures.slot_guard import find_slot_loss

DrillRow = TypedDict(
    "DrillRow",
    {
        "action": str,
        "node": str,
        "service": str,
        "from": str,
        "passed": bool,
        "took_s": float,
        "outage_s": float | None,
        "measured_by": str,
    },
)
"""The result of one step for one service. `outage_s` is None if no health check measured it."""


class Drill:
    """One drill. `rows` has one result for each step and each service that the step moved."""

    def __init__(self, session: ProcedureSession) -> None:
        self.rows: list[DrillRow] = []
        self.results: dict[tuple[str, str], bool] = {}
        """Whether a service worked on a node that it was moved to, by (service, node)."""
        self._session = session
        self._limit_s = session.run.wait_s or MOVE_TIMEOUT_S
        self._downtime_checks: dict[str, Check | None] = {}
        self._lock = DisruptionLock(session.run)
        self._relocator = Relocator(session, self._limit_s)

    @contextmanager
    def exclusive(self) -> Iterator[None]:
        """Hold the lock, and remove the temporary constraints on exit."""
        with closing(self._lock):
            self._take_lock()
            self._session.commit(without_drill_scores)  # left over from a drill that was killed
            try:
                yield
            finally:
                self._relocator.remove_scores()

    def _take_lock(self) -> None:
        try:
            self._lock.acquire(SHORT_WAIT_S)
        except TimedOut:
            if holder := self._lock.describe_holder():
                raise Failed(holder, "pcsx lock list") from None
            raise

    def require_failover_ready(self, limit_s: float = 0, *, fences: bool = False) -> None:
        """Raise `Failed` unless the cluster is ready for a failover within *limit_s*.

        If readiness is still being computed, wait for that first. A standby on which a virtual IP
        was unreachable matters only if the next step *fences*, because a move is how to retest it.
        """

        def find_unknown_readiness() -> Blocker | None:
            status = self._session.status(retests_reach=not fences)
            return _find_blocker(status) if status["reserve"]["state"] == "unknown" else None

        require(find_unknown_readiness, RETRY_TIMEOUT_S)
        require(lambda: _find_blocker(self._session.status(retests_reach=not fences)), limit_s)

    def require_reached(self, plan: DrillPlan) -> None:
        """Raise `Failed` if a service of *plan* does not answer even before it is moved."""
        cib = self._session.cib()
        services = {id for step in plan.steps for id in step.services}
        members = {member for id in services for member in primitive_ids(cib, id)}

        for id, reach in await_verdicts(self._session.run, members, self._limit_s).items():
            if reach["state"] in ("idle", "reached"):
                continue

            what = f"whether clients can reach {id}"
            if reach["state"] == "unprobed":
                self._session.warn_unchecked(what, "no other node may probe it")
            elif not reach["port"]:  # a firewall may admit nothing but the service's own traffic
                self._session.warn_unchecked(what, describe_silence(reach).why)
            elif reach["was_reached"]:
                raise Failed(*describe_silence(reach))
            else:
                problem = never_reached_problem(id, reach)
                raise Failed(
                    f"the drill would prove nothing, because {id} is unreachable already",
                    f"{problem['text']}\n{problem['next']}",
                )

    def carry_out(self, plan: DrillPlan) -> None:
        """Run each step and move the services home again. Raise the first failure."""
        for step in plan.steps:
            self.require_failover_ready(fences=step.action == FENCE)
            retry(self._take_lock)
            self._require_homes(plan)
            require(partial(self._find_slot_loss, step))

            watch = self._watch(step)
            try:
                self._run_step(step, watch)
                self._move_home(plan, step)
            except PcsxError as error:
                self._recover(plan, step, watch)
                raise Failed(
                    f"{step.text}: {error}. {self._describe_locations(step)}", error.hint
                ) from None
            except KeyboardInterrupt:
                with suppress(PcsxError):
                    self._relocator.restart_stranded(watch, plan.homes)
                raise
        self._require_homes(plan)

    def _find_slot_loss(self, step: DrillStep) -> Blocker | None:
        cib = self._session.cib()
        if step.action == FENCE:
            return find_slot_loss(cib, PlannedOperation(cib, fenced=(step.node,)))

        id = step.services[0]
        scores = scores_for(cib, datetime.now(UTC), id, step.node)
        if isinstance(scores, str):  # the step itself waits, or reports why it cannot move
            return None
        return find_slot_loss(cib, PlannedOperation(with_drill_scores(cib, id, *scores)))

    def _watch(self, step: DrillStep) -> ServiceWatch:
        watch = ServiceWatch(self._session, is_strict=True)
        watch.include(step.services)
        return watch

    def _recover(self, plan: DrillPlan, step: DrillStep, watch: ServiceWatch) -> None:
        """Move the services home after *step* has failed, ignoring any further errors."""
        with suppress(PcsxError):
            self._relocator.restart_stranded(watch, plan.homes)
        with suppress(PcsxError):
            self._move_home(plan, step)
        with suppress(PcsxError):  # moving home may have failed in the same way
            self._relocator.restart_stranded(watch, plan.homes)

    def _describe_locations(self, step: DrillStep) -> str:
        places = self._session.places()
        return " ".join(
            f"{id} is running on {', '.join(places.get(id, ())) or 'no node'}."
            for id in step.services
        )

    def _require_homes(self, plan: DrillPlan) -> None:
        places = self._session.places()
        for id, home in plan.homes.items():
            if places.get(id) != (home,):
                raise Failed(f"{id} is no longer running on {home}", f"pcsx why {id} --on {home}")

    def _move_home(self, plan: DrillPlan, after: DrillStep) -> None:
        returned: list[str] = []
        errors: list[PcsxError] = []
        try:
            while step := next_return(plan, after, self._session.places(), returned):
                returned.append(step.services[0])
                try:
                    self._run_step(step, self._watch(step))
                except Failed as error:  # the other services must still be moved home
                    errors.append(
                        Failed(f"could not move back to {step.node}: {error}", error.hint)
                    )
        finally:
            self._relocator.remove_scores()
        if errors:
            raise errors[0]
        self._session.settle(self._limit_s)

    def _run_step(self, step: DrillStep, watch: ServiceWatch) -> None:
        self._session.report(f"{step.text[0].upper()}{step.text[1:]} ...")
        if step.action == FENCE:
            self._measure(step, watch, lambda: self._fence(step.node))
            self._session.report(f"Waiting for {step.node} to rejoin ...")
            require(lambda: self._find_offline(step.node), self._limit_s)
            self._session.settle(self._limit_s)
            self.require_failover_ready(RETRY_TIMEOUT_S)
            retry(self._take_lock)
        else:
            id = step.services[0]
            scores = self._relocator.find_scores(id, step.node)
            self._measure(step, watch, lambda: self._relocator.set_scores(id, scores))

    def _fence(self, node: str) -> None:
        """Run `pcsx stonith fence`, without its output."""
        inner = Run(["stonith", "fence", node], source=self._session.run.source)
        inner.take({"json": True, "wait": str(round(self._limit_s))})
        fence_node(inner, node)
        self._session.run.mark_acted()

    def _find_offline(self, node: str) -> Blocker | None:
        if blockers.is_online(self._session.status(), node):
            return None
        return Blocker(f"{node} has not rejoined after {self._limit_s:g} s")

    def _measure(self, step: DrillStep, watch: ServiceWatch, act: Callable[[], object]) -> None:
        """Call *act*, wait until the services of *step* respond again, and add their `rows`."""
        cib = self._session.cib()
        sources = self._session.places()
        for id in step.services:
            if id not in self._downtime_checks:
                self._downtime_checks[id] = find_downtime_check(cib, id)
        meters = {
            id: OutageMeter(check) for id in step.services if (check := self._downtime_checks[id])
        }

        for meter in meters.values():
            meter.start()
        began_s = time.monotonic()
        settled_s = None
        has_passed = False

        def remaining_s() -> float:
            """Return what `--wait` leaves, but at least the time for one more probe."""
            return max(began_s + (self._session.run.wait_s or inf) - time.monotonic(), 1)

        try:
            act()
            self._session.settle(self._limit_s)
            settled_s = time.monotonic()
            watch.require_running(self._limit_s)
            if step.action != FENCE:
                self._relocator.require_arrival(step.services[0], step.node)

            # Once the service works on its node, waiting longer would only prolong the outage.
            probe_ms = max((meter.check.timeout_ms for meter in meters.values()), default=0)
            reach_s = max(SHORT_WAIT_S + probe_ms / 1000, VERDICT_S)
            checks = required_checks(cib, watch.scope.resources)
            is_checked = any(not entry.check.is_of_network for entry in checks)
            watch.require_serving(remaining_s(), reach_s if is_checked else RETRY_TIMEOUT_S)
            reach_s = min(reach_s, remaining_s())
            require(lambda: _find_silent_meter(meters, settled_s), reach_s)
            watch.require_stable(
                remaining_s(), SOAK_S if is_checked and step.action == MOVE else STABLE_S
            )
            has_passed = True
        finally:
            self._record_results(step, sources, has_passed=has_passed)
            took_s = (settled_s or time.monotonic()) - began_s
            if not has_passed:
                time.sleep(0.2)  # let the meters see whether the service is already back

            for id in step.services or ("",):
                service_meter = meters.get(id)
                self.rows.append(
                    {
                        "action": step.action,
                        "node": step.node,
                        "service": id,
                        "from": ", ".join(sources.get(id, ())),
                        "passed": has_passed,
                        "took_s": round(took_s, 2),
                        "outage_s": round(service_meter.end(), 2) if service_meter else None,
                        "measured_by": service_meter.check.label if service_meter else "",
                    }
                )

    def _record_results(self, step: DrillStep, sources: Places, *, has_passed: bool) -> None:
        if step.action != FENCE:
            self.results |= {(id, step.node): has_passed for id in step.services}
            return
        with suppress(PcsxError):  # the step's own error matters more
            places = self._session.places()
            for id in step.services:
                targets = {*places.get(id, ())} - {*sources.get(id, ())}
                self.results |= {(id, node): has_passed for node in targets}


def _find_silent_meter(meters: dict[str, OutageMeter], since_s: float) -> Blocker | None:
    """Return a service whose downtime is still being counted at *since_s*."""
    for id, meter in meters.items():
        if meter.last_success_s < since_s:
            return Blocker(f"{id} is not responding at {meter.check.label}: {meter.last_error}")
    return None


def _find_blocker(status: ProcedureStatus) -> Blocker | None:
    return blockers.find_active_update(status) or blockers.find_readiness_problem(status)
