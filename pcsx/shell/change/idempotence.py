"""`--idempotent`: succeed when creating what already exists, or deleting what is already gone.

If a command fails because an object exists, it is run again as a trial, on an in-memory copy of the
configuration without that object. That shows the object that the command would create, which is
then compared with the existing one. So every command that creates an object with an id is
idempotent without code of its own.
"""

import re
from collections.abc import Callable
from typing import Final

from pcsx.change.intent import Intent
from pcsx.cib.changes.equivalence import added, completed, is_like, replaced, unwrapped, without
from pcsx.cib.edit.placing import placed_like
from pcsx.cib.edit.tree import by_id
from pcsx.errors import Different, Failed, FailureCause, Finding, PcsxError, Refused, Severity
from pcsx.shell.agents.secrets import private_names
from pcsx.shell.core.run import Run
from pcsx.shell.preview import change
from pcsx.shell.sources.memory import MemorySource
lazy from pcsx.cib.document import Cib
lazy from pcsx.protocol import Request
lazy from pcsx.shell.sources.source import Source

CLONED: Final = "already-cloned"
RECIPIENT: Final = "recipient-exists"
EXISTS_CODES: Final = frozenset(("id-exists", "constraint-duplicate", CLONED, RECIPIENT))
UNCHANGED_CODES: Final = frozenset(("level-exists", "role-assigned"))


class IdempotentSource(MemorySource):
    """The source of a trial run: the configuration is in memory, other requests are forwarded."""

    def __init__(self, real: Source, cib: Cib) -> None:
        """Start with *cib*."""
        super().__init__(cib)
        self.live = real.live
        self._real = real

    def call[ReplyT](self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Send the request to the real source."""
        return self._real.call(request, timeout_s)


def resolve_idempotent(
    run: Run, error: PcsxError, rerun: Callable[[Run], None]
) -> PcsxError | None:
    """Return None if the requested state exists or was reached, or else the remaining error.

    *rerun* runs the same command with another `Run`, without output.
    """
    if isinstance(error, Failed) and error.cause == FailureCause.NOTHING_TO_CHANGE:
        run.mark_no_change()
        return None
    if not isinstance(error, Refused):
        return error

    errors = [finding for finding in error.findings if finding.severity is Severity.ERROR]
    codes = {finding.code for finding in errors}
    if not codes:
        return error

    if Intent.DELETES in run.intent and all(_is_not_found(code) for code in codes):
        return _delete_existing(run, errors, rerun)
    if codes <= UNCHANGED_CODES:
        _report_unchanged(run, errors)
        return None
    # The existing object may have caused the other errors, so ignore them.
    if existing := [finding for finding in errors if finding.code in EXISTS_CODES]:
        return _compare_existing(run, existing, rerun)
    return error


def _is_not_found(code: str) -> bool:
    return code.startswith(("no-such-", "not-in-", "not-a-clone", "not-a-group"))


def _report_unchanged(run: Run, findings: list[Finding]) -> None:
    run.require_newest()
    run.mark_no_change()
    for finding in findings:
        run.note(f"Nothing to do: {finding.text}", code=finding.code, subject=finding.subject)


def _delete_existing(
    run: Run, errors: list[Finding], rerun: Callable[[Run], None]
) -> PcsxError | None:
    """Delete those of the named objects that exist, when some of them do not."""
    # Find the repeated argument in the usage line, such as "ID..." in "TAG ID...".
    repeated = re.fullmatch(r"([A-Z ]*?) ?\[?[A-Z]+\]?\.\.\.", _usage_of_arguments(run))
    fixed_count = len(repeated[1].split()) if repeated else len(run.arguments)
    remaining = run.arguments[fixed_count:]

    # A trial may stop at its first unknown name, so repeat it without those.
    while (absent := {finding.subject for finding in errors}) & set(remaining):
        remaining = [word for word in remaining if word not in absent]
        if not remaining:
            break
        trial, trial_source = _make_trial_run(run, run.cib())
        trial.begin([word for word in trial.argv if word not in absent])
        try:
            rerun(trial)
        except Refused as error:
            if not all(_is_not_found(finding.code) for finding in error.findings):
                raise
            errors = [*errors, *error.findings]
        else:
            run.wanted.expectations.extend(trial.wanted.expectations)
            run.change(lambda _: trial_source.cib())  # noqa: B023

    _report_unchanged(run, errors)
    return None


def _usage_of_arguments(run: Run) -> str:
    return " ".join(run.usage.split()[1 + len(run.path) :])


def _make_trial_run(run: Run, cib: Cib) -> tuple[Run, IdempotentSource]:
    """Return a copy of the invocation that works on *cib* in memory."""
    trial_source = IdempotentSource(run.source, cib)
    # Drop --dry-run and --wait, which may be abbreviated.
    words = [word for word in run.argv if not word.startswith(("--dry", "--wai"))]
    trial = Run(words, source=trial_source)
    return trial, trial_source


def _compare_existing(
    run: Run, errors: list[Finding], rerun: Callable[[Run], None]
) -> PcsxError | None:
    """Compare the existing objects with the requested ones, and apply `--update` if they differ."""
    present = run.cib()
    ids = [_id_of(run, finding) for finding in errors]
    cloned = [finding.subject for finding in errors if finding.code == CLONED]

    # Without the existing objects, the command shows what it would have created.
    without_objects = unwrapped(without(present, [id for id in ids if id not in cloned]), cloned)
    trial, trial_source = _make_trial_run(run, without_objects)
    rerun(trial)
    run.wanted.expectations.extend(trial.wanted.expectations)  # the real run failed before that
    requested = trial_source.cib()
    new_ids = added(without_objects, requested)

    changed = present
    for id in ids:
        # The trial may have generated another id for the object.
        if by_id(requested.tree, id) is not None:
            trial_id = id
        else:
            trial_id = new_ids[0] if len(new_ids) == 1 else ""
        current = by_id(changed.tree, id)
        desired = by_id(requested.tree, trial_id)
        if current is None or desired is None or current.tag != desired.tag:
            return Refused(errors)

        before = run.option("before")
        after = run.option("after")
        changed = placed_like(changed, requested, id, before=before, after=after)
        requested = completed(changed, requested, id, trial_id)
        if not is_like(changed, requested, id, trial_id):
            changed = replaced(changed, requested, id, trial_id)

    if changed == present:
        _report_unchanged(run, errors)
    else:
        require_update(run, ids[0], present, changed)
        run.change(lambda _: changed)
    return None


def _id_of(run: Run, finding: Finding) -> str:
    """Return the id of the existing object; a recipient is named by its alert and its value."""
    alert = by_id(run.cib().tree, run.arguments[0]) if finding.code == RECIPIENT else None
    recipients = () if alert is None else alert.iterfind("recipient")
    ids = (
        str(recipient.get("id"))
        for recipient in recipients
        if recipient.get("value") == finding.subject
    )
    return next(ids, finding.subject)


def require_update(run: Run, id: str, present: Cib, changed: Cib) -> None:
    """Raise `Different` if *changed* alters the existing object *id* without `--update`."""
    if changed != present and not run.flag("update"):
        lines = change.difference(present, changed, private_names(run, present, changed)).lines
        raise Different(id, "\n".join(f"  {line}" for line in lines))
