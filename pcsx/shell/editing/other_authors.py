"""Merge what other users have committed into a working copy, and report who changed what."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Final

from pcsx.cib.editable import unseal
from pcsx.common.lean import dataclass
from pcsx.errors import Conflict, PcsxError
from pcsx.shell.agents.secrets import private_names
from pcsx.shell.history.changes import format_record, history_of
from pcsx.shell.preview import change
lazy from pcsx.cib.changes.history import Record
lazy from pcsx.cib.document import Cib
lazy from pcsx.shell.editing.session import Session

_LISTED_MAX: Final = 5
"""The maximum number of other users' changes in one message."""


@dataclass(eq=False)
class BothChanged(Conflict):
    """Both this user and others changed the definitions listed in `where`; *details* says how."""

    details: tuple[str, ...] = ()

    def __str__(self) -> str:
        lead = f"someone else also changed {self.where}; nothing was committed"
        return "\n".join((lead, *self.details))

    @property
    def hint(self) -> str:
        return (
            "In pcsx shell, run 'merge mine' to keep your values or 'merge theirs' to accept the "
            "other user's values. All other changes from both sides are kept."
        )


def catch_up(session: Session) -> None:
    """Merge the newest configuration and status into *session*, and report others' changes.

    Raises `BothChanged` on a conflict, or `NoQuorum` if this node's copy may be stale.
    """
    base = session.base
    present = session.read_again(newest=True)
    if conflicts := session.merge(present):
        details = tuple(_conflict_details(session, present, conflicts))
        raise BothChanged(str(base.version), str(present.version), ", ".join(conflicts), details)
    _report_merged(session, base)


def follow(session: Session, *, quietly: bool = False) -> None:
    """Like `catch_up`, but without waiting or raising. The next commit reports any problem."""
    base = session.base
    with suppress(PcsxError):
        present = session.read_again(newest=False)
        # Do not merge from a copy that may be stale (`doubt`). `merge` returns the conflicts.
        if not (session.run.source.doubt or session.merge(present) or quietly):
            _report_merged(session, base)


def _report_merged(session: Session, base: Cib) -> None:
    user_changes = [
        record for record in _changes_between(session, base, session.base) if record.is_by_person
    ]
    if user_changes:
        session.run.note(
            "These changes were committed in the meantime and have been merged into your working "
            "copy:",
            code="merged",
        )
        for line in _format_changes(user_changes):
            session.run.note(line, code="merged")


def _changes_between(session: Session, base: Cib, present: Cib) -> list[Record]:
    """Return the changes from *base* to *present* that the history shows this user."""
    first = base.version
    last = present.version
    if (first.admin_epoch, first.epoch) != (last.admin_epoch, last.epoch):
        with suppress(PcsxError):
            records = reversed(history_of(session.run).newest())
            return [record for record in records if first < record.change.version <= last]
    return []


def _format_changes(records: list[Record]) -> Iterator[str]:
    if len(records) > _LISTED_MAX:
        yield f"  {len(records) - _LISTED_MAX} earlier changes are not shown; see history --changes"
    yield from (f"  {format_record(record)}" for record in records[-_LISTED_MAX:])


def _conflict_details(session: Session, present: Cib, names: Collection[str]) -> Iterator[str]:
    """Yield who changed the definitions *names*, and how the two sides differ in them."""
    records = _changes_between(session, session.base, present)
    summaries = {record.name: " ".join(record.patch.summary()) for record in records}
    relevant = [
        entry for entry in records if any(f"'{name}'" in summaries[entry.name] for name in names)
    ]
    yield from _format_changes(relevant or records)
    mine, theirs = (session.merged_with(present, mine_wins=wins) for wins in (True, False))
    private = private_names(session.run, theirs, mine)
    if not unseal(mine).same(unseal(theirs)):
        yield "Theirs (-) and yours (+):"
        yield from (f"  {line}" for line in change.difference(theirs, mine, private).lines)
