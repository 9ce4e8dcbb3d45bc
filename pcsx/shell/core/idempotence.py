"""`--idempotent`: creating what exists, or deleting what does not exist, is a success.

If a command fails because an object exists, it is run again in memory, on a copy of the
configuration without that object. The result is what the command wants, and it is compared with the
existing object. So all commands that create an object with an id become idempotent without a second
version of their code.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from pcsx.cib.edit.tree import by_id
from pcsx.cib.equivalence import added, completed, is_like, replaced, unwrapped, without
from pcsx.errors import Different, Finding, PcsxError, Refused, Severity
from pcsx.shell.core.run import Run
from pcsx.shell.preview import change
from pcsx.shell.sources.memory import MemorySource

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.protocol import Request
    from pcsx.shell.core.context import Source

CLONED: Final = "already-cloned"
EXISTS: Final = frozenset(("id-exists", "constraint-duplicate", CLONED))
SAME: Final = frozenset(
    ("in-group", "level-exists", "recipient-exists", "role-assigned", "already-a-clone")
)
GONE_VERBS: Final = frozenset(
    ("delete", "remove", "clear", "unassign", "unclone", "ungroup", "del", "rm")
)
MANY: Final = frozenset(
    (
        "alert delete", "alert remove", "constraint delete", "constraint remove",
        "resource delete", "resource remove", "stonith delete", "stonith remove", "tag delete",
        "tag remove",
    )
)  # fmt: skip
"""Commands that take any number of ids and delete each of them separately."""


class IdempotentSource(MemorySource):
    """A configuration in memory; other requests go to the real source."""

    def __init__(self, real: Source, cib: Cib) -> None:
        """Start with *cib*."""
        super().__init__(cib)
        self.live = real.live
        self._real = real

    def call(self, request: Request, timeout_s: float | None = None) -> dict[str, Any]:
        """Send the request to the real source."""
        return self._real.call(request, timeout_s)


def settled(run: Run, error: PcsxError, again: Callable[[Run], None]) -> PcsxError | None:
    """Return the errors that remain: None if the requested state exists or was made.

    *again* repeats the command for another `Run`, without output.
    """
    if not isinstance(error, Refused):
        return error
    errors = [finding for finding in error.findings if finding.severity is Severity.ERROR]
    codes = {finding.code for finding in errors}
    if not codes:
        return error
    if _is_deleting(run) and all(_is_gone(code) for code in codes):
        return _delete_others(run, errors, again)
    if codes <= SAME:
        _leave(run, errors)
        return None
    if there := [finding for finding in errors if finding.code in EXISTS]:
        return _compare(run, there, again)  # the existing object may have caused the other errors
    return error


def _is_deleting(run: Run) -> bool:
    return bool(GONE_VERBS & set(run.path or run.words[:2]))


def _is_gone(code: str) -> bool:
    return code.startswith(("no-such-", "not-in-", "not-a-clone", "not-a-group"))


def _leave(run: Run, findings: list[Finding]) -> None:
    run.require_newest()
    run.changed = bool(run.changed)
    for finding in findings:
        run.note(f"Nothing to do: {finding.text}", code=finding.code, subject=finding.subject)


def _delete_others(
    run: Run, errors: list[Finding], again: Callable[[Run], None]
) -> PcsxError | None:
    """Delete the objects that exist if some of those named do not."""
    missing = {finding.subject for finding in errors}
    left = [word for word in run.words[2:] if word not in missing and not word.startswith("-")]
    if left and " ".join(run.words[:2]) in MANY:
        twin, paper = _twin(run, run.cib())
        twin.argv = [word for word in run.argv if word not in missing]
        again(twin)
        run.change(lambda _: paper.cib())
    _leave(run, errors)
    return None


def _twin(run: Run, cib: Cib) -> tuple[Run, IdempotentSource]:
    """Return a copy of the invocation that works on *cib* in memory."""
    paper = IdempotentSource(run.source, cib)
    words = [word for word in run.argv if not word.startswith(("--dry", "--wai"))]
    twin = Run(words, source=paper)
    twin.wanted.expectations = run.wanted.expectations  # the command ended before it added them
    return twin, paper


def _compare(run: Run, errors: list[Finding], again: Callable[[Run], None]) -> PcsxError | None:
    """Return None if the existing objects are as requested, or were made so by `--update`."""
    ids = [finding.subject for finding in errors]
    present = run.cib()
    ground = without(present, [f.subject for f in errors if f.code != CLONED])
    ground = unwrapped(ground, [f.subject for f in errors if f.code == CLONED])
    twin, paper = _twin(run, ground)
    again(twin)
    wished = paper.cib()
    new = added(ground, wished)
    for id in ids:
        name = id if by_id(wished.tree, id) is not None else new[0] if len(new) == 1 else ""
        if not name or by_id(present.tree, id) is None:
            return Refused(errors)
        wished = completed(present, wished, id, name)
        if is_like(present, wished, id, name):
            continue
        changed = replaced(present, wished, id, name)
        if not run.flag("update"):
            lines = change.difference(present, changed).lines
            return Different(id, "\n".join(f"  {line}" for line in lines))
        run.change(lambda _, changed=changed: changed)  # type: ignore[misc]
        present = run.cib()
    if not run.changed:
        _leave(run, errors)
    return None
