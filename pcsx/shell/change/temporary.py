"""A temporary change: one that lasts only as long as the command that made it.

The command reverts it, even after an error or a signal. If the command is killed or its node is
lost, the cluster does (`daemon/changes/unconfirmed_changes.py`). Both leave alone any setting that
has been overwritten meanwhile. An administrator who sets the same value would not overwrite
anything, so temporary changes use the equivalent spellings below, which no other command writes.
"""

import os
import signal
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Final

from pcsx.cib.changes.written_settings import (
    WrittenSetting,
    reverted,
    revertible,
    temporary_settings,
)
from pcsx.errors import Conflict, NoCluster, NoQuorum, NotAuthorised, PcsxError, Refused
from pcsx.protocol import Confirm
lazy from pcsx.cib.document import Cib
lazy from pcsx.shell.change.waiting import wait_only_for_affected
lazy from pcsx.shell.core.run import Run

STOPPED: Final = "STOPPED"
STANDBY: Final = "ON"
MARGIN_S: Final = 60.0
"""Added to a command's time limit, so that the cluster does not revert a change before it does."""
RETRY_TIMEOUT_S: Final = 60.0
"""The time limit for things that normally take seconds, such as an election or a health check."""
POLL_INTERVAL_S: Final = 0.5


@contextmanager
def temporary_change(run: Run, edit: Callable[[Cib], Cib], limit_s: float) -> Iterator[None]:
    """Commit *edit*, and revert it at the end of the block, which takes at most *limit_s*.

    Neither commit is guarded, so the caller first passes the whole operation to `outage_guard.py`.
    """
    if run.drop_option("confirmed"):  # undoing the revert would make the change permanent
        run.warn("--confirmed has no effect, because this command reverts its own changes.")
    settings: list[WrittenSetting] = []

    def recorded_edit(base: Cib) -> Cib:
        new = edit(base)
        settings[:] = temporary_settings(base, new)
        return new

    def undo(base: Cib) -> Cib:
        return reverted(base, revertible(base, settings))

    run.source.hold_changes()
    change_name = ""
    with interruptible():
        try:
            try:
                if run.change(recorded_edit, undo_s=limit_s + MARGIN_S):
                    change_name = f"{run.cib().version.admin_epoch}.{run.cib().version.epoch}"
            except Refused, Conflict, NotAuthorised:
                settings.clear()  # nothing was committed; after any other error, that is unknown
                raise
            if not run.verification:
                wait_only_for_affected(run, run.wanted)
            yield
        except BaseException:
            with suppress(PcsxError):  # report the first error; the cluster reverts the change
                if settings:
                    revert(run, undo, change_name)
            raise
        revert(run, undo, change_name)


def revert(run: Run, undo: Callable[[Cib], Cib], name: str) -> None:
    """Commit *undo*, and end the timer of the unconfirmed change *name*, if that is known."""
    # The former configuration may have errors that were accepted with --force.
    commit_step(run, undo, force=("*",))
    if name:
        with suppress(PcsxError):  # the timer finds nothing left to undo
            run.source.call(Confirm(name))


def commit_step(
    run: Run, edit: Callable[[Cib], Cib], undo_s: float | None = None, force: tuple[str, ...] = ()
) -> str:
    """Commit a step of a procedure without a review, and return the name of the change.

    *edit* may be called repeatedly. With *undo_s*, the change is temporary.
    """

    def attempt() -> str:
        base = run.source.newest()
        if (new := edit(base)) == base:
            return ""
        version = run.source.commit(base, new, run.command, force=force, confirm_s=undo_s)
        run.mark_changed()
        run.mark_acted()
        return f"{version.admin_epoch}.{version.epoch}"

    run.reread()
    return retry(attempt)


def retry[T](call: Callable[[], T], limit_s: float = RETRY_TIMEOUT_S) -> T:
    """Return the result of *call*, retrying after conflicts or while daemon or quorum are down."""
    until_s: float | None = None
    while True:
        try:
            return call()
        except Conflict, NoCluster, NoQuorum:
            until_s = until_s or time.monotonic() + limit_s
            if time.monotonic() >= until_s:
                raise
        time.sleep(POLL_INTERVAL_S)


def interruptible() -> AbstractContextManager[None]:
    """Treat SIGTERM and SIGHUP like Ctrl-C. Ignore further signals, so that cleanup can finish."""
    signals = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

    def interrupt(*_: object) -> None:
        for number in signals:
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    return _handling(signals, interrupt)


@contextmanager
def abortable() -> Iterator[None]:
    """Let a further Ctrl-C or SIGTERM end a part of the cleanup that may take minutes."""
    signals = (signal.SIGINT, signal.SIGTERM)
    with _handling(signals, signal.default_int_handler, even_if_ignored=True):
        yield


def outliving_terminal() -> AbstractContextManager[None]:
    """Carry on without output after SIGTERM or SIGHUP, if the cluster cannot finish the job."""

    def discard_output(*_: object) -> None:
        # Writing to a terminal that is gone would raise an error.
        with open(os.devnull, "wb") as null:
            for stream in (1, 2):
                os.dup2(null.fileno(), stream)

    return _handling((signal.SIGTERM, signal.SIGHUP), discard_output)


@contextmanager
def _handling(
    signals: Iterable[signal.Signals],
    handler: Callable[..., None],
    *,
    even_if_ignored: bool = False,
) -> Iterator[None]:
    """Install *handler* for those *signals* that are not being ignored, as under nohup."""
    is_main_thread = threading.current_thread() is threading.main_thread()
    previous_handlers = {number: signal.getsignal(number) for number in signals if is_main_thread}
    try:
        for number, previous in previous_handlers.items():
            if even_if_ignored or previous != signal.SIG_IGN:
                signal.signal(number, handler)
        yield
    finally:
        for number, previous in previous_handlers.items():
            signal.signal(number, previous)
