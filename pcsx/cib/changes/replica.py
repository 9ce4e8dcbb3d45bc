"""The replicated CIB: the leader validates proposals, and every node applies committed changes.

A `Proposal` is a requested change, based on some version of the CIB. `Replica.judge` turns it into
a `Change`, the log entry: the merged patch, the resulting version and digest, and its author, time
and command. Nodes apply changes without validating them, but compare the digest. If it differs,
they raise `Diverged` and must be restored from a snapshot.

The leader can validate a proposal before earlier ones are committed, against the *tip*: the CIB
after all accepted changes. The ring distributes and stores the entries. The checks to run are
passed in as arguments.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, fields
from functools import cache
from typing import Any, ClassVar, Final, cast

from pcsx.cib.changes.patch import (
    BOOKKEEPING,
    Edit,
    Patch,
    apply,
    between,
    diff,
    rebased,
    surely_changes,
)
from pcsx.cib.document import SLICE, Cib, Version
from pcsx.cib.security.change_rights import require_change, require_places
from pcsx.cib.security.subject import AskingNode, Subject
from pcsx.cib.validation.touched import ChangedElement, touched_children
from pcsx.common.lean import dataclass
from pcsx.errors import Conflict, Failed, Finding, PcsxError, Refused, Severity

SESSIONS_MAX: Final = 1024
"""Number of clients whose last result is stored. Those with the oldest results are dropped."""


@dataclass(frozen=True, slots=True)
class Proposal:
    """A requested change: *patch* as bytes, made from the CIB at *base*.

    *seq* increases with each new request of a client, and stays the same for a retry. *force*
    contains the codes of findings that the author accepts, or `*` for all. *wall* is the time in
    ISO 8601, from the node that received the request.
    """

    base: Version
    base_digest: str
    patch: bytes
    user: str
    command: str
    wall: str
    client_id: str
    seq: int
    groups: tuple[str, ...] = ()
    origin: str = ""
    force: tuple[str, ...] = ()
    exact: bool = False
    """Whether any other change since *base* is a conflict."""


@dataclass(frozen=True, slots=True)
class Change:
    """A committed change: the patch that every node applies, and the expected result."""

    patch: bytes
    base_digest: str
    version: Version
    digest: str
    user: str
    command: str
    wall: str
    client_id: str
    seq: int
    origin: str = ""

    def to_bytes(self) -> bytes:
        """Return the change as the bytes of a log entry."""
        # `asdict` would first copy everything, and every change goes through here.
        value = {name: getattr(self, name) for name in _types_of(Change)}
        value["patch"] = self.patch.decode()
        value["version"] = {name: getattr(self.version, name) for name in Version.__slots__}
        return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()

    @classmethod
    def from_bytes(cls, text: bytes) -> Change:
        """Read the output of `to_bytes`. Raise `Refused` if it is invalid."""
        try:
            value = json.loads(text)
        except (ValueError, RecursionError) as error:
            raise _unreadable("change", str(error)) from error
        return _from_json(cls, value)


@dataclass(frozen=True, slots=True)
class ChangeCommitted:
    """The response to a client: its change is in the configuration as of *version*."""

    version: Version
    digest: str
    changed: bool = True


@dataclass(eq=False)
class Diverged(PcsxError):
    """This node's CIB differs from the leader's and must not be used."""

    version: str
    expected: str
    found: str
    code: ClassVar[str] = "diverged"

    def __str__(self) -> str:
        return f"at {self.version} the CIB has digest {self.found}, not {self.expected}"


type Check = Callable[[Cib, Cib, Proposal, Sequence[ChangedElement] | None], Sequence[Finding]]
"""Checks a proposal: the CIB before and after it, and the only changed children, if known.

