"""The change history of the CIB, for `history`, `undo` and `redo`.

Each committed change is kept with its author, time, command and patch, up to a limit; older ones
can no longer be undone. A command can make several changes, as a restart does, and these are undone
together. An undo is an ordinary change: the inverse patch is merged into the current CIB, so later
changes to other parts are preserved. Undo skips what agents and the cluster itself wrote. The
daemon stores the history on disk.
"""

from collections import deque
from collections.abc import Iterable
from typing import Final, NamedTuple

from pcsx.catalog.tables import RECORD_PREFIXES
from pcsx.cib.changes.authors import AGENT, is_person
from pcsx.cib.changes.patch import Patch, diff, rebase
from pcsx.cib.changes.replica import Change
from pcsx.cib.changes.undoing import changed_names, rebased_around
from pcsx.cib.document import Cib, Version
from pcsx.cib.properties.options import PASSED_TRIALS
from pcsx.cib.resources import drbd_fences
from pcsx.common.lean import dataclass
from pcsx.errors import Conflict, Failed
from pcsx.text import released_texts
lazy from pcsx.cib.changes.running_state import with_records_of

CHANGES_MAX: Final = 2000
"""Default maximum number of changes."""
REMARK: Final = "  # "
"""Separator between a recorded command and a remark about it."""
_CONFIGURE: Final = released_texts.CONFIGURE_COMMAND.wording()


class RecordedMove(NamedTuple):
    """A `resource move`. *source* or *target* is empty unless it is one known node."""

    resource: str
    source: str
    target: str
    is_promoted: bool


@dataclass(frozen=True, slots=True)
class Record:
    """One committed change, with the facts about the command that made it."""

    change: Change

    @property
    def name(self) -> str:
        """Return the name for `undo` and `history`: the version after the change."""
        version = self.change.version
        return f"{version.admin_epoch}.{version.epoch}"

    @property
    def patch(self) -> Patch:
        """Return the patch of the change."""
        return Patch.from_bytes(self.change.patch)

    @property
    def author(self) -> str:
        """Return the user who made the change, with the node if that is known."""
        return self.change.user + (f"@{self.change.origin}" if self.change.origin else "")

    @property
    def is_by_person(self) -> bool:
        """Return whether a person made the change, and not an agent or the cluster itself."""
        return is_person(self.change.client_id) and not self._is_by_drbd

    @property
    def is_agent_record(self) -> bool:
        """Return whether an agent has only replaced one of its records, which no person reads."""
        words = self.change.command.split()
        names = (word.rpartition("=")[2] for word in words)
        is_record = any(name.startswith((*RECORD_PREFIXES, PASSED_TRIALS)) for name in names)
        return is_record and self.change.client_id.startswith(AGENT)

    @property
    def _is_by_drbd(self) -> bool:
        """DRBD's handlers call cibadmin as a person would. `undo` must not lift their ban."""
        return (
            self.change.command.startswith("cibadmin ")
            and drbd_fences.PREFIX.encode() in self.change.patch
            and drbd_fences.changes_only_fences(self.patch.root)
        )

    @property
    def turns(self) -> tuple[str, str]:
        """("undo" or "redo", the affected change), or two empty strings for any other change.

        This is parsed from the recorded command.
        """
        match self.change.command.split():
            case ["pcsx", ("undo" | "redo") as word, name, *_]:
                return word, name
        return "", ""

    @property
    def command_line(self) -> str:
        """Return the recorded command without its remark."""
        return self.change.command.partition(REMARK)[0]

    @property
    def move(self) -> RecordedMove | None:
        """Return the move that this change is a step of, if any."""
        line, _, remark = self.change.command.partition(REMARK)
        resource, target = released_texts.move_arguments(released_texts.MOVE_COMMAND, line)
        is_promoted = any(word in ("--promoted", "--master") for word in line.split())
        source = released_texts.move_source(remark)
        return RecordedMove(resource, source, target, is_promoted) if resource else None

    @property
    def constrained_resource(self) -> str:
        """Return the resource that this change moved to a node by a lasting constraint, or ""."""
        command = released_texts.CONSTRAINED_MOVE_COMMAND
        resource, target = released_texts.move_arguments(command, self.command_line)
        # Without a node, the word after the resource is the name of an option.
        return resource if target in self.command_line.split() else ""

    def to_json(self) -> dict[str, object]:
        """Return the record for `--json`: its name, author, command, time and changed places."""
        return {
            "id": self.name,
            "wall": self.change.wall,
            "user": self.change.user,
            "origin": self.change.origin,
            "command": self.change.command,
            "digest": self.change.digest,
            "places": list(self.patch.summary()),
        }


