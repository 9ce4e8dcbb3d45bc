"""Verify a change, and roll it back unless the services that it affects are healthy in time.

Drains and moves do this by default, and any other change with `--rollback`. The change stays
unconfirmed until it is verified, so the cluster undoes it if the command is killed.
"""

from __future__ import annotations

import io
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import (
    AbstractContextManager,
    contextmanager,
    nullcontext,
    redirect_stderr,
    suppress,
)
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from pcsx.cib import patch
from pcsx.cib.document import Cib
from pcsx.cib.settings import reverted, revertible, whole_change
from pcsx.cib.status import bare
from pcsx.errors import Conflict, Failed, Finding, PcsxError, TimedOut
from pcsx.protocol import Cleanup, Confirm
from pcsx.readiness.rehearsal import ServicePart, serving_nodes
from pcsx.readiness.verification import (
    AffectedServices,
    broken_resources,
    members_of_services,
    with_change,
)
from pcsx.shell.change.shortfalls import changed_ids
from pcsx.shell.change.temporary import interruptible
from pcsx.shell.core.called import is_called
from pcsx.shell.core.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.output.running import read_now
from pcsx.shell.procedures import blockers, health
from pcsx.shell.procedures.clients import ClientAccess
from pcsx.shell.procedures.drill_plan import places_of
from pcsx.shell.procedures.relocation import MOVE_TIMEOUT_S, Relocator
from pcsx.shell.procedures.session import (
    RETRY_TIMEOUT_S,
    SHORT_WAIT_S,
    ProcedureSession,
    require,
    retry,
)
from pcsx.shell.sources.live import LiveSource, fail_counts


def verified(run: Run) -> AbstractContextManager[None]:
    """Verify the moves that the block makes. `--force` accepts a stop, as pcs and crm do."""
    is_exempt = (run.force or is_called("pcs", "crm")) and run.rollback_s is None
    if is_exempt or run.flag("dry-run") or not run.is_live:
        return nullcontext()
    run.verification = Verification(run, only_moves=True)
    return run.verification.concluding()


