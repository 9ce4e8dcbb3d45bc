"""The recent changes that removed resources or order constraints, as part of the ledger.

Every member derives them from the committed changes. A new DC therefore stops removed resources in
the same order as the last one would have, whatever became of the command that removed them.
"""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from pcsx.cib.changes.replica import Change
from pcsx.cib.document import Cib
from pcsx.cib.resources.removals import Removal, removal_of

ENTRIES_MAX: Final = 1000
BYTES_MAX: Final = 4 << 20
"""The oldest entries beyond these limits are dropped. 4 MiB hold several thousand primitives."""
_STRUCTURE: Final = (b"<primitive", b"<bundle", b"<rsc_order", b"<resource_ref", b"<obj_ref")
"""A patch without any of these neither adds nor removes a resource or an order."""


class LoggedRemoval(NamedTuple):
    """The *removal* of a log entry, made at *wall* (ISO 8601), and its XML as *text*."""

    index_in_log: int
    wall: str
    text: str
    removal: Removal


class RemovalLog:
    """The removals, oldest first."""

    def __init__(self, rows: Iterable[tuple[int, str, str]] = (), gone: Iterable[str] = ()) -> None:
        """Start empty, or with the two lists of `to_json`."""
        self.entries = [
            LoggedRemoval(index, wall, text, Removal.from_text(text)) for index, wall, text in rows
        ]
        self.gone = set(gone)
        """The ids that these entries have removed, and that have not been added again."""

    def to_json(self) -> tuple[list[tuple[int, str, str]], list[str]]:
        """Return the arguments with which to create an equal log."""
        return [(index, wall, text) for index, wall, text, _ in self.entries], sorted(self.gone)

    def record(self, index: int, change: Change, before: Cib, after: Cib) -> None:
        """Store what *change*, the log entry *index*, has removed from *before*."""
        if not any(tag in change.patch for tag in _STRUCTURE):
            return
        removal = removal_of(before, after)
        self.gone.difference_update(removal.added)
        if not (removal.removed or removal.orders):
            return
        self.gone.update(removal.removed)
        text = removal.to_text()
        self.entries.append(LoggedRemoval(index, change.wall, text, removal))
        size = sum(len(entry.text) for entry in self.entries)
        count = len(self.entries)
        while len(self.entries) > 1 and (len(self.entries) > ENTRIES_MAX or size > BYTES_MAX):
            size -= len(self.entries.pop(0).text)
        if len(self.entries) < count:
            self.gone &= {id for entry in self.entries for id in entry.removal.removed}

    def unfinished(
        self, histories: Iterable[str], is_recent: Callable[[LoggedRemoval], bool]
    ) -> list[LoggedRemoval]:
        """Return the removals that may still have something to stop, oldest first.

        These are the ones that have removed one of the names in *histories*, or a resource that
        was still waiting for such a one. A change that has dropped orders between remaining
        resources leaves no trace in the histories, and counts while it *is_recent*.
        """
        names = set(histories) if self.gone else ()
        # The removed resources that some node still has a history of. `db:1` counts as `db`.
        left = self.gone.intersection(name.partition(":")[0] for name in names)
        # The orders of an earlier removal of the same name would restart unrelated resources.
        newest = {id: entry for entry in self.entries if left for id in entry.removal.removed}
        unfinished = []
        for entry in self.entries:
            if left and any(id in left and newest[id] is entry for id in entry.removal.removed):
                left.update(entry.removal.added)
                unfinished.append(entry)
            elif is_recent(entry) and entry.removal.orders_remaining_resources:
                unfinished.append(entry)
        return unfinished
