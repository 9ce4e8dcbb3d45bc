"""`--wait`: wait until the affected resources are in the state that the command asked for."""

import time
from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from typing import Final

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.errors import Failed, Finding, PcsxError, Severity, TimedOut
from pcsx.shell.base.called import is_called
from pcsx.shell.change.shortfalls import Shortfalls
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.core.wanted import WantedState
from pcsx.shell.preview.explain import CibExplanation
from pcsx.shell.sources.live import limit_waits

PROMOTION_TIMEOUT_S: Final = 60.0
"""How long to wait, once the cluster is idle, for an agent to request promotion, in seconds."""
POLL_S: Final = 1.0
LISTED_MAX: Final = 20
"""The maximum number of resources that the error lists."""


def wait_for_wanted(run: Run, spent_s: float = 0.0) -> None:
    """Wait for the state that *run* has asked for since its last wait, or raise an error.

    Every modifying command with `--wait` calls this, whether or not it changed anything. There is
    nothing to wait for in a dry run, on a file or after a read-only command. *spent_s* is the part
    of the time limit that is already used. With `--rollback`, this also keeps or undoes the change.
    """
    with run.verification.concluding() if run.verification else nullcontext():
        if run.wait_s is not None or not run.verification:
            _require_wanted(run, spent_s)


def _require_wanted(run: Run, spent_s: float) -> None:
    # `changed` is None after a read-only command.
    if run.changed is None or run.intent & (Intent.WAITS_ITSELF | Intent.LOCAL):
        return
    if run.flag("dry-run") or not run.is_live or run.wanted.is_verified:
        return

    run.require_newest()
    if run.changed:
        run.mark_acted()

    wanted = run.pop_wanted()
    if Intent.ANNOTATES not in run.intent:
        wanted.name_arguments(run.words[len(run.path) :])
    wanted.only_warns = is_called("pcs", "crm")

    now, findings = _wait_until_idle(run, wanted, run.wait_s or WAIT_S, spent_s)
    errors = _errors(findings)
    run.judge(
        finding for finding in findings if finding not in errors and finding not in run.findings
    )

    if errors:
        lines = list(dict.fromkeys(error.text for error in errors))
        more = [f"and {len(lines) - LISTED_MAX} more"] if len(lines) > LISTED_MAX else []
        text = "\n".join([*lines[:LISTED_MAX], *more])
        raise Failed(text, errors[0].hint or _explain(now, errors[0].subject))


def wait_only_for_affected(run: Run, wanted: WantedState) -> None:
    """Have `run.settle` ignore unrelated services. Scripts for pcs and crm expect it not to."""
    after = run.cib()
    wanted.is_repeated = not run.changed
    if not is_called("pcs", "crm"):
        limit_waits(
            run.source, cache(lambda: Shortfalls(wanted, after, after, datetime.now(UTC)).scope)
        )


def require_members(run: Run, id: str) -> None:
    """Raise `Failed` if a member of the service *id* is down, even if it was before the command."""
    wanted = WantedState()
    cib = run.source.cib()
    wanted.names.add(id)
    for error in _errors(Shortfalls(wanted, cib, cib, datetime.now(UTC)).findings()):
        if not (run.force or is_called("pcs", "crm")):
            raise Failed(error.text, error.hint or _explain(cib, error.subject))
        run.warn(error.text)


def _wait_until_idle(
    run: Run, wanted: WantedState, wait_s: float, spent_s: float
) -> tuple[Cib, list[Finding]]:
    """Wait until the cluster is idle, and return its CIB and how it differs from *wanted*.

    Another change may arrive just after the cluster became idle, so errors count only if they are
    found twice in a row.
    """
    began = time.monotonic() - spent_s
    after = run.cib()
    previous_result = None
    wait_only_for_affected(run, wanted)

    while True:
        try:
            run.settle(max(began + wait_s - time.monotonic(), POLL_S))
        except TimedOut as error:
            raise replace(error, seconds=wait_s) from None

        now = run.source.cib()
        shortfalls = Shortfalls(wanted, after, now, datetime.now(UTC))
        findings = shortfalls.findings()
        errors = _errors(findings)
        waited_s = time.monotonic() - began

        if not errors or waited_s >= wait_s:
            return now, findings
        if shortfalls.awaits_promotion() and waited_s < PROMOTION_TIMEOUT_S:
            time.sleep(POLL_S)
        elif previous_result == (now.version.epoch, errors):
            return now, findings
        previous_result = now.version.epoch, errors


def _errors(findings: list[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.severity is Severity.ERROR]


def _explain(cib: Cib, id: str) -> str:
    """Return the reason for the state of *id*, and the command that prints it again."""
    command = f"pcsx why {id}"
    try:
        reasons = CibExplanation(cib, datetime.now().astimezone()).of_resource(id)
    except PcsxError:
        return command
    return "\n".join([*reasons, command])