class Verification:
    """The changes of one command. If it *only_moves* services, a failure is the node's fault."""

    def __init__(self, run: Run, *, only_moves: bool = False) -> None:
        self._run, self._only_moves = run, only_moves
        self._session = ProcedureSession(run, is_procedure=False)
        self._until_s = time.monotonic() + (run.wait_s or WAIT_S)
        self._before, self._cib_before = self._session.status(), self._session.cib()
        self._affected, self._access = AffectedServices(), ClientAccess(self._session)
        self._unconfirmed: dict[str, tuple[Cib, Cib]] = {}
        """The configuration before and after each change that is not temporary, by its name."""
        self.final_check: Callable[[], None] = lambda: None
        failed = fail_counts(self._cib_before)
        self._broken = broken_resources(self._cib_before, failed, datetime.now(UTC))
        self._excuse_broken(except_for=run.words)

    def _excuse_broken(self, *, except_for: Collection[str]) -> None:
        """Ignore the services that were failing already, unless the command is about them."""
        if self._broken and isinstance(source := self._run.source, LiveSource):
            self._broken -= members_of_services(self._cib_before, except_for, datetime.now(UTC))
            source.broken = self._run.wanted.broken = self._broken

    @property
    def _remaining_s(self) -> float:
        return max(self._until_s - time.monotonic(), 1)

    def prepare_commit(self, base: Cib, new: Cib) -> float:
        """Have the cluster recognise the next change; return when it must undo it."""
        self._access.record_ports(self._affected_with(base, new).services)
        if isinstance(source := self._run.source, LiveSource):
            source.mark_verified()
        # A lease reverts only settings, and would cut short the time given with --confirmed.
        if self._only_moves and not self._run.confirm_s:
            source.hold_changes()
        return self._remaining_s + 4 * SHORT_WAIT_S  # later than this command, to avoid a race

    def add(self, base: Cib, new: Cib, *, is_temporary: bool) -> None:
        """Watch the services of a committed change. A temporary one is reverted by its command."""
        if not is_temporary:
            name = f"{new.version.admin_epoch}.{new.version.epoch}"
            self._unconfirmed[name] = bare(base), bare(new.with_version(base.version))
        self._affected = self._affected_with(base, new)
        if isinstance(source := self._run.source, LiveSource):
            source.verified = frozenset(part.primitive for part in self._affected.parts)
        self._excuse_broken(except_for=changed_ids(base, new))

    def _affected_with(self, base: Cib, new: Cib) -> AffectedServices:
        return with_change(self._affected, base, new, changed_ids(base, new), datetime.now(UTC))

    @contextmanager
    def concluding(self) -> Iterator[None]:
        """Keep the changes if the block succeeds and the services are healthy, else roll back."""
        with interruptible():
            try:
                yield
                self._require_health()
                # Stopping a replica affects no service directly, but can block its primary.
                if self._unconfirmed or self._affected.services:
                    self._access.require_unchanged(self._remaining_s)
                self.final_check()
            except (PcsxError, KeyboardInterrupt) as error:
                if self._unconfirmed or self._affected.services:
                    raise self._fail(error) from None
                raise
            finally:
                self._run.verification = None
        # With --confirmed, the user has the last word.
        for name, change in () if self._run.confirm_s else self._unconfirmed.items():
            try:
                retry(partial(self._run.source.call, Confirm(name)))
            except Failed:  # somebody has confirmed it, or the cluster has given up on this command
                if _without_change(*change, cib := self._session.cib()) == cib:
                    raise Failed(f"change {name} was undone meanwhile", "pcsx history") from None

    def _require_health(self) -> None:
        if not (services := sorted(self._affected.services)):
            return
        self._require_running(self._remaining_s)
        if not self._only_moves:
            # A wrong parameter often lets a service start and then exit. And after a restart on the
            # same node, the published result of a health check may still be the previous one.
            time.sleep(min(SHORT_WAIT_S, self._remaining_s))
        excused = health.checks_not_passing(self._cib_before)
        find_failing = partial(health.find_failing_check, self._session, services, excused=excused)
        limit_s = min(health.warm_up_s(self._session.cib(), services), self._remaining_s)
        require(lambda: self._find_missing() or find_failing(), limit_s)

    def _require_running(self, limit_s: float) -> None:
        self._session.settle(limit_s)
        # The cluster can be idle while a promotion is still waiting for its agent.
        awaits_promotion = all(part.is_promoted for part in self._missing_parts())
        require(self._find_missing, min(RETRY_TIMEOUT_S if awaits_promotion else 1, limit_s))

    def _missing_parts(self) -> list[ServicePart]:
        return sorted(self._affected.parts.difference(serving_nodes(read_now(self._session.cib()))))

    def _find_missing(self) -> blockers.Blocker | None:
        for id, is_promoted in self._missing_parts():
            verb = "was not promoted" if is_promoted else "did not come up"
            return blockers.Blocker(f"{id} {verb} on any node", f"pcsx why {id}")
        return None

    def _fail(self, error: PcsxError | KeyboardInterrupt) -> BaseException:
        """Roll back, and return *error* with the outcome."""
        with suppress(OSError):  # the terminal may be gone, which must not end the rollback
            self._session.report("Rolling back ...")
        if isinstance(error, KeyboardInterrupt):
            with redirect_stderr(io.StringIO()):
                outcome = self._roll_back()
            self._run.judge([outcome])
            return error
        self._run.findings.append(outcome := self._roll_back())
        if isinstance(error, TimedOut):  # it keeps its exit status
            return replace(error, advice=outcome.text)
        # The hint ends with a command. Before that, it may explain a state that has passed.
        return Failed(str(error), "\n".join([outcome.text, *error.hint.splitlines()[-1:]]))

    def _roll_back(self) -> Finding:
        """Undo the changes, restore the services, and return the outcome."""
        session, lines = self._session, []
        places = places_of(self._cib_before, datetime.now(UTC))
        services = sorted(self._affected.services)
        homes = {id: places[id][0] for id in services if len(places.get(id, ())) == 1}
        try:
            # Read this first, because undoing a change may also clear its failures.
            if failure := blockers.find_new_failure(self._before, session.status(), self._broken):
                lines.append(f"{failure.why[0].upper()}{failure.why[1:]}.")
            self._undo()
            lines.append("The change has been rolled back.")
            self._run.source.hold_changes()
            Relocator(session, MOVE_TIMEOUT_S).restore(self._before, homes, self._access)
            self._require_running(RETRY_TIMEOUT_S)
            places = session.places()
            for id, home in homes.items():
                for node in places.get(id, ()):
                    stays = "" if node == home else f" It is not moved back to {home}."
                    lines.append(f"{id} is running on {node}.{stays}")
        except PcsxError as error:
            lines.append(f"The rollback is incomplete: {error}.")
            return Finding.warning("rollback-incomplete", "", "\n".join(lines))
        return Finding.warning("rolled-back", "", "\n".join(lines))

    def _undo(self) -> None:
        """Undo the changes, and clear the failures that they have caused on good nodes."""
        call = self._run.source.call
        for name, change in reversed(self._unconfirmed.items()):
            # The former configuration may have errors that were accepted with --force.
            self._session.commit(partial(_without_change, *change), force=("*",))
            with suppress(PcsxError):  # the timer finds nothing left to undo
                call(Confirm(name))
        failures = blockers.new_failures(self._before, self._session.status())
        ids = set() if self._only_moves else {part.primitive for part in self._affected.parts}
        # After a failed stop the resource may still be active, so a cleanup could run it twice.
        ids -= {failure["resource"] for failure in failures if failure["task"] == "stop"}
        for failure in (failure for failure in failures if failure["resource"] in ids):
            with suppress(Failed):  # the node is offline
                retry(partial(call, Cleanup(failure["resource"], failure["node"], strict=True)))


def _without_change(base: Cib, new: Cib, cib: Cib) -> Cib:
    """Return *cib* without the change from *base* to *new*, but with those that others made."""
    if settings := whole_change(base, new):
        return reverted(cib, revertible(cib, settings))
    try:
        return patch.rebase(cib, patch.diff(new, base))
    except Conflict:  # retrying would not help
        raise Failed("the change conflicts with a later one, so it is still in effect") from None