An error refuses the proposal unless its author forces it.
"""


class ReplicaSnapshot:
    """A snapshot of a replica that is serialized in steps, so as not to block the event loop.

    Run `slices`, then `to_bytes`. Between slices the caller can do anything, because the shared
    objects are immutable. `to_bytes` uses only private data, so it can run in another thread.
    """

    def __init__(
        self, cib: Cib, sessions: tuple[tuple[str, tuple[int, ChangeCommitted]], ...]
    ) -> None:
        self._cib = cib
        self._sessions = sessions
        self._text: list[bytes] = []
        self._digest = ""

    def slices(self) -> Iterator[None]:
        """Copy the CIB, one part at each step."""
        for part in self._cib.slices():
            self._text.append(part)
            yield
        self._digest = self._cib.digest

    def to_bytes(self) -> bytes:
        """Return the input of `Replica.restore`. Call it after all `slices`."""
        assert self._digest, "it is not written down yet"

        # Encode in parts, because each call holds the GIL. The slices `[1:-1]` and `[1:]` drop the
        # quotes and the opening brace, so that the pieces join into one JSON object.
        text = b"".join(self._text).decode()
        parts = (
            json.dumps(text[offset : offset + SLICE], ensure_ascii=False)[1:-1]
            for offset in range(0, len(text), SLICE)
        )
        sessions = [[client, seq, asdict(result)] for client, (seq, result) in self._sessions]
        rest = {"digest": self._digest, "sessions": sessions}
        end = json.dumps(rest, separators=(",", ":"), ensure_ascii=False)
        return "".join(('{"format":1,"cib":"', *parts, '",', end[1:])).encode()


class Replica:
    """A node's copy of the configuration (without `status`), and the last results of clients."""

    def __init__(self, cib: Cib, *, checks: Sequence[Check] = ()) -> None:
        """Start with *cib*. `judge` calls all *checks* in order."""
        self._committed = _without_status(cib)
        self._checks = tuple(checks)
        self._sessions: dict[str, tuple[int, ChangeCommitted]] = {}
        self._pending: list[tuple[Change, Cib]] = []

    @property
    def cib(self) -> Cib:
        """Return the committed configuration."""
        return self._committed

    @property
    def tip(self) -> Cib:
        """Return the configuration after all changes that were accepted here, committed or not."""
        return self._pending[-1][1] if self._pending else self._committed

    @property
    def pending(self) -> int:
        """Return the number of accepted changes that are not committed yet."""
        return len(self._pending)

    def judge(self, proposal: Proposal, node: AskingNode | None = None) -> Change | ChangeCommitted:
        """Check *proposal*. Return the entry to log, or the result if there is nothing to do.

        There is nothing to do if the proposal is a retry of a committed one, or if the CIB already
        has the change. Raise `NotAuthorised` if its user, on *node* if given, lacks a right,
        `Conflict` if others changed the same place, `Refused` with all findings, and `Failed` for a
        retry that comes too late or too early.
        """
        # A client retries after a lost response. Without this check, its change would be committed
        # twice.
        if (known := self._previous_result(proposal)) is not None:
            return known

        tip = self.tip
        subject = Subject(proposal.user, proposal.groups, node)
        new, edit = _apply_proposal(tip, proposal, subject)
        # `surely_changes` is only a shortcut that avoids comparing the two documents.
        is_surely_changed = edit is not None and surely_changes(edit)
        if not is_surely_changed and new == tip:
            return ChangeCommitted(tip.version, tip.digest, changed=False)

        require_change(tip, new, subject)
        touched = touched_children(tip, new, edit)
        findings = [f for check in self._checks for f in check(tip, new, proposal, touched)]
        if any(is_stopping(finding, proposal.force) for finding in findings):
            raise Refused(findings)

        after = _stamp_version(tip, new, proposal, subject.name)
        patch = between(tip, after, edit)
        change = Change(
            patch=patch.to_bytes(),
            base_digest=tip.digest,
            version=after.version,
            digest=after.digest,
            user=subject.name,
            command=proposal.command,
            wall=proposal.wall,
            client_id=proposal.client_id,
            seq=proposal.seq,
            origin=proposal.origin,
        )

        self._pending.append((change, after))
        return change

    def copy(self, *checks: Check) -> Replica:
        """Return a replica in the same state that also calls *checks*, to `judge` elsewhere."""
        copy = Replica(self._committed, checks=(*self._checks, *checks))
        copy._sessions = dict(self._sessions)
        copy._pending = list(self._pending)
        return copy

    def accept(self, change: Change) -> None:
        """Accept a *change* that `judge` of a copy with the same `tip` has returned."""
        self._pending.append((change, self._replay(change, self.tip)))

    def apply(self, change: Change) -> ChangeCommitted:
        """Apply a committed *change*. Raise `Diverged` if the result differs from the leader's."""
        if self._pending and self._pending[0][0] == change:
            after = self._pending.pop(0)[1]
        else:
            self._pending.clear()  # another leader's entry, so the changes accepted here are void
            after = self._replay(change, self._committed)
        self._committed = after
        result = ChangeCommitted(change.version, change.digest)
        self._sessions.pop(change.client_id, None)
        self._sessions[change.client_id] = (change.seq, result)
        while len(self._sessions) > SESSIONS_MAX:
            del self._sessions[next(iter(self._sessions))]
        return result

    def forget_pending(self, change: Change | None = None) -> None:
        """Drop accepted changes that are not committed: this node is no longer the leader.

        With *change*, which will not be committed, drop only it and later ones. Earlier ones are
        still being committed.
        """
        index = 0
        if change is not None:
            accepted = [pending for pending, _ in self._pending]
            index = accepted.index(change) if change in accepted else len(accepted)
        del self._pending[index:]

    def still(self) -> ReplicaSnapshot:
        """Return a snapshot of the current state, to be serialized for another node."""
        return ReplicaSnapshot(self._committed, tuple(self._sessions.items()))

    def snapshot(self) -> bytes:
        """Return the CIB and the results of clients as bytes, for another node."""
        snapshot = self.still()
        for _ in snapshot.slices():
            pass
        return snapshot.to_bytes()

    def restore(self, text: bytes) -> None:
        """Load the output of `snapshot`. If it is invalid, raise `Refused` and change nothing."""
        try:
            value = json.loads(text)
            if value["format"] != 1:
                raise ValueError(f"format {value['format']!r}")
            cib = Cib.from_bytes(value["cib"].encode())
            sessions = {
                str(client): (int(seq), _from_json(ChangeCommitted, result))
                for client, seq, result in value["sessions"]
            }
            if not cib.has_digest(str(value["digest"])):
                raise ValueError("its digest does not match")
        except (ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
            raise _unreadable("snapshot", str(error)) from error
        self._committed = cib
        self._sessions = sessions
        self._pending.clear()

    def _previous_result(self, proposal: Proposal) -> ChangeCommitted | None:
        """Return the result of *proposal* if it was committed before, or None if it is new."""
        for change, _ in self._pending:
            if (change.client_id, change.seq) == (proposal.client_id, proposal.seq):
                raise Failed("This change is already being committed", "Try again in a moment.")
        seq, result = self._sessions.get(proposal.client_id, (-1, None))
        if proposal.seq > seq:
            return None
        if proposal.seq == seq:
            return result
        raise Failed(
            f"Change {proposal.seq} from this client arrived too late; change {seq} has already "
            "been committed",
            "Check whether the configuration already contains the change.",
        )

    def _replay(self, change: Change, base: Cib) -> Cib:
        version = str(change.version)
        # A patch can apply cleanly to the wrong CIB. Without the digests, the nodes' configurations
        # would drift apart unnoticed.
        if not base.has_digest(change.base_digest):
            raise Diverged(f"the change before {version}", change.base_digest, base.digest)
        try:
            after = apply(base, Patch.from_bytes(change.patch))
        except (Conflict, Refused) as error:
            raise Diverged(version, change.digest, str(error)) from error
        if not after.has_digest(change.digest) or after.version != change.version:
            raise Diverged(version, change.digest, after.digest)
        return after


def propose(
    base: Cib,
    new: Cib,
    *,
    user: str,
    command: str,
    wall: str,
    client_id: str,
    seq: int,
    groups: Sequence[str] = (),
    origin: str = "",
    force: Sequence[str] = (),
) -> Proposal:
    """Return the proposal that changes *base* to *new*, except in `status`."""
    old = _without_status(base)
    return Proposal(
        base=base.version,
        base_digest=old.digest,
        patch=diff(old, _without_status(new)).to_bytes(),
        user=user,
        command=command,
        wall=wall,
        client_id=client_id,
        seq=seq,
        groups=tuple(groups),
        origin=origin,
        force=tuple(force),
    )


def is_stopping(finding: Finding, force: Sequence[str]) -> bool:
    """Return whether *finding* blocks a change. *force* has the codes that its author accepts."""
    if finding.severity is not Severity.ERROR:
        return False
    is_forced = finding.force and ("*" in force or finding.force in force)
    return not is_forced


def _apply_proposal(tip: Cib, proposal: Proposal, subject: Subject) -> tuple[Cib, Edit | None]:
    """Return the requested CIB, and the edit to it if that is already known."""
    patch = Patch.from_bytes(proposal.patch)
    require_places(tip, patch, subject)
    base = proposal.base
    current = tip.version
    if proposal.exact and (base.admin_epoch, base.epoch) != (current.admin_epoch, current.epoch):
        raise Conflict(str(base), str(current))
    if proposal.base_digest == tip.digest:
        new = apply(tip, patch)
        edit = patch.root
    else:
        new, edit = rebased(tip, patch)
    bare = _without_status(new)
    return bare, (edit if bare is new else None)


def _without_status(cib: Cib) -> Cib:
    if not cib.holds("status"):
        return cib

    def strip(tree: Any) -> None:
        for status in tree.findall("status"):
            tree.remove(status)

    return cib.edited(strip)


def _stamp_version(tip: Cib, new: Cib, proposal: Proposal, author: str) -> Cib:
    """Return *new* with the next version after *tip*, and with its author and time.

    A proposal can increase `admin_epoch`, but not decrease it. The leader sets the rest of the
    version.
    """
    current = tip.version
    requested = new.version
    version = Version(max(current.admin_epoch, requested.admin_epoch), current.epoch + 1, 0)
    bookkeeping = {
        "cib-last-written": proposal.wall,
        "update-origin": proposal.origin,
        "update-client": proposal.command.split(" ", 1)[0],
        "update-user": author,
    }

    def stamp(tree: Any) -> None:
        for name in Version.__slots__:
            tree.set(name, str(getattr(version, name)))
        for name, value in bookkeeping.items():
            assert name in BOOKKEEPING
            if value:
                tree.set(name, value)

    return new.with_root(stamp)


@cache
def _types_of(cls: Any) -> dict[str, object]:
    return {field.name: field.type for field in fields(cls)}


def _from_json[T](cls: type[T], value: Any) -> T:
    """Create the dataclass *cls* from JSON. Raise `Refused` if names or types are invalid."""
    types = _types_of(cast(Any, cls))
    if not isinstance(value, dict) or value.keys() != types.keys():
        raise _unreadable(cls.__name__.lower(), "its fields do not match this version of pcsx")
    return cls(**{name: _decode_field(cls, types[name], name, value[name]) for name in types})


def _decode_field(cls: Any, kind: object, name: str, value: Any) -> Any:
    match value:
        case {"admin_epoch": int(), "epoch": int(), "num_updates": int()} if kind is Version:
            return Version(value["admin_epoch"], value["epoch"], value["num_updates"])
        case str() if kind is bytes:
            return value.encode("utf-8", "replace")
        case str() if kind is str:
            return value
        case int() if kind is int:
            return value
        case bool() if kind is bool:
            return value
        case [*items] if kind == tuple[str, ...] and all(isinstance(item, str) for item in items):
            return tuple(value)
    raise _unreadable(cls.__name__.lower(), f"{name} is {value!r:.60}")


def _unreadable(what: str, why: str) -> Refused:
    return Refused([Finding.error(f"{what}-garbled", what, f"The {what} cannot be read: {why}")])
