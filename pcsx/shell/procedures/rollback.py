"""Verify a change, and roll it back unless the services that it affects work (`health.py`).

Drains and moves do this by default. Any other change does it with `--rollback`, or if the guard
could not check it. It stays unconfirmed meanwhile, so the cluster undoes it if the command dies.
"""

import io
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, redirect_stderr, suppress
from dataclasses import replace
from functools import partial
from typing import Final

from pcsx.cib.changes import patch
from pcsx.cib.changes.written_settings import reverted, revertible, whole_change
from pcsx.cib.document import Cib
from pcsx.cib.state.status import bare
from pcsx.errors import Conflict, Failed, Finding, NotAuthorised, PcsxError, TimedOut
from pcsx.protocol import Cleanup, Confirm
from pcsx.shell.base.called import is_called
from pcsx.shell.change.shortfalls import changed_ids
from pcsx.shell.change.temporary import RETRY_TIMEOUT_S, abortable, interruptible, retry, revert
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.procedures.blockers import describe_failure
from pcsx.shell.procedures.health import ServiceWatch
from pcsx.shell.procedures.leaving import reporting_fencings
from pcsx.shell.procedures.relocation import MOVE_TIMEOUT_S, Relocator
from pcsx.shell.procedures.session import SHORT_WAIT_S, ProcedureSession, require
from pcsx.shell.sources.live import LiveSource

CATCH_UP_S: Final = 15.0
"""How long an interrupted command waits for a former primary to become promotable again."""


def is_verified(run: Run) -> bool:
    """Return whether a move or restart must work. `--force` accepts a stop, as pcs and crm do."""
    is_exempt = (run.force or is_called("pcs", "crm")) and run.rollback_s is None
    return run.is_live and not is_exempt and not run.flag("dry-run")


@contextmanager
def verified(run: Run, *, accepts_stops: bool = False) -> Iterator[None]:
    """Verify the moves that the block makes, and warn if a node is fenced meanwhile."""
    verification = None
    if is_verified(run):
        verification = Verification(run, run.wait_s or WAIT_S, only_moves=True)
        verification.watch.accepts_stops = accepts_stops
    with reporting_fencings(run), verification.concluding() if verification else nullcontext():
        yield


