"""`--wait`: wait until the cluster is at rest, and is in the state that the command asked for."""

from __future__ import annotations

import time
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.errors import Failed, Finding, PcsxError, Severity, TimedOut
from pcsx.shell.core.called import is_called
from pcsx.shell.core.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.core.wanted import LOCAL, WAITS_ITSELF, WantedState, is_among
from pcsx.shell.preview.explain import CibExplanation
from pcsx.shell.shortfalls import Shortfalls

PROMOTION_S: Final = 60.0
"""Longest wait at rest for an agent to ask for promotion, in seconds."""
POLL_S: Final = 1.0
NAMED_MAX: Final = 20
"""Most resources that the error names."""


def wait_for_wanted(run: Run, spent_s: float = 0.0) -> None:
    """Wait for the state that *run* has asked for since its last wait, or raise an error.

    Every changing command with `--wait` ends here, whether or not it changed anything. A dry run, a
    file and a command that only reads have nothing to wait for. *spent_s* of the limit are over.
    """
    path = run.path or tuple(run.words[:1])
    if run.changed is None or is_among(path, (*WAITS_ITSELF, *LOCAL)):
        return
    if run.flag("dry-run") or not run.is_live:
        return
    run.require_newest()
    run.has_acted |= run.changed
    wanted, run.wanted = run.wanted, WantedState()
    wanted.name_arguments(path, run.words[len(path) :])
    wanted.only_warns = is_called("pcs", "crm")
    now, findings = _at_rest(run, wanted, run.wait_s or WAIT_S, spent_s)
    errors = _errors(findings)
    run.judge(each for each in findings if each not in errors and each not in run.findings)
    if errors:
        lines = list(dict.fromkeys(error.text for error in errors))
        more = [f"and {len(lines) - NAMED_MAX} more"] if len(lines) > NAMED_MAX else []
        text = "\n".join([*lines[:NAMED_MAX], *more])
        raise Failed(text, errors[0].hint or _why(now, errors[0].subject))


def _at_rest(
    run: Run, wanted: WantedState, wait_s: float, spent_s: float
) -> tuple[Cib, list[Finding]]:
    """Return the cluster at rest, and its findings.

    Another change may arrive right after the rest, so errors count only if they are found twice.
    """
    began, after = time.monotonic() - spent_s, run.cib()
    last = None
    while True:
        try:
            run.settle(max(began + wait_s - time.monotonic(), POLL_S))
        except TimedOut as error:
            raise replace(error, seconds=wait_s) from None
        now = run.source.cib()
        shortfalls = Shortfalls(wanted, after, now, datetime.now(UTC))
        findings = shortfalls.findings()
        errors, waited_s = _errors(findings), time.monotonic() - began
        if not errors or waited_s >= wait_s:
            return now, findings
        if shortfalls.awaits_promotion() and waited_s < PROMOTION_S:
            time.sleep(POLL_S)
        elif last == (now.version.epoch, errors):
            return now, findings
        last = now.version.epoch, errors


def _errors(findings: list[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.severity is Severity.ERROR]


def _why(cib: Cib, id: str) -> str:
    """Return the reason for the state of *id*, and the command that prints it again."""
    command = f"pcsx why {id}"
    try:
        reasons = CibExplanation(cib, datetime.now().astimezone()).of_resource(id)
    except PcsxError:
        return command
    return "\n".join([*reasons, command])
