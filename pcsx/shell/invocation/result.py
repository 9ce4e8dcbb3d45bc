"""Print how a command has ended: its error, the preview of a dry run, or the object of `--json`."""

import json
import sys
from collections.abc import Callable
from datetime import datetime
from typing import Final

from pcsx.errors import NoCluster, PcsxError, Refused, Severity
from pcsx.shell.core.run import Run
from pcsx.text.redact import redacted, redacted_value
lazy from pcsx.cib.document import Cib
lazy from pcsx.shell.agents.secrets import private_names
lazy from pcsx.shell.base.envelope import add_result, new_envelope
lazy from pcsx.shell.base.envelope_model import Envelope
lazy from pcsx.shell.base.error_text import error_lines
lazy from pcsx.shell.foreign.not_running import STATUS, not_running, pacemaker_hint
lazy from pcsx.shell.preview import change
lazy from pcsx.shell.preview.change import Difference, PlanStep

WOULD_CHANGE: Final = 2
"""The exit status of a dry run with `--exit-code` that would change something."""
BUG: Final = 70
"""The exit status for a bug in pcsx."""


def finish(run: Run, error: PcsxError | None) -> int:
    """Print the remaining output of *run*, including *error*, and return the exit status."""
    error = run.final_error(error)
    run.end_progress()

    status = run.exit_status if error is None else error.exit_status
    if isinstance(error, NoCluster):
        status = _report_no_cluster(run, error)
    if error is None and run.flag("dry-run") and run.flag("exit-code") and run.changed:
        status = WOULD_CHANGE

    if run.as_json:
        print(json.dumps(_json_result(run, error, status), ensure_ascii=False))
    elif error is not None:
        _print_error(run, error)
    elif run.flag("dry-run") and run.before is not None:
        run.print("\n".join(change.outlook_lines(*_difference_and_plan(run, run.before))))
    sys.stdout.flush()
    return status


def print_bug(run: Run, text: str) -> None:
    """Report a bug in pcsx."""
    if run.as_json:
        value = {"code": "internal-error", "message": text, "hint": "", "facts": {}}
        envelope = new_envelope(exit_status=BUG, changed=run.has_acted)
        print(json.dumps({**envelope, "ok": False, "error": value}))
    else:
        print(f"Error: {text}", file=sys.stderr)


def _report_no_cluster(run: Run, error: NoCluster) -> int:
    """Add what users of Pacemaker, pcs and crm expect to *error*, and return the exit status."""
    if run.is_live and (hint := pacemaker_hint()):
        error.advice = hint
    if text := not_running(run.argv):
        print(f"Error: {text}", file=sys.stderr)
        return STATUS
    return error.exit_status


def _print_error(run: Run, error: PcsxError) -> None:
    sys.stdout.flush()
    for line in error_lines(error, run.private):
        print(run.reword(line), file=sys.stderr)
    if sys.stderr.isatty() and (codes := _specific_codes(error)):
        print(f"For details, run: pcsx explain {' '.join(codes)}", file=sys.stderr)


def _specific_codes(error: PcsxError) -> list[str]:
    """Return the error codes that say more than "refused" or "failed"."""
    if isinstance(error, Refused):
        codes = [f.code for f in error.findings if f.severity is Severity.ERROR]
    else:
        codes = [error.code]
    return [code for code in dict.fromkeys(codes) if code not in ("failed", "refused", "usage")]


def _difference_and_plan(run: Run, before: Cib) -> tuple[Difference, list[PlanStep]]:
    """Return the difference that all changes made and, in a dry run, the planned actions."""
    after = run.cib()
    steps = []
    if run.flag("dry-run"):
        steps = change.plan(before, after, datetime.now().astimezone())
    return change.difference(before, after, private_names(run, before, after)), steps


def _json_result(run: Run, error: PcsxError | None, status: int) -> Envelope:
    envelope = new_envelope(
        exit_status=status,
        changed=run.has_acted if error is not None else run.changed,
        findings=[redacted_value(finding.to_json(), run.private) for finding in run.findings],
    )

    if error is not None:
        envelope["ok"] = False
        envelope["error"] = redacted_value(error.to_json(), run.private)
    elif run.before is not None:
        preview = change.as_json(*_difference_and_plan(run, run.before))
        envelope["diff"] = preview["diff"]
        envelope["plan"] = preview["plan"]
        envelope["warnings"] = [
            redacted(finding.text, run.private)
            for finding in run.findings
            if finding.severity is Severity.WARNING
        ]

    data = run.data
    if run.pacemaker is not None:
        envelope["pacemaker"] = run.pacemaker
        data = _reworded(data, run.reword)
    return add_result(envelope, data, "\n".join(run.printed))


def _reworded(value: object, reword: Callable[[str], str]) -> object:
    """Return the JSON *value* with *reword* applied to each of its strings."""
    if isinstance(value, dict):
        return {key: _reworded(item, reword) for key, item in value.items()}
    if isinstance(value, list):
        return [_reworded(item, reword) for item in value]
    return reword(value) if isinstance(value, str) else value