class Verification:
    """The changes of one command. If it *only_moves* services, a failure is the node's fault."""

    def __init__(
        self, run: Run, limit_s: float, *, only_moves: bool = False, is_strict: bool = False
    ) -> None:
        self._run = run
        self._only_moves = only_moves
        self._session = ProcedureSession(run, is_procedure=False)
        self._until_s = time.monotonic() + limit_s
        self.watch = ServiceWatch(self._session, is_strict=is_strict)
        self._unconfirmed: dict[str, Callable[[Cib], Cib]] = {}
        """The edit that undoes each change that is not temporary, by the change's name."""
        self._needs_verifying = False
        self._final_check: Callable[[], None] = lambda: None
        if isinstance(run.source, LiveSource):
            run.source.mark_verified()

    @property
    def _remaining_s(self) -> float:
        return max(self._until_s - time.monotonic(), 1)

    def check_finally(self, check: Callable[[], None]) -> None:
        """Have `verify` call *check* once the services work."""
        self._final_check = check

    def prepare_commit(self, base: Cib, new: Cib) -> float:
        """Watch the services of the next change; return when the cluster must undo it."""
        self.watch.include({*self._run.wanted.names, *changed_ids(base, new)}, new)
        # A lease reverts only settings, and would cut short the time given with --confirmed.
        if self._only_moves and not self._run.confirm_s:
            self._run.source.hold_changes()
        return self._remaining_s + 4 * SHORT_WAIT_S  # later than this command, to avoid a race

    def add(self, base: Cib, new: Cib, *, is_temporary: bool) -> None:
        """Record a committed change. A temporary one is reverted by its command."""
        self._needs_verifying = True
        if not is_temporary:
            undo = partial(_without_change, bare(base), bare(new.with_version(base.version)))
            self._unconfirmed[f"{new.version.admin_epoch}.{new.version.epoch}"] = undo

    def verify(self) -> None:
        """Raise an error unless the services work. If they do, no later error rolls back."""
        if self._needs_verifying:
            self.watch.require_working(self._remaining_s)
            self._final_check()
            if self._only_moves:  # otherwise `wait_for_wanted` has reported them
                self._run.wanted.mark_verified(not self._run.wanted.expectations)
                for why, hint in map(describe_failure, self.watch.new_failures()):
                    self._run.warn(why, hint=hint)
        self._needs_verifying = False

        if self._run.confirm_s:  # the user has the last word
            return
        while self._unconfirmed:
            name, undo = self._unconfirmed.popitem()
            try:
                retry(partial(self._run.source.call, Confirm(name)))
            except Failed:  # somebody has confirmed it, or the cluster has given up on this command
                cib = self._session.cib()
                is_already_undone = undo(cib) == cib
                if is_already_undone:
                    raise Failed(f"change {name} was undone meanwhile", "pcsx history") from None

    @contextmanager
    def concluding(self) -> Iterator[None]:
        """Keep the changes if the block succeeds and the services work, else roll back."""
        self._run.verify_with(self)
        with interruptible():
            try:
                yield
                self.verify()
            except (PcsxError, KeyboardInterrupt) as error:
                if self._needs_verifying:
                    raise self._fail(error) from None
                raise
            finally:
                self._run.end_verification()

    def _fail(self, error: PcsxError | KeyboardInterrupt) -> BaseException:
        """Roll back, and return *error* with the outcome."""
        with suppress(OSError):  # the terminal may be gone, which must not end the rollback
            hint = " (press Ctrl-C to stop waiting)" if os.isatty(0) else ""
            self._session.report(f"Rolling back ...{hint}")
        if isinstance(error, KeyboardInterrupt):
            with redirect_stderr(io.StringIO()):
                outcome = self._roll_back(error)
            self._run.judge([outcome])
            return error
        outcome = self._roll_back(error)
        self._run.findings.append(outcome)
        if isinstance(error, TimedOut):  # it keeps its exit status
            return replace(error, advice=outcome.text)
        # The hint ends with a command. Before that, it may explain a state that has passed.
        return Failed(str(error), "\n".join([outcome.text, *error.hint.splitlines()[-1:]]))

    def _roll_back(self, cause: BaseException) -> Finding:
        """Undo the changes, restore the services, and return the outcome."""
        lines = []
        try:
            # Read this first, because undoing a change may also clear its failures.
            for why, _ in map(describe_failure, self.watch.new_failures()[:1]):
                if why != str(cause):
                    lines.append(f"{why[0].upper()}{why[1:]}.")

            for name, undo in reversed(self._unconfirmed.items()):
                revert(self._run, undo, name)
            lines.append("The change has been rolled back.")
            if not self._only_moves:
                self._clear_failures()

            self._run.source.hold_changes()
            homes = self._restore_services(is_interrupted=isinstance(cause, KeyboardInterrupt))

            places = self._session.places()
            for id, home in homes.items():
                for node in places.get(id, ()):
                    stays = "" if node == home else f" It is not moved back to {home}."
                    lines.append(f"{id} is running on {node}.{stays}")
            for id in sorted({failure["resource"] for failure in self.watch.new_failures()}):
                lines.append(f"Once the cause is fixed, run: pcsx resource cleanup {id}")
        except PcsxError as error:
            lines.append(f"The rollback is incomplete: {error}.")
            if not self._only_moves:
                lines.append("Data that a service has changed meanwhile is not rolled back.")
            for id in sorted({failure["resource"] for failure in self.watch.new_failures()}):
                lines.append(f"To read the output of {id}, run: pcsx logs {id}")
            return Finding.warning("rollback-incomplete", "", "\n".join(lines))
        return Finding.warning("rolled-back", "", "\n".join(lines))

    def _restore_services(self, *, is_interrupted: bool) -> dict[str, str]:
        """Bring the services back, and return their former nodes. A signal ends the wait.

        Raise an error unless they pass the same test as the change had to.
        """
        catch_up_s = CATCH_UP_S if is_interrupted else None
        try:
            with abortable() if is_interrupted else nullcontext():
                homes = Relocator(self._session).restore(self.watch, catch_up_s)

                # The cluster is idle while it waits out a lost node.
                self._session.settle(RETRY_TIMEOUT_S)
                require(self.watch.find_missing, RETRY_TIMEOUT_S)

                # The former version may start and then exit, as on data that has been migrated.
                self.watch.accept_failures()
                self.watch.require_working(MOVE_TIMEOUT_S)
        except KeyboardInterrupt:
            if not is_interrupted:
                raise  # the exit status must show the signal
            raise Failed("it was interrupted, so check the services with pcsx status") from None
        return homes

    def _clear_failures(self) -> None:
        """Clear the failures that the change has caused, because the nodes are not at fault."""
        failures = self.watch.new_failures()
        # After a failed stop the resource may still be active, so a cleanup could run it twice.
        unsafe = {failure["resource"] for failure in failures if failure["task"] == "stop"}
        for failure in (failure for failure in failures if failure["resource"] not in unsafe):
            cleanup = Cleanup(failure["resource"], failure["node"], strict=True)
            with suppress(Failed, NotAuthorised):  # the outcome names the failures that remain
                retry(partial(self._run.source.call, cleanup))


def _without_change(base: Cib, new: Cib, cib: Cib) -> Cib:
    """Return *cib* without the change from *base* to *new*, but with those that others made."""
    if settings := whole_change(base, new):
        return reverted(cib, revertible(cib, settings))
    try:
        return patch.rebase(cib, patch.diff(new, base))
    except Conflict:  # retrying would not help
        raise Failed("the change conflicts with a later one, so it is still in effect") from None
