"""Recommend `--idempotent` when a command fails because its object already exists."""

from dataclasses import replace
from typing import Final

from pcsx.errors import FORCE_ADVICE, Finding, PcsxError, Refused, Severity
from pcsx.shell.base.called import is_called
from pcsx.shell.core.run import Run

HINT: Final = "To accept what already exists, add --idempotent. To change it, also add --update."
_CODES: Final = frozenset(
    (
        "id-exists",
        "id-taken",
        "constraint-duplicate",
        "already-cloned",
        "already-a-clone",
        "recipient-exists",
        "level-exists",
        "role-assigned",
        "check-exists",
        "operation-twice",
        "in-group",
        "in-tag",
        "in-this-cluster",
        "in-a-cluster",
    )
)


def recommend_idempotent(run: Run, error: PcsxError) -> PcsxError:
    """Return *error* with that hint, and without `--force`, which could only create a duplicate."""
    # Scripts for pcs and crm compare the messages, and the originals lack the option.
    if not isinstance(error, Refused) or run.flag("idempotent") or is_called("pcs", "crm"):
        return error
    if not any(map(_is_repeat, error.findings)):
        return error
    return Refused([_reword(finding, keeps_force=run.as_json) for finding in error.findings])


def _is_repeat(finding: Finding) -> bool:
    return finding.severity is Severity.ERROR and finding.code in _CODES


def _reword(finding: Finding, *, keeps_force: bool) -> Finding:
    return replace(
        finding,
        text=finding.text.replace(FORCE_ADVICE, ""),
        hint=f"{HINT}\n{finding.hint}".strip() if _is_repeat(finding) else finding.hint,
        force=finding.force if keeps_force else "",
    )