class ChangeHistory:
    """The changes in the order in which they were committed, newest last."""

    def __init__(
        self,
        changes: Iterable[Change] = (),
        *,
        limit: int = CHANGES_MAX,
        bytes_max: int | None = None,
    ) -> None:
        """Store the newest of *changes*: at most *limit*, with patches of at most *bytes_max*.

        The newest change is always stored, even if its patch is larger.
        """
        self._records: deque[Record] = deque(maxlen=limit)
        self._bytes_max = bytes_max
        self._bytes = 0
        for change in changes:
            self.add(change)

    def __len__(self) -> int:
        return len(self._records)

    def add(self, change: Change) -> None:
        """Add a committed change. Drop the oldest ones above the limits."""
        assert not self._records or self._records[-1].change.version < change.version
        if len(self._records) == self._records.maxlen:
            self._drop_oldest()
        self._records.append(Record(change))
        self._bytes += len(change.patch)
        while self._bytes_max is not None and self._bytes > self._bytes_max and len(self) > 1:
            self._drop_oldest()  # the newest change stays, however large it is

    def _drop_oldest(self) -> None:
        self._bytes -= len(self._records.popleft().change.patch)

    def newest(self, count: int | None = None) -> list[Record]:
        """Return the newest *count* records, or all, newest first."""
        records = list(reversed(self._records))
        return records if count is None else records[:count]

    def find(self, name: str) -> Record:
        """Return the record *name*: `0.17`, `17`, or `last`. Raise `Failed` if it is unknown."""
        if name == "last" and self._records:
            return self._records[-1]
        for record in reversed(self._records):
            if name in (record.name, str(record.change.version.epoch), str(record.change.version)):
                return record
        raise Failed(
            f"change '{name}' does not exist" if self._records else "no changes have been made yet",
            "To list the changes that can be undone, run: pcsx history --changes"
            if self._records
            else "",
        )

    def commands(self) -> list[list[Record]]:
        """Return the changes grouped by command, in the order of each command's last change."""
        by_command: dict[tuple[str, str], list[Record]] = {}
        for record in self._records:
            key = _command_key(record)
            records = by_command.pop(key, [])  # inserting it again moves the command to the end
            records.append(record)
            by_command[key] = records
        return list(by_command.values())

    def of_command(self, record: Record) -> list[Record]:
        """Return all changes made by the command of *record*, oldest first."""
        key = _command_key(record)
        return [other for other in self._records if _command_key(other) == key]

    def effect(self, present: Cib, record: Record) -> Patch:
        """Return the combined patch of the command of *record*; empty if it reverted all of it."""
        records = self.of_command(record)
        if len(records) == 1:
            return record.patch
        after = before = self.at(present, records[-1].change.version)
        for step in reversed(records):
            before = rebase(before, step.patch.inverse())
        return diff(before, after)

    def to_undo(self, before: Record | None = None) -> Record:
        """Return the newest change made by a person that has not been undone.

        With *before*, return one that is older than that change. Raise `Failed` if there is none.
        """
        active, _ = self._undo_redo_stacks()
        if before is not None:
            active = [record for record in active if record.change.version < before.change.version]
        if not active:
            raise Failed("nothing to undo")
        return active[-1]

    def to_redo(self) -> Record:
        """Return the change that was undone last. Raise `Failed` if other changes followed."""
        _, undone = self._undo_redo_stacks()
        if not undone:
            raise Failed("nothing to redo", "To list the changes, run: pcsx history --changes")
        return undone[-1]

    def _undo_redo_stacks(self) -> tuple[list[Record], list[Record]]:
        """Return the active changes, and the undone ones that can be redone, in order.

        Each command occurs once, with its last change.
        """
        last = {_command_key(record): record for record in self._records}
        by_name = {record.name: last[_command_key(record)] for record in self._records}

        active: list[Record] = []
        undone: list[Record] = []
        for record in self._records:
            action, name = record.turns
            target = by_name.get(name)
            # An undo or redo counts as made by the author of its target.
            if not (target or record).is_by_person:
                continue

            if action == "undo" and target is not None:
                if target in active:
                    active.remove(target)
                undone.append(target)
            elif action == "redo" and target is not None:
                if target in undone:
                    undone.remove(target)
                active.append(target)
            else:
                undone.clear()
                if last[_command_key(record)] is record:
                    active.append(record)

        return active, undone

    def undone(self, present: Cib, name: str) -> Cib:
        """Return *present* without the change *name*.

        Raise `Failed` if it is unknown, and `Conflict` if later changes affect the same places.
        """
        record = self.find(name)
        return self.turned(present, record, record.patch.inverse())

    def turned(self, present: Cib, record: Record, patch: Patch) -> Cib:
        """Apply *patch*, which undoes or redoes *record*, to *present*.

        Values that agents have written since are kept, and so are their records.
        """

        def with_records(cib: Cib, source: Cib) -> Cib:
            return with_records_of(cib, source, lambda: self.names_written_by_agents(present)).cib

        later = (other for other in self._records if other.change.version > record.change.version)
        automatic = [other.patch for other in later if not other.is_by_person]
        try:
            result = rebased_around(present, patch, automatic)
        except Conflict:
            # A record that an agent has changed since must not keep the rest from being undone.
            rewound = with_records(present, self.at(present, record.change.version))
            if rewound == present:
                raise
            result = with_records(rebased_around(rewound, patch, automatic), present)
            if result == present:
                raise
            return result
        kept = with_records(result, present)
        # A change of nothing but records was made by name, and is undone like any other.
        return result if kept == present else kept

    def names_written_by_agents(self, present: Cib) -> set[str]:
        """Return the names of the properties and node attributes that agents have changed."""
        by_agents = (
            record for record in self._records if record.change.client_id.startswith(AGENT)
        )
        return changed_names(present, (record.patch for record in by_agents))

    def deleted_nodes(self) -> dict[str, str]:
        """Return the names of the nodes that these changes deleted, by id."""
        return {
            id: name
            for record in self._records
            if b"<node " in record.change.patch
            for id, name in record.patch.deleted("nodes", "uname")
        }

    def at(self, present: Cib, version: Version) -> Cib:
        """Return the CIB at *version*, by reverting later changes. Raise `Failed` if too old."""
        document = present
        for record in reversed(self._records):
            if record.change.version <= version:
                break
            document = rebase(document, record.patch.inverse())
        if not self._records or self._records[0].patch.base > version:
            raise Failed(f"The history does not go back to {version}")
        return document.with_version(version)


def _command_key(record: Record) -> tuple[str, str]:
    """Return the key that all changes of one command share.

    Each command is a client. In a prompt, one client may run several `configure` commits, each of
    which is a single change.
    """
    line = record.command_line
    return record.change.client_id, (record.name if _CONFIGURE in line else line)
